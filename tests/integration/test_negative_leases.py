"""Checks that clients can choose negative lease ids, as they can with etcd."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.etcd_api.http_client import HttpClient, b64
from tests.integration.etcd_api.stubs import EtcdClient
from tests.integration.snapshot_files import zetcdutl
from tests.integration.zetcdctl import Control
from zetcd.client import Client
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

LOWEST = -(2**63)


def test_negative_leases_work_on_every_path(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        control, http = Control(cluster.endpoints), HttpClient(node.client_port)
        etcd = EtcdClient(f"127.0.0.1:{node.client_port}")
        with (
            closing(http),
            closing(etcd),
            Client(node.endpoint, timeout=PATIENCE_SECONDS) as client,
        ):
            grant = pb.LeaseGrantRequest(TTL=600, ID=LOWEST)
            assert etcd.call("Lease.LeaseGrant", grant, pb.LeaseGrantResponse).ID == LOWEST
            for lease, ttl in ((-10, 600), (7, 600)):
                assert client.lease_grant(ttl, lease_id=lease).id == lease
            client.put(b"k", lease=LOWEST)
            lock = http.good("/v3/lock/lock", {"name": b64(b"lock"), "lease": "-10"})
            assert lock["key"] == b64(b"lock/-a")
            assert client.keep_alive_once(-10).ttl == 600
            page = http.good("/v3/zetcd/leasepage", {"limit": 1})
            assert page["next"] == str(LOWEST)
            page = http.good("/v3/zetcd/leasepage", {"start": page["next"]})
            assert [each["id"] for each in page["leases"]] == [str(LOWEST), "-10"]
        assert "-00000000000000a" in control("lease", "list").split()
        control("snapshot", "save", str(tmp_path / "snapshot.db"))
        node.stop()
        node.data_dir.rename(tmp_path / "before")
        zetcdutl(
            *("snapshot", "restore", tmp_path / "snapshot.db", "--data-dir", node.data_dir),
            *("--name", node.name, "--initial-advertise-peer-urls", node.peer_url),
            *("--initial-cluster", f"{node.name}={node.peer_url}"),
        )
        node.start_serving()
        assert "keys([lock/-a])" in control("lease", "timetolive", "--keys", "--", "-a")
        control("lease", "revoke", "--", "-8000000000000000")
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert not client.get(b"k").kvs
            client.lease_grant(2, lease_id=-1)
            wait_until(lambda: client.leases().leases == (-10, 7), "the short lease expires")
