"""The pytest plugin; enable it with ``pytest_plugins = ["zetcd.testing.fixtures"]`` in ``conftest.py``."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from zetcd.client import Client
from zetcd.testing.cluster import Cluster


@pytest.fixture
def zetcd_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Start a fresh cluster for the test. Use indirect parametrization to get more than one member."""
    with Cluster(getattr(request, "param", 1)) as cluster:
        yield cluster


@pytest.fixture
def zetcd_client(zetcd_cluster: Cluster) -> Iterator[Client]:
    """Connect a client to ``zetcd_cluster``."""
    with zetcd_cluster.client() as client:
        yield client
