"""Golden-file tests for the operator's status and actions on each reconcile pass in common scenarios.

Set ``ZETCD_REWRITE=1`` to regenerate the files in tests/testdata/operator, then review the diff.
"""

import os
from pathlib import Path

import pytest

from tests.simulation.operator import faults, gitops
from tests.simulation.operator.model import BAD_IMAGE
from tests.simulation.operator.run import Run, check_reached
from zetcd.operator.spec import Point, Restore

GOLDEN = Path(__file__).parents[2] / "testdata/operator"


def lost_volume(run):
    faults.lose_volume(run, "main-1")


def unreachable_node(run):
    faults.cut_node(run, "main-1")


def scale_to_five_and_back(run):
    run.edit(replicas=5)
    run.settle()
    run.edit(replicas=3)


def upgrade(run):
    run.edit(version="0.4.0")


def broken_version(run):
    run.edit(image=BAD_IMAGE)
    run.settle("Stuck")
    run.edit(image="")


def restore_and_undo(run):
    run.edit(restore=Restore("oops", at=Point(revision=7)))
    run.settle()
    faults.undo(run)


def lost_quorum(run):
    faults.cut_node(run, "main-1")
    faults.lose_volume(run, "main-2")
    run.settle("QuorumLost")
    for choice in run.status["recoveryChoices"]:
        run.lines += [f"  {key}: {text}" for key, text in choice.items()]
    run.type_command(run.status["recoveryChoices"][2]["command"])


def resource_deleted(run):
    gitops.create_again(run, cascade="foreground")


def namespace_lost(run):
    gitops.lose_namespace(run)
    run.settle("Stuck")
    run.type_command(run.status["next"])


def namespace_restored(run):
    gitops.back_up_namespace(run)
    gitops.restore_namespace(run, "data")
    run.settle("Stuck")
    run.type_command(run.status["next"])


STORIES = (
    lost_volume,
    unreachable_node,
    scale_to_five_and_back,
    upgrade,
    broken_version,
    restore_and_undo,
    lost_quorum,
    resource_deleted,
    namespace_lost,
    namespace_restored,
)


@pytest.mark.parametrize("story", [None, *STORIES], ids=lambda e: e.__name__ if e else "creation")
def test_the_story_reads_as_recorded(story):
    run = Run()
    if story is not None:
        run.settle()
        run.passes(60, 30)
        run.lines.clear()
        story(run)
        run.model.tick(1)
    run.settle(follows_advice=True)
    check_reached(run)
    file, text = (
        GOLDEN / f"{story.__name__ if story else 'creation'}.txt",
        "\n".join(run.lines) + "\n",
    )
    if os.environ.get("ZETCD_REWRITE") == "1":
        file.write_text(text)
    assert text == file.read_text()
