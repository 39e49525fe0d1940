"""Checks that a stalled block device goes unnoticed by clients and causes no process to be killed."""

import contextlib
import os
import re
import shutil
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, assert_same_history, client_of, wait_until
from tests.integration.devices import DeviceCluster, waiting_in_kernel
from tests.integration.load import Watcher, Writer
from tests.integration.stores import store_home
from zetcd.client import Client
from zetcd.errors import UnfitTransferee

pytestmark = pytest.mark.integration

#: Short limits, so that a stall of a few seconds exceeds them.
_IMPATIENT = """
[raft]
unstable-seconds-max = 2.0
[supervisor]
wal-silent-seconds-max = 4.0
snapshot-silent-seconds-max = 4.0
"""
#: The processes whose event loops must never access a disk.
_SERVING = ("supervisor", "raft", "apply", "watch", "gateway", "etcd-gateway", "peer-tls")
_LEASE_SECONDS = 5
_STALL_SECONDS = 7


def fetch(node, path):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.client_port}{path}", timeout=30) as answer:
        return answer.read().decode()


def open_web_socket(node):
    with contextlib.closing(HTTPConnection("127.0.0.1", node.client_port, timeout=30)) as http:
        headers = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
        http.request("GET", "/v3/watch", headers=headers | {"Sec-WebSocket-Key": "A" * 22 + "=="})
        assert http.getresponse().status == 101


@contextlib.contextmanager
def file_calls_of(pids, path):
    """Trace the processes' main threads. On exit, the yielded list contains their system calls on files."""
    calls = []
    command = ["strace", "-y", "-s0", "-o", path, "-e", "trace=%file,%desc,connect,bind"]
    command += [f"-p{pid}" for pid in pids]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as strace:
        try:
            for _ in pids:
                assert b"attached" in strace.stderr.readline()
            yield calls
        finally:
            strace.terminate()
            strace.communicate()
    calls += [line for line in path.read_text().splitlines() if re.search(r'["<]/', line)]


def serve_through_stall(nodes, lease):
    """Read, renew a lease and fetch HTTP pages on each node, for longer than the lease's TTL."""
    until = time.monotonic() + _STALL_SECONDS
    while time.monotonic() < until:
        for node in nodes:
            with Client(node.endpoint, timeout=30.0) as client:
                assert client.keep_alive_once(lease).ttl == _LEASE_SECONDS
                assert client.get(b"leased").count == 1
            for path in ("/livez", "/metrics", "/console/"):
                assert fetch(node, path)


def leased_key(cluster):
    with client_of(cluster) as client:
        lease = client.lease_grant(_LEASE_SECONDS).id
        client.put(b"leased", b"", lease=lease)
    return lease


@pytest.mark.parametrize(("file_system", "fault"), [("ext4", "stall"), ("xfs", "freeze")])
def test_a_member_serves_while_its_disk_does_not_answer(tmp_path, file_system, fault):
    options = {"extra": _IMPATIENT, "file_system": file_system, "peer_scheme": "https"}
    with DeviceCluster(tmp_path, **options) as cluster:
        for node in cluster.nodes:
            node.wait_settled()
        node = cluster.leader()
        actors, lease = node.actors(), leased_key(cluster)
        with Writer([node.endpoint]) as writer, Watcher([node.endpoint]) as watcher:
            getattr(node.device, fault)()
            wait_until(lambda: waiting_in_kernel(actors["wal-0"]), "wal waits for the disk")
            serve_through_stall([node], lease)
            wait_until(lambda: cluster.leader() is not node, "leadership has moved")
            writer.wait_progress()
            writer.stop()
            watcher.wait_revision(writer.acknowledged[-1].revision)
        assert [each.error for each in writer.records if each.error] == []
        pids = [actors[f"{name}-0"] for name in _SERVING]
        wait_until(lambda: not any(map(waiting_in_kernel, pids)), "only the disk's actors wait")
        os.kill(actors.pop("gateway-0"), 9)
        wait_until(node.is_serving, "a gateway restarts during the stall")
        node.device.heal()
        assert actors.items() <= node.actors().items()
        assert_same_history(cluster)


@pytest.mark.skipif(not shutil.which("strace") or os.geteuid(), reason="needs strace and root")
def test_serving_processes_access_no_file_on_any_disk(tmp_path):
    """Trace all file access, including lazy imports.

    A stall would not reveal access to a cached file, but the kernel may evict that file from the cache.
    """
    with DeviceCluster(tmp_path, size=1, peer_scheme="https") as cluster:
        (node,) = cluster.nodes
        # Actors do open files during startup.
        node.wait_settled()
        actors = node.actors()
        pids = [actors[f"{name}-0"] for name in _SERVING]
        with file_calls_of(pids, tmp_path / "calls") as calls, Watcher([node.endpoint]):
            (node.device.path / "cert.pem").touch()
            open_web_socket(node)
            serve_through_stall([node], leased_key(cluster))
            with client_of(cluster) as client:
                client.compact(client.put(b"load/key", b"value").header.revision)
                client.defragment()
            wait_until(lambda: "new certificates are in use" in node.log(), "they are reloaded")
    assert any("data.mdb" in each for each in calls)
    assert [each for each in calls if re.search(r'(?<!AT_FDCWD)["<]/(?!proc|sys|dev)', each)] == []


def updates_access_time(action, path):
    # Change the inode so that the kernel records the next access.
    path.chmod(0o700)
    before = path.stat().st_atime_ns
    action()
    return path.stat().st_atime_ns != before


def test_a_status_query_updates_no_access_time(tmp_path):
    """On a stalled file system, updating an access time would block on the journal."""
    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        assert not updates_access_time(node.actors, Path(node.config.runtime_dir, "control"))
        # Stop the member, because it periodically lists its log directory while it is running.
        node.stop()
        assert not updates_access_time(lambda: node.config, Path(node.config.wal_dir))


def test_stalls_of_a_majority_cost_no_election_and_no_lease(tmp_path):
    """Stall the disks of the leader and one follower, and then stall the third disk as well."""
    # This timeout is shorter than each stall, but longer than the pauses on a busy machine.
    extra = f"election-timeout = 2500\n{_IMPATIENT}"
    with DeviceCluster(tmp_path, extra=extra) as cluster, ThreadPoolExecutor() as pool:
        for node in cluster.nodes:
            node.wait_settled()
        leader, term = cluster.leader_and_term()
        second, third = cluster.followers()
        actors, lease = [node.actors() for node in cluster.nodes], leased_key(cluster)
        leader.device.stall()
        second.device.stall()
        with Writer(cluster.endpoints) as writer:
            serve_through_stall(cluster.nodes, lease)
            third.device.stall()
            serve_through_stall(cluster.nodes, lease)
            assert writer.acknowledged == []
            list(pool.map(lambda node: node.device.heal(), cluster.nodes))
            writer.wait_progress()
        assert cluster.leader_and_term() == (leader, term)
        assert [node.actors() for node in cluster.nodes] == actors


def test_a_member_whose_log_output_is_blocked_takes_part_in_an_election_and_stops(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with (
        os.fdopen(os.open(pipe, os.O_RDWR | os.O_NONBLOCK), "wb", buffering=0) as unread,
        Cluster(tmp_path, extra=f'log-outputs = ["{pipe}", "stderr"]\n') as cluster,
    ):
        leader = cluster.leader()
        while unread.write(b"\n"):
            pass
        assert leader.stop() == 0
        assert '"stopped"' in leader.log()
        with Writer([cluster.leader().endpoint]) as writer:
            writer.wait_progress()


def test_a_member_recovers_from_the_removal_of_its_directory_in_memory(tmp_path):
    with Cluster(tmp_path, size=1) as cluster, client_of(cluster) as client:
        (node,) = cluster.nodes
        node.wait_settled()
        client.put(b"key", b"value")
        raft = node.actor("raft-0").pid
        shutil.rmtree(store_home(node.config).parent, ignore_errors=True)
        node.wait_actor_back("raft-0", raft)
        assert client.get(b"key").kvs[0].value == b"value"
        assert node.stop() == 0


def test_leadership_does_not_move_to_a_member_whose_disk_stalled_while_it_was_idle(tmp_path):
    with DeviceCluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        (leader, term), target = cluster.leader_and_term(), cluster.followers()[0]
        target_id = target.member_id()

        def refusal_at(endpoint):
            with Client(endpoint, timeout=30) as client, pytest.raises(UnfitTransferee) as raised:
                client.move_leader(target_id)
            return str(raised.value)

        target.device.stall()
        for refusal in pool.map(refusal_at, (leader.endpoint, leader.client_url)):
            assert f"{target_id:x}" in refusal
        target.device.heal()
        assert cluster.leader_and_term() == (leader, term)
        cluster.move_leader(target)
