"""Provides a small disk that tests can fill up."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.robustness.faults.mounts import Tmpfs


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    try:
        disk = Tmpfs(tmp_path / "disk", 40 << 20)
    except (OSError, subprocess.CalledProcessError) as error:
        pytest.skip(f"a small disk cannot be mounted here: {error}")
    yield disk.path
    disk.close()
