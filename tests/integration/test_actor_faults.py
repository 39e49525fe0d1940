"""Kills individual actors, and checks that the node recovers and never returns an incorrect response."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import pytest

from tests.integration.cluster import (
    Cluster,
    Node,
    assert_same_history,
    client_of,
    has_ended,
    wait_until,
)
from tests.integration.load import Watcher, Writer
from tests.ports import is_free
from zetcd.client import Client
from zetcd.errors import ExitCode, UnknownOutcome
from zetcd.messages.kv import PutTTLRequest

pytestmark = pytest.mark.integration

ACTORS = (
    "gateway-0",
    "etcd-gateway-0",
    "watch-0",
    "snapshot-0",
    "apply-0",
    "wal-0",
    "raft-0",
    "password-0",
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    # Raise the restart limit, because the tests run back to back and kill more actors than a member normally tolerates.
    extra = "[supervisor]\nrestarts-max = 100\n"
    with Cluster(tmp_path_factory.mktemp("actors"), extra=extra) as cluster:
        yield cluster


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with Cluster(tmp_path, size=1) as single:
        yield single.nodes[0]


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("actor", ACTORS)
def test_an_actor_is_killed_under_load(cluster: Cluster, actor: str, role: str) -> None:
    """The node recovers, and pending puts never report an incorrect outcome (design section 6).

    A pending put may be rejected or have an unknown outcome.

    The writer and the watcher are connected to the affected node. Acknowledged writes must survive, and the watch must
    continue with no missing or duplicate events.
    """
    victim = cluster.leader() if role == "leader" else cluster.followers()[0]
    supervisor = victim.process.pid if victim.process else 0
    prefix = f"{role}/{actor}/".encode()
    endpoints = cluster.endpoints_from(victim)
    with Writer(endpoints, prefix) as writer, Watcher(endpoints, prefix) as watcher:
        writer.wait_progress()
        old_pid = victim.kill_actor(actor)
        victim.wait_actor_back(actor, old_pid)
        writer.wait_progress()
        writer.stop()
        with client_of(cluster) as client:
            writer.assert_kept(client)
            kvs = client.get_prefix(prefix).kvs
        watcher.wait_revision(max(kv.mod_revision for kv in kvs))
        watcher.assert_saw(kvs)
    victim.assert_running()
    assert victim.process is not None
    assert victim.process.pid == supervisor
    assert_same_history(cluster)


@pytest.mark.parametrize("actor", ["gateway-0", "apply-0", "raft-0"])
def test_a_key_and_the_lease_that_ends_it_survive_or_not_together(
    cluster: Cluster, actor: str
) -> None:
    """Even if the client gets no response, the key and its lease are either both created or both absent."""
    prefix = f"brief/{actor}/".encode()
    hurt = cluster.leader()
    pid = hurt.actor(actor).pid
    with Client(hurt.endpoint, timeout=20.0) as client:
        requests = [PutTTLRequest(prefix + b"%d" % each, b"", 3600) for each in range(5_000)]
        with ThreadPoolExecutor(1) as pool:
            answers = pool.submit(client.call_many, requests)
            with client_of(cluster) as other:
                wait_until(lambda: other.get_prefix(prefix, limit=1).count > 0, "some are there")
            os.kill(pid, signal.SIGKILL)
            assert not answers.done(), "every answer came before the death"
            unknown = sum(isinstance(each, UnknownOutcome) for each in answers.result())
    hurt.wait_actor_back(actor, pid)
    with client_of(cluster) as client:
        kvs = client.get_prefix(prefix).kvs
        assert len(kvs) >= len(requests) - unknown
        assert {kv.version for kv in kvs} == {1}, "a put that had happened was sent again"
        assert sorted(kv.lease for kv in kvs) == sorted(client.leases().leases)
        client.delete_prefix(prefix)
        assert client.leases().leases == ()


def test_the_leader_loses_leadership_with_its_log(cluster: Cluster) -> None:
    """The raft and wal actors restart together, and the next leader has a higher term."""
    leader, term = cluster.leader_and_term()
    before = leader.actors()
    leader.kill_actor("wal-0")
    leader.wait_actor_back("wal-0", before["wal-0"])
    leader.wait_actor_back("raft-0", before["raft-0"])
    after = leader.actors()
    assert cluster.leader_and_term()[1] > term
    unhurt = ("apply-0", "watch-0", "gateway-0", "supervisor-0")
    assert {each: after[each] for each in unhurt} == {each: before[each] for each in unhurt}


def test_five_deaths_in_a_row_stop_the_member(node: Node) -> None:
    """If an actor keeps dying, the member logs the reason and stops with a dedicated exit code."""
    processes = node.processes()
    for _ in range(4):
        old_pid = node.kill_actor("apply-0")
        node.wait_actor_back("apply-0", old_pid)
    processes += node.processes()
    node.kill_actor("apply-0")
    assert node.wait_exit(processes) == ExitCode.GIVE_UP
    assert "signal 9 (the failure count for apply-0 reached 5 " in node.log()


def test_sigkill_of_the_supervisor_leaves_no_orphan(node: Node) -> None:
    """The kernel kills all actors when the supervisor dies, so no process remains and the ports are freed."""
    assert node.process is not None
    # A node may start serving before all of its actors have been forked.
    wait_until(lambda: len(node.processes()) == len(ACTORS) + 2, "every actor has its process")
    processes = node.processes()
    os.kill(node.process.pid, signal.SIGKILL)
    node.process.wait()
    node.process = None
    wait_until(lambda: all(map(has_ended, processes)), "every process has ended")
    wait_until(lambda: is_free(node.native_port), "the port for clients is free")
    wait_until(lambda: is_free(node.peer_port), "the port for peers is free")
    node.start_serving()


def test_sigkill_of_the_spawner_ends_the_node(node: Node) -> None:
    """The supervisor cannot restart actors without the spawner, so the entire node shuts down."""
    processes = node.processes()
    spawner = [each for each in processes if each.name() == "zetcd:spawner"]
    assert len(spawner) == 1
    psutil.Process(spawner[0].pid).kill()
    assert node.wait_exit(processes) == ExitCode.FAILED
    assert "the spawner died" in node.log()


def test_a_lone_node_keeps_its_data_when_each_actor_dies(node: Node) -> None:
    """A single member has no peers to recover from, so its own log and store must be sufficient."""
    with Writer([node.endpoint]) as writer:
        for actor in ACTORS:
            writer.wait_progress()
            old_pid = node.kill_actor(actor)
            node.wait_actor_back(actor, old_pid)
        writer.wait_progress()
        writer.stop()
        with Client(node.endpoint, timeout=10.0) as client:
            writer.assert_kept(client)
