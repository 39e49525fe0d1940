"""Tests for the file that records which history a log belongs to."""

from __future__ import annotations

import errno
import threading

import pytest

from tests.doubles.files import MemoryFileSystem
from zetcd.errors import WalCorruption
from zetcd.messages.raft import History, HistoryState, KnownLogs, TermStart
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.history_file import read_history, read_history_file, write_history_state
from zetcd.runtime.files.history_writer import HistoryWriter
from zetcd.runtime.files.log_storage import LogOptions, open_log

OPTIONS = LogOptions(1, 2, segment_bytes=4096)
STATE = HistoryState(History(7))
HINT = HistoryState(History(7), known_logs=KnownLogs(acknowledged=((2, 9),)))
PROMISE = HistoryState(History(7), known_logs=KnownLogs(admitted=((2, 5),), acknowledged=((2, 9),)))


def with_history() -> MemoryFileSystem:
    disk = MemoryFileSystem()
    log = open_log(disk, "/wal", OPTIONS)
    log.append([StorageAppend(history=STATE)])
    log.close()
    return disk


def test_it_survives_a_loss_of_power() -> None:
    disk = with_history().crash(lambda _path, _page: False)
    assert read_history(disk, "/wal").id == 7
    assert open_log(disk, "/wal", OPTIONS).state().history == STATE


def test_it_says_nothing_about_a_log_that_an_old_version_began_beside_it() -> None:
    disk = with_history()
    write_history_state(disk, "/wal", 12345, STATE)
    assert open_log(disk, "/wal", OPTIONS).history == HistoryState()


def test_a_new_log_removes_it() -> None:
    disk = with_history()
    disk.unlink("/wal/00000000-0000000000000001.wal")
    open_log(disk, "/wal", OPTIONS)
    assert read_history(disk, "/wal") == History()


def test_a_damaged_file_is_read_from_its_copy_unless_that_is_damaged_too() -> None:
    disk = with_history()
    before = read_history(disk, "/wal")
    disk.open("/wal/history").pwrite(b"\xff", 20)
    assert read_history(disk, "/wal") == before != History()
    disk.open("/wal/history.copy").pwrite(b"\xff", 20)
    with pytest.raises(WalCorruption, match=r"/wal/history nor its copy .* invalid checksum"):
        open_log(disk, "/wal", OPTIONS)


@pytest.mark.parametrize("hint", [HINT.known_logs, KnownLogs(terms=(TermStart(4, 1, 55),))])
def test_the_log_does_not_wait_for_a_hint(hint):
    disk, threads = with_history(), set()
    disk.before_call = lambda _call: threads.add(threading.current_thread())
    state = HistoryState(History(7), known_logs=hint)
    writer = HistoryWriter(disk, "/wal", is_synced=True)
    writer.write(1, state, STATE)
    writer.close()
    assert threading.current_thread() not in threads
    assert read_history_file(disk.crash(lambda _path, _page: False), "/wal")[1] == state


def write_with_failure(disk, state, failing_call, code) -> HistoryWriter:
    def fail(call):
        if call == failing_call:
            raise OSError(code, "injected")

    disk.before_call = fail
    writer = HistoryWriter(disk, "/wal", is_synced=True)
    writer.write(1, state, STATE)
    writer.close()
    writer.check()
    disk.before_call = None
    return writer


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EDQUOT])
@pytest.mark.parametrize("call", ["open", "pwrite", "fdatasync", "rename"])
def test_a_hint_is_dropped_on_a_full_disk_and_is_not_retried(call, code) -> None:
    disk = with_history()
    writer = write_with_failure(disk, HINT, call, code)
    writer.rewrite_if_damaged(1, HINT)
    assert read_history_file(disk, "/wal")[1] == STATE
    writer.write(1, PROMISE, HINT)
    assert read_history_file(disk.crash(lambda _path, _page: False), "/wal")[1] == PROMISE


@pytest.mark.parametrize(
    ("state", "call", "code"),
    [
        (PROMISE, "pwrite", errno.ENOSPC),
        (HINT, "fdatasync", errno.EIO),
        (HINT, "sync_directory", errno.ENOSPC),
    ],
)
def test_any_other_failed_write_is_raised(state, call, code) -> None:
    with pytest.raises(OSError, match="injected"):
        write_with_failure(with_history(), state, call, code)
