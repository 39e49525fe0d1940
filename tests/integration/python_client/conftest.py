"""Runs each test over both transports. All tests in a file share a single member."""

import pytest

from tests.integration.cluster import PATIENCE_SECONDS
from zetcd.client import Client
from zetcd.testing import Cluster
from zetcd.testing.fixtures import zetcd_cluster  # noqa: F401 - a fixture


@pytest.fixture(scope="module")
def shared():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture(params=["tcp", "http"])
def endpoints(request, shared):
    return shared.endpoints if request.param == "tcp" else shared.http_endpoints


@pytest.fixture
def client(endpoints):
    with Client(endpoints, timeout=PATIENCE_SECONDS) as client:
        client.delete_prefix("")
        yield client
