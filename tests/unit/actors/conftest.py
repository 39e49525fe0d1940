"""Shared fixtures for tests that involve several actors."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.actors.memory_cluster import MemoryCluster


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[MemoryCluster]:
    """A three-node cluster that has not been started yet."""
    cluster = MemoryCluster(tmp_path)
    yield cluster
    cluster.close()
