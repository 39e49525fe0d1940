"""Tests for detecting a truncated log, replacing a damaged log and limiting how many damaged files are kept.

A member whose log has just been replaced cannot vote.
"""

from __future__ import annotations

import errno
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from tests.doubles.files import MemoryFileSystem
from zetcd.errors import DiskFailed, WalCorruption
from zetcd.messages.raft import EntryType, HardState, History, HistoryState, LogEntry, LogIdentity
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.damaged_files import has_newer_format, prune_damaged, set_log_aside
from zetcd.runtime.files.log_scan import segment_names
from zetcd.runtime.files.log_storage import LogOptions, LogStorage, open_log

OPTIONS = LogOptions(1, 2, segment_bytes=4096, directory_id=lambda: 7)
HISTORY = History(id=99)


def written() -> tuple[MemoryFileSystem, LogStorage]:
    """Return a disk with a multi-segment log that belongs to an admitted member."""
    disk = MemoryFileSystem()
    log = open_log(disk, "/wal", OPTIONS)
    state, life = HistoryState(HISTORY), LogIdentity(log.log_identity.id)
    log.append([StorageAppend(hard_state=HardState(2), log_identity=life, history=state)])
    for index in range(1, 9):
        log.append([StorageAppend((LogEntry(EntryType.NORMAL, 2, index, b"d" * 900),))])
    return disk, log


def last_segment(disk: MemoryFileSystem) -> str:
    return f"/wal/{segment_names(disk, '/wal')[-1]}"


def test_a_lost_last_batch_is_damage_but_not_in_a_copy() -> None:
    disk, log = written()
    log.close()
    content = disk.content_of(last_segment(disk))
    disk.replace_content(last_segment(disk), content[: content.rindex(b"zWB1")])
    with pytest.raises(WalCorruption, match="was previously synced up to"):
        open_log(disk, "/wal", OPTIONS)
    assert open_log(disk, "/wal", replace(OPTIONS, directory_id=lambda: 8)).last_index == 7


def test_a_torn_write_is_cut_even_if_the_note_has_reached_the_disk() -> None:
    disk, log = written()
    log.write([StorageAppend((LogEntry(EntryType.NORMAL, 2, 9, b"torn"),))])
    left = disk.crash(lambda path, _: path.endswith("synced"), names_kept=99)
    assert open_log(left, "/wal", OPTIONS).last_index == 8


def test_a_note_that_finds_no_room_is_left_out_and_any_other_error_stops_the_log() -> None:
    disk, log = written()
    log.write([StorageAppend(hard_state=HardState(3))])
    disk.fail_call(2, errno.ENOSPC)
    log.sync()
    disk.before_call = None
    log.write([StorageAppend(hard_state=HardState(4))])
    disk.fail_call(2, errno.EIO)
    with pytest.raises(DiskFailed):
        log.sync()


def test_a_removed_segment_is_noticed_while_the_log_is_open() -> None:
    disk, log = written()
    assert log.check_files() is None
    disk.unlink(removed := last_segment(disk))
    assert removed.endswith(log.check_files().name)
    assert last_segment(disk) > removed, "the log continues in a new segment"


@pytest.mark.parametrize("names", [["history"], ["history.copy"], ["history", "history.copy"]])
def test_a_damaged_history_is_written_again_while_the_log_is_open(names: list[str]) -> None:
    disk, log = written()
    whole = disk.content_of("/wal/history")
    for name in names:
        disk.replace_content(f"/wal/{name}", whole[:-1])
    log.check_files()
    assert disk.content_of("/wal/history") == disk.content_of("/wal/history.copy") == whole


def test_no_crash_of_the_replacement_leaves_a_shorter_log_that_counts() -> None:
    outcomes = set()
    for calls in range(1, 45):
        disk, log = written()
        log.close()
        disk.fail_call(calls)
        with suppress(OSError):
            set_log_aside(disk, "/wal", "/aside")
        disk = disk.crash(lambda _path, _page: False)
        try:
            log = open_log(disk, "/wal", OPTIONS)
        except WalCorruption:
            outcomes.add("refused")
            continue
        assert log.last_index == 8 or log.history.is_outdated
        assert (log.history.history, log.is_pristine) == (HISTORY, False)
        outcomes.add(log.last_index)
    assert outcomes == {8, "refused", 0}


def test_a_later_format_is_told_from_a_flipped_bit_in_the_version() -> None:
    disk, _ = written()
    file = disk.open(last_segment(disk))
    file.pwrite(b"\x06", 11)
    assert not has_newer_format(disk, "/wal")
    file.pwrite(b"another checksum", 72)
    assert has_newer_format(disk, "/wal")


def test_the_newest_files_of_each_part_are_kept_for_a_week(tmp_path: Path) -> None:
    for name in ("store-1", "store-2", "store-3", "store-4", "checkpoint-1"):
        (tmp_path / "damaged" / name).mkdir(parents=True)
    assert [each.name for each in prune_damaged(tmp_path, time.time())] == ["store-1"]
    assert len(prune_damaged(tmp_path, time.time() + 8 * 86_400)) == 4
