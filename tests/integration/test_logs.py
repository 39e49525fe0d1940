"""Tests log file management and the log messages that administrators rely on."""

from __future__ import annotations

import json
import signal
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, wait_until
from tests.integration.etcd_api.stubs import EtcdClient
from zetcd.client import Client
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = pytest.mark.integration


def test_logrotate_moves_a_log_away_and_the_member_goes_on(tmp_path: Path) -> None:
    log, moved = tmp_path / "zetcd.log", tmp_path / "zetcd.log.1"
    with Cluster(tmp_path, 1, f'log-outputs = ["{log}"]\n') as cluster:
        (node,) = cluster.nodes
        log.rename(moved)
        assert node.process is not None
        node.process.send_signal(signal.SIGHUP)

        def holders() -> list[str]:
            opened = [(each, file.path) for each in node.processes() for file in each.open_files()]
            return [process.name() for process, path in opened if path == str(moved)]

        # If a process kept the old file open, deleting the file would not free its disk space.
        wait_until(lambda: not holders(), "no process keeps the old file open")
        size = moved.stat().st_size
        node.wait_actor_back("watch-0", node.kill_actor("watch-0"))
        wait_until(lambda: '"event": "actor died"' in log.read_text(), "the new file is used")
        assert moved.stat().st_size == size
        assert node.is_serving()


def test_slow_requests_are_told_of_without_their_values(tmp_path: Path) -> None:
    """The thresholds are set to zero, so every request counts as slow."""
    slow = 'warning-apply-duration = "0s"\nwarning-unary-request-duration = "0s"\n'
    with Cluster(tmp_path, 1, slow) as cluster:
        (node,) = cluster.nodes
        etcd = EtcdClient(f"127.0.0.1:{node.client_port}")
        etcd.call("KV.Put", pb.PutRequest(key=b"slow-key", value=b"secret"), pb.PutResponse)
        etcd.call("KV.Compact", pb.CompactionRequest(revision=2), pb.CompactionResponse)
        etcd.close()
        with Client(node.endpoint, timeout=10.0) as client:
            client.get(b"native-key")
        wait_until(lambda: "finished scheduled compaction" in node.log(), "it is compacted")
        lines = [json.loads(line) for line in node.log().splitlines()]
    assert "secret" not in node.log()
    put = 'key:"slow-key" value_size:6'
    applied = [each for each in lines if each["event"] == "apply request took too long"]
    # The put may be applied in the same batch as the member's own startup entries.
    assert any(f"put:<{put}>" in each["request"] for each in applied)
    assert 'key:"native-key"' in [each["request"] for each in applied]
    stats = [each for each in lines if each["event"] == "request stats"]
    (found,) = [each for each in stats if each["request content"] == put]
    assert found["remote"].startswith("127.0.0.1:")
    assert found["response type"] == "/etcdserverpb.KV/Put"
    (compacted,) = [each for each in lines if each["event"] == "finished scheduled compaction"]
    assert (compacted["level"], compacted["compact_revision"]) == ("info", 2)
    assert compacted.keys() >= {"took", "current_db_size_bytes"}
