"""Tests that a sync is delayed only on a slow disk, and only for concurrent writers."""

import pytest

from zetcd.actors.commit_delay import SYNCS_COUNT, CommitDelay
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend


def append(index, commit):
    return StorageAppend((LogEntry(EntryType.NORMAL, 1, index, b"x"),), HardState(1, 1, commit))


LONE = [append(6, 5)]
CONCURRENT = [append(6, 5), append(7, 5)]
MANY = [append(index, 4) for index in (5, 6, 7)]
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
        ([0.1] * 4, 0.08),
        ([0.1, 0.1, 0.1, 0.2], 0.08),
        ([0.03, 0.1, 0.1, 0.2], 0.04),
        ([5] * 4, 0.15),
        ([0.1] * 3, 0),
        ([0.01] * 4, 0),
        ([0.1] * 4 + [0.001], 0),
    ],
)
def test_the_delay_is_limited_by_several_slow_syncs(durations, expected):
    assert delay_after((MANY, each) for each in durations) == pytest.approx(expected)


def test_a_write_beside_a_lone_client_gets_only_the_short_delay():
    assert delay_after([(CONCURRENT, 0.1)] * SYNCS_COUNT) == pytest.approx(0.02)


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
    assert delay.can_wait([*others, append(10, 7)], 0.0)
    assert not delay.can_wait([*others, append(10, 7), append(11, 7)], 0.0)


def test_the_delay_goes_on_only_while_clients_keep_returning():
    delay = CommitDelay(4096)
    for _ in range(SYNCS_COUNT):
        delay.record_sync([append(index, 0) for index in range(1, 11)], 0.1, 0.0)
    returned = [append(index, 10) for index in range(11, 20)]
    assert delay.can_wait(returned[:4], 0.01)
    assert delay.until == pytest.approx(0.058)
    assert delay.can_wait(returned[:4], 0.02)
    assert delay.until == pytest.approx(0.058)
    assert delay.can_wait(returned[:8], 0.045)
    assert delay.until == pytest.approx(0.061)
    assert delay.can_wait(returned, 0.06)
    assert delay.until == pytest.approx(0.075)


def test_independent_writes_end_the_delay():
    """All of these writes were proposed before the previous batch was committed."""
    syncs = [([append(3 * n + each, 0) for each in range(3)], 0.1) for n in range(1, 31)]
    assert delay_after(syncs[:5]) == pytest.approx(0.08)
    assert delay_after(syncs[:10]) == pytest.approx(0.02)
    assert delay_after(syncs) == 0
