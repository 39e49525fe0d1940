"""Assigns each node a `leader-priority` for some seeds, and checks that the right member ends up as leader."""

from __future__ import annotations

from typing import Final

from tests.simulation.invariants.invariant import require
from tests.simulation.membership import Membership
from tests.simulation.world import World
from zetcd.actors.actor import RAFT

#: Runs that other tests rely on must not change, so priorities are used only for multiples of ten above this seed. The
#: mutation tests use seeds up to this value, and no regression seed is a multiple of ten.
_LAST_PLAIN_SEED: Final = 1000
#: Long enough for a stalled disk to be considered healthy again, and for a backoff that has doubled twice.
_SECONDS_MAX: Final = 120.0


def _has_priorities(world: World) -> bool:
    return world.seed > _LAST_PLAIN_SEED and world.seed % 10 == 0


def priority_of(number: int, world: World) -> int:
    """Return a node's leader priority."""
    return world.rng(f"priority {number}").randrange(3) if _has_priorities(world) else 0


def await_preferred_leader(world: World, membership: Membership) -> bool:
    """Wait until the leader has the highest priority or was explicitly chosen by a client.

    Return whether any waiting was necessary.
    """
    if not _has_priorities(world):
        return False

    def is_right() -> bool:
        processes = [node.processes.get(RAFT) for node in membership.members]
        cores = [each.actor._core._raft for each in processes if each and each.actor._core]
        best = max((each.options.priority for each in cores if each.is_voter), default=0)
        return any(
            each.is_leader
            and (each.options.priority == best or each.preference.chosen_term == each.term)
            for each in cores
        )

    if is_right():
        return False
    is_reached = world.run_until(world.now + _SECONDS_MAX, is_right)
    require(is_reached, "liveness", "the highest priority does not lead")
    world.note("preferred leads", "")
    return True
