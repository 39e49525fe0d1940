"""Provides a cluster that the non-destructive tests in a file share, and clients for its members."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.integration.cluster import Cluster
from tests.integration.etcd_api import auth_etcdctl
from tests.integration.etcd_api.auth_scene import Scene
from tests.integration.etcd_api.auth_ways import Way
from tests.integration.etcd_api.etcdctl import Etcdctl
from tests.integration.etcd_api.go_programs import program
from tests.integration.etcd_api.stubs import EtcdClient


@pytest.fixture(scope="module")
def etcd_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield a shared three-member cluster. Each test must use its own keys."""
    extra = 'metrics = "extensive"\nenable-pprof = true\n'
    with Cluster(tmp_path_factory.mktemp("etcd-api"), extra=extra) as cluster:
        yield cluster


@pytest.fixture
def client(etcd_cluster: Cluster) -> Iterator[EtcdClient]:
    """Yield a client connected to a follower, so that every write is forwarded to the leader."""
    found = EtcdClient(f"127.0.0.1:{etcd_cluster.followers()[0].client_port}")
    yield found
    found.close()


@pytest.fixture
def leader_client(etcd_cluster: Cluster) -> Iterator[EtcdClient]:
    """Yield a client connected to the leader."""
    found = EtcdClient(f"127.0.0.1:{etcd_cluster.leader().client_port}")
    yield found
    found.close()


@pytest.fixture
def etcdctl(etcd_cluster: Cluster) -> Etcdctl:
    """Return an etcdctl runner that uses the endpoints of all members."""
    return Etcdctl(etcd_cluster)


@pytest.fixture
def way(request: pytest.FixtureRequest, scene: Scene) -> Way:
    """Return a client for the test module's ``scene``. `auth_scene.case` selects the client type."""
    kind: type[Way] = request.param
    if kind is auth_etcdctl.Etcdctl:
        # If etcdctl is unavailable, skip now. A test that is skipped halfway would leave its changes in the shared
        # cluster.
        program("etcdctl")
    return scene.way(kind)
