"""Tests that the scan at startup skips the unwritten part of a real segment, but no byte that was written."""

from __future__ import annotations

import errno
import os
from contextlib import closing

import pytest

from zetcd.errors import WalCorruption
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_scan import WINDOW_BYTES
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.files.spare_segment import overwrites_in_place

SIZE = 16 * WINDOW_BYTES


def opened(directory):
    return closing(open_log(OSFileSystem(), str(directory), LogOptions(1, 2, segment_bytes=SIZE)))


def written(directory):
    """Write a short log, and return its segment's path and the offsets of its last batch and its end."""
    with opened(directory) as log:
        for term in (1, 2):
            ((name, last),) = log.segment_ends()
            log.append([StorageAppend(hard_state=HardState(term))])
        return directory / name, last, log.segment_ends()[0][1]


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def test_the_unwritten_part_is_not_read(tmp_path, monkeypatch):
    if not overwrites_in_place(str(tmp_path)):
        pytest.skip("the scan does not look for holes on this file system")
    written(tmp_path)
    ends, pread = [], os.pread
    monkeypatch.setattr(
        os, "pread", lambda file, size, at: ends.append(at + size) or pread(file, size, at)
    )
    with opened(tmp_path) as log:
        assert log.hard_state.term == 2
    assert max(ends) < SIZE // 2


@pytest.mark.parametrize("offset", [WINDOW_BYTES, 5 * WINDOW_BYTES + 1, SIZE - 1])
def test_a_byte_beyond_unwritten_blocks_is_found(tmp_path, offset):
    path, _, end = written(tmp_path)
    overwrite(path, offset, b"x")
    with opened(tmp_path) as log:
        assert log.cut_bytes == offset + 1 - end


@pytest.mark.parametrize("number", [errno.EINVAL, errno.EIO, errno.ENXIO])
def test_everything_is_read_if_the_file_system_gives_no_usable_answer(
    tmp_path, monkeypatch, number
):
    def refuse(*_):
        raise OSError(number, os.strerror(number))

    path, _, end = written(tmp_path)
    overwrite(path, SIZE - 1, b"x")
    monkeypatch.setattr(os, "lseek", refuse)
    with opened(tmp_path) as log:
        assert log.cut_bytes == SIZE - end


def test_a_batch_beyond_a_hole_proves_that_the_log_is_damaged(tmp_path):
    with opened(tmp_path) as log:
        ((name, start),) = log.segment_ends()
        entry = LogEntry(EntryType.NORMAL, 1, 1, b"x" * 4 * WINDOW_BYTES)
        log.append([StorageAppend((entry,), HardState(1))])
        ((_, end),) = log.segment_ends()
        log.append([StorageAppend(hard_state=HardState(2))])
    path = tmp_path / name
    content = path.read_bytes()
    os.truncate(path, start)
    overwrite(path, end, content[end : end + WINDOW_BYTES])
    os.truncate(path, SIZE)
    with pytest.raises(WalCorruption, match=f"offset {end}"), opened(tmp_path):
        pass
