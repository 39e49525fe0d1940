"""The pytest plugin; enable it with ``pytest_plugins = ["zetcd.testing.fixtures"]`` in ``conftest.py``."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from zetcd.client import AsyncClient, Client
from zetcd.testing.cluster import Cluster


@pytest.fixture
def zetcd_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Start a fresh cluster for the test. An indirect parameter is the number of members, or a dict of arguments."""
    given = getattr(request, "param", 1)
    with Cluster(**given) if isinstance(given, dict) else Cluster(given) as cluster:
        yield cluster


@pytest.fixture
def zetcd_client(zetcd_cluster: Cluster) -> Iterator[Client]:
    """Connect a client to ``zetcd_cluster``."""
    with zetcd_cluster.client() as client:
        yield client


@pytest.fixture
def zetcd_async_client(zetcd_cluster: Cluster) -> Iterator[AsyncClient]:
    """Connect an asyncio client to ``zetcd_cluster``. It adopts the test's event loop, so any plugin can run that."""
    with contextlib.closing(zetcd_cluster.async_client()) as client:
        yield client
