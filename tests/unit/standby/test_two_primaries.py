"""Tests for detecting a conflict between two clusters and choosing which one to stop."""

from __future__ import annotations

import pytest

from zetcd.core.standby import FORCED_REVISIONS as BILLION
from zetcd.messages.standby import Conflict, StandbyRecord
from zetcd.standby.two_primaries import ClusterState, conflict_between, own_step_down, step_down

EAST, WEST = 1, 2
PRIMARY = ClusterState(EAST, StandbyRecord(), 50)


def promoted(own, peer, revision, attempt=None):
    attempt = revision + BILLION if attempt is None else attempt
    return ClusterState(
        own,
        StandbyRecord(False, peer, attempt, revision=revision, is_forced=True),
        max(revision + BILLION, attempt - 3),
    )


REPLACEMENT = promoted(WEST, EAST, 40)
FLOOR = 3 * 10**12
#: Promoted to the clock's floor, with three cutover attempts after its claim.
AT_THE_FLOOR = promoted(WEST, EAST, 40, attempt=FLOOR + 3)
#: Each case lists two primaries and the id of the one that must stop, if any.
PAIRS = {
    "replaced": (PRIMARY, REPLACEMENT, EAST),
    "replaced in turn": (promoted(EAST, WEST, BILLION + 40), REPLACEMENT, WEST),
    "recovered, then replaced": (PRIMARY._replace(revision=FLOOR - 10**6), AT_THE_FLOOR, EAST),
    "restored from the floor": (PRIMARY._replace(revision=FLOOR), AT_THE_FLOOR, None),
    "both promoted to the floor": (promoted(EAST, WEST, 50, FLOOR + 10**6), AT_THE_FLOOR, None),
    "replaced in turn at the floor": (promoted(EAST, WEST, FLOOR), AT_THE_FLOOR, WEST),
    "rehearsal": (PRIMARY, promoted(WEST, EAST, 40, attempt=3), None),
    "rehearsal after a disaster": (
        promoted(EAST, WEST, BILLION + 40, attempt=BILLION + 43),
        REPLACEMENT,
        None,
    ),
    "empty disks": (PRIMARY, ClusterState(WEST, StandbyRecord(), 1), None),
    "standby of another cluster": (PRIMARY, promoted(WEST, 3, 40), None),
    "restored from the new primary": (PRIMARY._replace(revision=BILLION + 40), REPLACEMENT, None),
    "both promoted": (promoted(EAST, WEST, 50), REPLACEMENT, None),
    "etcd": (PRIMARY._replace(has_role=False), REPLACEMENT, None),
}


@pytest.mark.parametrize(("east", "west", "stopped"), PAIRS.values(), ids=PAIRS)
def test_two_primaries_always_conflict_and_only_a_replaced_one_is_stopped(east, west, stopped):
    for own, other in ((east, west), (west, east)):
        assert conflict_between(own, other) is Conflict.TWO_PRIMARIES
        assert bool(step_down(own, other)) == (own.cluster_id == stopped)


@pytest.mark.parametrize("is_verified", [True, False])
def test_a_cluster_with_users_believes_only_a_verified_claim(is_verified):
    request = own_step_down(PRIMARY, REPLACEMENT, is_verified=is_verified, is_protected=True)
    assert bool(request) == is_verified


@pytest.mark.parametrize(
    ("revision", "conflict"), [(50, Conflict.REPLACED), (BILLION + 40, Conflict.NONE)]
)
def test_a_stopped_primary_conflicts_until_it_is_seeded_again(revision, conflict):
    standby = ClusterState(EAST, StandbyRecord(is_standby=True, peer=WEST), revision)
    assert conflict_between(standby, REPLACEMENT) is conflict
