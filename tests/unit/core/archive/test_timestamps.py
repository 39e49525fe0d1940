"""Tests for the timestamps that map wall-clock times to log positions."""

from __future__ import annotations

from zetcd.core.archive.segment import Timestamp
from zetcd.core.archive.timestamps import AppliedPosition, PendingTimestamps


def test_a_timestamp_says_when_entries_were_seen_and_when_not_yet() -> None:
    timestamps = PendingTimestamps()
    timestamps.record(1000, 5)
    timestamps.record(2000, 5)
    timestamps.record(3000, 9)
    assert timestamps.up_to(9) == (Timestamp(0, 1000, 5), Timestamp(2000, 3000, 9))


def test_a_segment_that_ends_before_a_timestamp_has_its_time() -> None:
    timestamps = PendingTimestamps()
    timestamps.record(1000, 9, AppliedPosition(9, 4))
    assert timestamps.up_to(5) == (Timestamp(0, 1000, 5),)
    timestamps.forget(5)
    assert timestamps.up_to(9) == (Timestamp(0, 1000, 9, 4),)


def test_timestamps_stay_until_their_segment_is_written() -> None:
    timestamps = PendingTimestamps()
    timestamps.record(1000, 5)
    assert timestamps.up_to(5) == timestamps.up_to(5)
    timestamps.forget(5)
    timestamps.record(2000, 6)
    assert timestamps.up_to(6) == (Timestamp(1000, 2000, 6),)


def test_the_store_says_the_revision_where_it_stands() -> None:
    timestamps = PendingTimestamps()
    timestamps.record(1000, 9, AppliedPosition(7, 3))
    assert timestamps.up_to(9) == (Timestamp(0, 1000, 7, 3), Timestamp(0, 1000, 9))
    timestamps.record(2000, 9, AppliedPosition(9, 5))
    assert timestamps.up_to(9) == (Timestamp(0, 1000, 7, 3), Timestamp(0, 1000, 9, 5))


def test_times_never_go_back() -> None:
    timestamps = PendingTimestamps(Timestamp(4000, 5000, 3, 2))
    timestamps.record(1000, 4)
    timestamps.record(6000, 5)
    assert [each.wall_ms for each in timestamps.up_to(5)] == [5000, 6000]


def test_what_the_archive_has_already_gets_no_timestamp() -> None:
    timestamps = PendingTimestamps(Timestamp(4000, 5000, 30, 2))
    timestamps.record(6000, 20, AppliedPosition(20, 1))
    timestamps.record(7000, 31)
    assert timestamps.up_to(31) == (Timestamp(6000, 7000, 31),)
