"""Tests for determining which entries of an on-disk log are committed."""

from __future__ import annotations

import pytest

from zetcd.core.archive.committed import ReportedCommit, committed_index
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.record import HardStateRecord, entries_records
from zetcd.messages.raft import EntryType, HardState, LogEntry


def log(last: int, term: int, commit: int) -> LogIndex:
    index = LogIndex()
    entries = [LogEntry(EntryType.NORMAL, term, each) for each in range(1, last + 1)]
    state = HardStateRecord(HardState(term, 0, commit))
    index.replay([*entries_records(entries), state], Location(0, 512))
    return index


@pytest.mark.parametrize(
    ("said", "committed"),
    [
        (None, 4),
        (ReportedCommit(2, 3), 4),
        (ReportedCommit(2, 8), 8),
        # The member's commit index is ahead of its on-disk log.
        (ReportedCommit(2, 12), 10),
        (ReportedCommit(1, 8), 8),
        # A newer leader may have overwritten entries that are still on this disk.
        (ReportedCommit(3, 8), 4),
    ],
)
def test_the_member_is_believed_if_its_disk_knows_the_leader(
    said: ReportedCommit | None, committed: int
) -> None:
    assert committed_index(log(10, 2, 4), said) == committed
