"""Tests that a sync is delayed only on a slow disk, and only for concurrent writers."""

import pytest

from zetcd.actors.commit_delay import SYNCS_COUNT, CommitDelay
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend


def append(index, commit):
    return StorageAppend((LogEntry(EntryType.NORMAL, 1, index, b"x"),), HardState(1, 1, commit))


LONE = [append(6, 5)]
CONCURRENT = [append(6, 5), append(7, 5)]
#: The other members have committed the first entry before this member could sync it.
LONE_AND_LAGGING = [append(6, 5), append(7, 6)]


def delay_after(syncs):
    delay = CommitDelay(4096)
    for batch, seconds in syncs:
        delay.record_sync(batch, seconds, 0.0)
    return delay.until


@pytest.mark.parametrize(
    ("durations", "expected"),
    [
        ([0.1] * 4, 0.02),
        ([0.1, 0.1, 0.1, 0.2], 0.04),
        ([5] * 4, 0.05),
        ([0.1] * 3, 0),
        ([0.01] * 4, 0),
        ([0.1] * 4 + [0.001], 0),
    ],
)
def test_the_delay_is_a_share_of_the_last_of_several_slow_syncs(durations, expected):
    assert delay_after((CONCURRENT, each) for each in durations) == pytest.approx(expected)


@pytest.mark.parametrize("batch", [LONE, LONE_AND_LAGGING])
def test_a_lone_writer_is_not_delayed(batch):
    assert delay_after([(batch, 0.1)] * 10) == 0


def test_the_delay_outlasts_a_batch_of_one_entry_and_ends_when_the_other_writers_leave():
    busy = [(CONCURRENT, 0.1)] * SYNCS_COUNT
    assert delay_after([*busy, (LONE, 0.1)]) > 0
    assert delay_after(busy + [(LONE, 0.1)] * SYNCS_COUNT) == 0


def test_the_delay_ends_once_the_answered_clients_have_written_again():
    delay = CommitDelay(4096)
    delay.record_sync(CONCURRENT, 0.1, 0.0)
    others = [append(8, 5), append(9, 5)]
    assert delay.can_wait([*others, append(10, 7)])
    assert not delay.can_wait([*others, append(10, 7), append(11, 7)])
