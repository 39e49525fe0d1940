"""Tests for files that exist only in memory."""

from __future__ import annotations

import os
from pathlib import Path

from zetcd.runtime.files.memory_file import create_memory_file


def test_a_secret_reaches_no_disk_and_no_child_on_a_python_without_memfd_create(monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    with os.fdopen(create_memory_file(b"secret")) as file:
        path = Path(f"/proc/self/fd/{file.fileno()}")
        assert [path.read_bytes(), path.read_bytes()] == [b"secret"] * 2
        assert path.readlink().name.startswith("memfd:")
        assert not os.get_inheritable(file.fileno())
