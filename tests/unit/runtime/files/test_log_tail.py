"""Tests for reading a log while the member is still writing to it."""

from __future__ import annotations

import pytest

from tests.doubles.files import PAGE_BYTES, MemoryFileSystem
from zetcd.errors import DataDirMismatch
from zetcd.messages.raft import ConfState, EntryType, HardState, LogEntry, SnapshotMetadata
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.log_storage import LogOptions, LogStorage, open_log
from zetcd.runtime.files.log_tail import LogTailer

DIRECTORY = "/wal"


def entry(index: int, term: int = 1) -> LogEntry:
    return LogEntry(EntryType.NORMAL, term, index, b"%d" % index * 20)


def append(storage: LogStorage, first: int, last: int, term: int = 1, commit: int = 0) -> None:
    entries = tuple(entry(index, term) for index in range(first, last + 1))
    storage.append([StorageAppend(entries, HardState(term, 0, commit))])


@pytest.fixture
def disk() -> MemoryFileSystem:
    return MemoryFileSystem()


@pytest.fixture
def storage(disk: MemoryFileSystem) -> LogStorage:
    return open_log(disk, DIRECTORY, LogOptions(cluster_id=1, member_id=2, segment_bytes=2048))


def test_what_is_appended_is_read_across_segments(
    disk: MemoryFileSystem, storage: LogStorage
) -> None:
    tail = LogTailer(disk, DIRECTORY, 1)
    for last in range(1, 60):
        append(storage, last, last, commit=last - 1)
        tail.advance()
        assert (tail.index.last_index, tail.index.hard_state.commit) == (last, last - 1)
    assert storage.segments_count > 3
    assert tail.entries(1, 60, 1 << 20) == tuple(map(entry, range(1, 60)))


def test_entries_that_are_replaced_are_replaced(
    disk: MemoryFileSystem, storage: LogStorage
) -> None:
    append(storage, 1, 9)
    tail = LogTailer(disk, DIRECTORY, 1)
    tail.advance()
    append(storage, 6, 7, term=2)
    tail.advance()
    assert tail.entries(5, 8, 1 << 20) == (entry(5), entry(6, 2), entry(7, 2))
    assert tail.index.last_index == 7


def test_it_begins_where_it_is_asked_to_and_forgets(
    disk: MemoryFileSystem, storage: LogStorage
) -> None:
    for index in range(1, 60):
        append(storage, index, index)
    tail = LogTailer(disk, DIRECTORY, 40)
    tail.advance()
    assert 1 < tail.index.first_index <= 40
    tail.forget(50)
    assert 40 < tail.index.first_index <= 51
    assert tail.entries(51, 60, 1 << 20) == tuple(map(entry, range(51, 60)))
    tail.forget(59)
    append(storage, 60, 60)
    tail.advance()
    assert tail.entries(60, 61, 1 << 20) == (entry(60),)


def test_a_batch_that_is_half_there_is_read_later(
    disk: MemoryFileSystem, storage: LogStorage
) -> None:
    append(storage, 1, 1)
    tail = LogTailer(disk, DIRECTORY, 1)
    tail.advance()
    (name,) = (each for each in disk.list_names(DIRECTORY) if each.endswith(".wal"))
    file = disk.open(f"{DIRECTORY}/{name}")
    before = file.pread(2048, 0)
    append(storage, 2, 2)
    after = file.pread(2048, 0)
    changed = [at for at in range(2048) if before[at] != after[at]]
    for cut in range(changed[0], changed[-1] + 1, 7):
        file.pwrite(after[:cut] + before[cut:], 0)
        tail.advance()
        assert tail.index.last_index == 1
    file.pwrite(after, 0)
    tail.advance()
    assert tail.index.last_index == 2


def test_a_snapshot_replaces_the_log(disk: MemoryFileSystem, storage: LogStorage) -> None:
    append(storage, 1, 5)
    tail = LogTailer(disk, DIRECTORY, 1)
    tail.advance()
    storage.append([StorageAppend(snapshot=SnapshotMetadata(20, 3, ConfState((2,))))])
    tail.advance()
    assert tail.index.first_index == 21


def test_without_a_log_there_is_nothing_to_read(disk: MemoryFileSystem) -> None:
    disk.make_directory("/empty")
    with pytest.raises(DataDirMismatch, match=r"no write-ahead log .*/empty"):
        LogTailer(disk, "/empty", 1)


def test_pages_after_the_end_of_the_log_are_not_read(disk: MemoryFileSystem) -> None:
    storage = open_log(disk, DIRECTORY, LogOptions(cluster_id=1, member_id=2))
    append(storage, 1, 3)
    ((name, end),) = storage.segment_ends()
    disk.spoil(f"{DIRECTORY}/{name}", end + PAGE_BYTES)
    tail = LogTailer(disk, DIRECTORY, 1)
    tail.advance()
    assert tail.entries(1, 4, 1 << 20) == tuple(map(entry, range(1, 4)))
