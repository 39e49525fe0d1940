"""Tests which timestamps show that a cluster accepts writes."""

import pytest

from zetcd.core.archive.growth import Growth, growth_of
from zetcd.core.archive.segment import Timestamp
from zetcd.core.archive.timestamps import AppliedPosition, PendingTimestamps


def growth_after(*polls):
    """Restart an archiver whose folder ends with revision 5 at second 100. A poll is (second, index, revision)."""
    before = PendingTimestamps()
    before.record(100_000, 5, AppliedPosition(5, 5))
    pending = PendingTimestamps(*before.up_to(5))
    for second, index, revision in polls:
        applied = AppliedPosition(index, revision) if revision else None
        pending.record(second * 1000, index, applied, has_leader=bool(revision))
    return growth_of((before.up_to(5) + pending.up_to(index))[::-1], second)


def test_a_write_that_the_archiver_saw_arrive_is_evidence():
    found = growth_after((1000, 5, 5), (1001, 6, 6), (1002, 7, 6))
    assert found == Growth(6, 1_001_000, 1_000_000, 1_002_000)
    assert found.continues(Growth(5, end_ms=100_000))
    assert not found.continues(found)


def test_a_cluster_that_is_busy_from_its_first_election_is_evidence():
    found = growth_after((1000, 5, 0), *((1001 + n, 6 + n, 6 + n) for n in range(4)))
    assert found == Growth(9, 1_004_000, 1_002_000, 1_004_000)


@pytest.mark.parametrize(
    "polls",
    [
        [(1000, 9, 9)],
        [(1000, 8, 0), (1001, 9, 9), (1002, 10, 10)],
        [(1000, 9, 0), (1005, 8, 8), (1006, 10, 9)],
        [(1000 + n, 6 + n, 5) for n in range(5)],
    ],
    ids=["late upload", "restart", "revision learned later", "entries without revisions"],
)
def test_old_writes_are_no_evidence(polls):
    assert not growth_after(*polls).continues(Growth(5, end_ms=100_000))


def test_one_timestamp_of_a_silent_folder_is_read():
    timestamps = iter([Timestamp(0, 2000, 2), Timestamp(0, 1000, 1, 1)])
    assert growth_of(timestamps, 1000) == Growth(end_ms=2000)
    assert next(timestamps).index == 1


def test_a_revision_is_recent_for_ten_minutes():
    growth = Growth(6, 1_000_000)
    assert [now for now in (0, 990, 1599, 1600) if growth.is_recent(now)] == [990, 1599]
