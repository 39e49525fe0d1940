"""Provides a directory on another file system than pytest's, without root."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from zetcd.runtime.files.mounts import mount_of, read_mounts
from zetcd.runtime.files.served import TEMPORARY_KINDS


@contextmanager
def beside_the_disk(tmp_path: Path) -> Iterator[Path]:
    """Yield a directory on a tmpfs, from which ``tmp_path`` is another disk."""
    if mount_of(tmp_path, read_mounts()).kind in TEMPORARY_KINDS:
        pytest.skip("the temporary directory is not on a disk")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        yield Path(directory)
