"""Tests that a deleted file is truncated gradually, unless it is still in use or the space is needed."""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path

import pytest

from zetcd.runtime.files.gradual_removal import FILES_MAX, STEP_BYTES, GradualFileSystem

CONTENT = b"x" * (3 * STEP_BYTES)


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "large").write_bytes(CONTENT)
    return tmp_path / "large"


def held(file: Path) -> list[Path]:
    """Return the /proc paths of deleted files with this name that are still open in this process."""
    links = [each for each in Path("/proc/self/fd").iterdir() if each.exists()]
    return [each for each in links if str(each.readlink()) == f"{file} (deleted)"]


def held_sizes(file: Path) -> list[int]:
    return [each.stat().st_size for each in held(file)]


def finish(files: GradualFileSystem) -> None:
    while files.wake_at() < float("inf"):
        files.advance(files.wake_at())


def test_the_name_goes_at_once_and_the_blocks_step_by_step(file: Path) -> None:
    files = GradualFileSystem(free_bytes_min=0)
    files.unlink(str(file))
    assert not file.exists()
    seen = []
    for now in (1.0, 1.0, 2.0, 3.0):
        files.advance(now)
        seen.append(held_sizes(file))
    assert seen == [[2 * STEP_BYTES], [2 * STEP_BYTES], [STEP_BYTES], []]
    assert files.wake_at() == float("inf")


def test_a_reader_keeps_the_whole_file(file: Path) -> None:
    files = GradualFileSystem(free_bytes_min=0)
    with file.open("rb") as reader:
        files.unlink(str(file))
        finish(files)
        assert reader.read() == CONTENT


def test_a_reader_whose_open_ends_after_the_removal_keeps_the_whole_file(file: Path) -> None:
    files = GradualFileSystem(free_bytes_min=0)
    files.unlink(str(file))
    (path,) = held(file)
    with path.open("rb") as reader:
        finish(files)
        assert len(reader.read()) == len(CONTENT)


def test_a_failed_sync_of_the_directory_is_raised_and_not_tried_again(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes_at_syncs = []

    def fail(_: int) -> None:
        sizes_at_syncs.append(held_sizes(file))
        raise OSError(errno.EIO, "the disk fails")

    files = GradualFileSystem(free_bytes_min=0)
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="the disk fails"):
        files.unlink(str(file))
    assert sizes_at_syncs == [[len(CONTENT)]]
    assert (held(file), files.wake_at()) == ([], float("inf"))


@pytest.mark.parametrize("link", [os.link, os.symlink])
def test_another_name_keeps_the_whole_file(file: Path, link) -> None:
    files = GradualFileSystem(free_bytes_min=0)
    link(file, file.with_name("link"))
    files.unlink(str(file.with_name("link")))
    finish(files)
    assert list(file.parent.iterdir()) == [file]
    assert file.read_bytes() == CONTENT


def test_a_disk_with_little_room_gets_everything_at_once(file: Path) -> None:
    GradualFileSystem(free_bytes_min=sys.maxsize).unlink(str(file))
    assert (file.exists(), held_sizes(file)) == (False, [])


def test_only_some_files_wait(file: Path) -> None:
    files = GradualFileSystem(free_bytes_min=0)
    for _ in range(FILES_MAX + 2):
        file.write_bytes(CONTENT)
        files.unlink(str(file))
    assert len(held_sizes(file)) == FILES_MAX
    finish(files)
    assert held_sizes(file) == []


def test_a_missing_file_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        GradualFileSystem().unlink(str(tmp_path / "missing"))
