"""Runs the operator against its model of Kubernetes, and returns the actions that it takes."""

from msgspec.structs import replace

from tests.simulation.operator import faults
from tests.simulation.operator.run import SPEC, Run
from zetcd.operator import actions as a

GIB, DAY = 1 << 30, 86_400


def ready(nodes=9, **spec):
    run = Run(replace(SPEC, **spec), nodes)
    run.settle()
    run.passes(60, 30)
    run.lines.clear()
    return run


def actions_until(run, state="Ready", kind=a.Action):
    """Run the operator until it settles in ``state``, and return its actions of the given type."""
    run.performed.clear()
    run.model.tick(1)
    run.settle(state)
    return [each for each in run.performed if isinstance(each, kind)]


def actions_within(run, seconds, kind=a.Action):
    run.performed.clear()
    run.passes(seconds, max(seconds / 30, 2))
    return [each for each in run.performed if isinstance(each, kind)]


def lose_quorum(run):
    faults.lose_volume(run, "main-1")
    faults.lose_volume(run, "main-2")
    return actions_until(run, "QuorumLost")
