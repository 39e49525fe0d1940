"""Provides a directory on another file system than pytest's, without root."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from zetcd.runtime.files.served import is_temporary


@contextmanager
def beside_the_disk(tmp_path: Path) -> Iterator[Path]:
    """Yield a directory on a tmpfs, from which ``tmp_path`` is another disk."""
    if is_temporary(tmp_path):
        pytest.skip("the temporary directory is not on a disk")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        yield Path(directory)
