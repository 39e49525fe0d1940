"""Tests that a log file is rotated when full, recreated if moved and kept intact after disk errors."""

from __future__ import annotations

import resource
import signal
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from zetcd.runtime.files.rotating_file import RotatingFile


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "log"


@pytest.fixture
def file(path: Path) -> Iterator[RotatingFile]:
    file = RotatingFile(str(path), bytes_max=10, files_kept=2)
    yield file
    file.close()


def contents(path: Path) -> dict[str, str]:
    return {each.name: each.read_text() for each in path.parent.iterdir()}


def test_full_files_are_renamed_and_the_oldest_goes(file: RotatingFile, path: Path) -> None:
    for line in (b"a234\n", b"b234\n", b"c234\n", b"longer than any file\n", b"d\n", b"e\n"):
        file.write(line)
    assert contents(path) == {"log": "d\ne\n", "log.1": "longer than any file\n", "log.2": "c234\n"}
    assert path.stat().st_mode & 0o777 == 0o640


def test_a_file_that_was_moved_away_is_let_go(file: RotatingFile, path: Path) -> None:
    file.write(b"a\n")
    path.rename(path.with_name("moved"))
    file.write(b"b\n")
    assert contents(path) == {"moved": "a\n", "log": "b\n"}
    path.unlink()
    file.close_if_rotated()
    assert not [each for each in psutil.Process().open_files() if each.path.startswith(str(path))]


def test_a_directory_that_is_not_there(tmp_path: Path) -> None:
    file = RotatingFile(str(tmp_path / "later" / "log"), bytes_max=10, files_kept=1)
    with pytest.raises(FileNotFoundError):
        file.write(b"a\n")
    (tmp_path / "later").mkdir()
    file.write(b"b\n")
    file.close()
    assert (tmp_path / "later" / "log").read_text() == "b\n"


def test_a_full_disk_leaves_no_half_line(path: Path) -> None:
    """Simulate a full disk with a file size limit that makes the write fail partway through a line."""
    file = RotatingFile(str(path), bytes_max=1000, files_kept=1)
    file.write(b"whole\n")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, limits[1]))
    try:
        with pytest.raises(OSError, match="too large"):
            file.write(b"does not fit\n")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, handler)
    assert path.read_text() == "whole\n"
    file.write(b"fits again\n")
    file.close()
    assert path.read_text() == "whole\nfits again\n"
