"""Adds, moves and removes members under write load, using real processes, sockets, files and signals."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import (
    PATIENCE_SECONDS,
    Cluster,
    assert_same_history,
    wait_until,
)
from tests.integration.etcd_api.stubs import EtcdClient
from tests.integration.joining import (
    join,
    members_of,
    new_node,
    promote,
    wait_started,
    write_joining_config,
)
from tests.integration.load import Writer
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.errors import (
    ExitCode,
    LearnerNotReady,
    MemberBadURLs,
    MemberNotFound,
    MemberNotLearner,
    NotSupportedForLearner,
    PeerURLExist,
    TooManyLearners,
    Unhealthy,
    ZetcdError,
)
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = pytest.mark.integration

#: Keep the log short, so that a follower that falls far behind requires a snapshot.
_SMALL_LOG = """
snapshot-count = 60
snapshot-catchup-entries = 20
[snapshot]
log-bytes-min = 0
"""


@pytest.fixture
def one(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path, 1, _SMALL_LOG) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield a shared cluster. Every test must leave it with three healthy members."""
    with Cluster(tmp_path_factory.mktemp("membership"), 3) as cluster:
        wait_named(cluster)
        yield cluster


def wait_named(cluster: Cluster) -> None:
    with Client(cluster.endpoints, timeout=10.0) as client:
        for node in cluster.running:
            wait_started(client, node)


def test_a_cluster_grows_under_load_and_loses_its_founder(one: Cluster) -> None:
    """Grow from one to three members, using both snapshot and log catch-up, then remove the original leader."""
    founder = one.nodes[0]
    second, third = new_node(one, "node1"), new_node(one, "node2")
    endpoints = [each.endpoint for each in (founder, second, third)]
    with Writer(endpoints) as writer, Client(endpoints, timeout=10.0) as client:
        # Write more entries than the log retains, so that the first new member has to start from a snapshot.
        writer.wait_progress(200)
        added = client.member_add((second.peer_url,), is_learner=True)
        write_joining_config(second, added.members, extra=_SMALL_LOG)
        one.nodes.append(second)
        second.start()
        learner = wait_started(client, second)
        with Client(second.endpoint, timeout=5.0) as local:
            assert local.get(b"load/00000000", serializable=True).count == 1
            with pytest.raises(NotSupportedForLearner):
                local.get(b"load/00000000")
        promote(client, learner)
        with pytest.raises(MemberNotLearner):
            client.member_promote(learner.id)
        join(one, client, third, _SMALL_LOG)
        writer.wait_progress()
        processes = founder.processes()
        # Send the request to another member, because the removed member may exit before it responds.
        with Client(second.endpoint, timeout=20.0) as other:
            left = other.member_remove(founder.config.member_id()).members
        assert sorted(each.name for each in left) == ["node1", "node2"]
        assert founder.wait_exit(processes) == ExitCode.REMOVED
        writer.wait_progress()
        writer.stop()
        writer.assert_kept(client)
        assert_same_history(one)
    assert "was removed from the cluster" in founder.log()
    code, said = founder.run_refused()
    assert code == ExitCode.REMOVED
    assert "its data directory" in said
    # On restart, a member that has joined reads its identity from its own log.
    assert third.stop() == 0
    third.start_serving()


def test_what_etcd_refuses_is_refused(three: Cluster) -> None:
    """The errors match etcd's, regardless of which member or protocol receives the request."""
    taken = three.nodes[1].peer_url
    follower = three.followers()[0]
    with Client(follower.endpoint, timeout=10.0) as client:
        with pytest.raises(PeerURLExist):
            client.member_add((taken,))
        with pytest.raises(MemberBadURLs):
            client.member_add(("nonsense",))
        for change in (client.member_remove, client.member_promote):
            with pytest.raises(MemberNotFound):
                change(99)
        added = client.member_add(("tcp://127.0.0.1:9",), is_learner=True)
        with pytest.raises(TooManyLearners):
            client.member_add(("tcp://127.0.0.1:8",), is_learner=True)
        with pytest.raises(LearnerNotReady):
            client.member_promote(added.member.id)
        assert added.member.id not in [
            each.id for each in client.member_remove(added.member.id).members
        ]
    etcd = EtcdClient(f"127.0.0.1:{follower.client_port}")
    try:
        request = pb.MemberAddRequest(peerURLs=["tcp://127.0.0.1:7"], isLearner=True)
        answer = etcd.call("Cluster.MemberAdd", request, pb.MemberAddResponse)
        assert list(answer.member.peerURLs) == ["tcp://127.0.0.1:7"]
        assert answer.member.isLearner
        assert len(answer.members) == 4
        update = pb.MemberUpdateRequest(ID=answer.member.ID, peerURLs=["tcp://127.0.0.1:6"])
        updated = etcd.call("Cluster.MemberUpdate", update, pb.MemberUpdateResponse)
        (moved,) = [each for each in updated.members if each.ID == answer.member.ID]
        # A learner remains a learner after its peer URL is updated.
        assert list(moved.peerURLs) == ["tcp://127.0.0.1:6"]
        assert moved.isLearner
        remove = pb.MemberRemoveRequest(ID=answer.member.ID)
        removed = etcd.call("Cluster.MemberRemove", remove, pb.MemberRemoveResponse)
        assert len(removed.members) == 3
    finally:
        etcd.close()


def refusal(client: Client, url: str) -> str:
    """Try to add a member with a peer URL that is already in use, and return the error message."""
    try:
        client.member_add((url,))
    except ZetcdError as error:
        return error.text
    raise AssertionError("two members have one URL")


def test_a_dead_member_is_replaced(three: Cluster) -> None:
    """A dead member can be replaced, and changes that endanger the quorum are rejected while it is down."""
    dead = three.followers()[0]
    replacement = new_node(three, "node3")
    with Client(
        [each.endpoint for each in three.nodes if each is not dead], timeout=10.0
    ) as client:
        dead_id = members_of(client)[dead.name].id
        dead.kill()
        living = next(node for node in three.running if node is not three.leader())

        # Wait for the leader to notice the failure. Polling with a duplicate URL is safe, because that request is
        # always rejected.
        wait_until(lambda: refusal(client, living.peer_url) == Unhealthy.text, "the leader notices")
        with pytest.raises(Unhealthy):
            client.member_remove(members_of(client)[living.name].id)
        with pytest.raises(Unhealthy):
            client.member_add((replacement.peer_url,))
        client.member_remove(dead_id)
        three.nodes.remove(dead)
        join(three, client, replacement)
        client.put(b"k", b"v")
    # The member was down when it was removed, so it learns about the removal from its peers.
    dead.start()
    assert dead.wait_exit(dead.processes()) == ExitCode.REMOVED
    assert "was removed from cluster" in dead.log()
    assert_same_history(three)


def test_a_node_that_nobody_was_told_of_is_not_taken_in(three: Cluster) -> None:
    """The node reports which cluster it contacted and how to fix the problem, and all its processes exit."""
    stranger = new_node(three, "stranger")
    with Client(three.endpoints, timeout=10.0) as client:
        members = client.member_list().members
    initial_cluster = ",".join(f"{each.name}={each.peer_urls[0]}" for each in members)
    extra = 'initial-cluster-state = "existing"\n'
    stranger.write_config(f"{initial_cluster},stranger={stranger.peer_url}", extra)
    code, said = stranger.run_refused()
    assert code == ExitCode.JOIN
    assert "error validating peerURLs against cluster " in said
    assert "member count is unequal" in said
    assert "zetcdctl member add stranger" in said


def test_a_member_moves(three: Cluster) -> None:
    """A member retains its identity after ``member update`` and a restart at the new address."""
    moved = three.followers()[0]
    command = [sys.executable, "-m", "zetcd.commands.zetcdctl.main", "-w", "json", "member"]
    environment = {**os.environ, "ETCDCTL_ENDPOINTS": three.leader().endpoint}

    def ctl(*arguments: str) -> dict[str, list[dict[str, object]]]:
        done = subprocess.run(
            [*command, *arguments],
            env=environment,
            capture_output=True,
            check=True,
            text=True,
            timeout=PATIENCE_SECONDS,
        )
        found: dict[str, list[dict[str, object]]] = json.loads(done.stdout)
        return found

    (before,) = [each for each in ctl("list")["members"] if each["name"] == moved.name]
    with Writer(three.endpoints_from(three.leader())) as writer:
        moved.peer_port = free_ports(1)[0]
        member_id = before["ID"]
        assert isinstance(member_id, int)
        ctl("update", f"{member_id:x}", f"--peer-urls={moved.peer_url}")
        assert moved.stop() == 0
        moved.write_config(f"{moved.name}={moved.peer_url}", 'initial-cluster-state = "existing"\n')
        moved.start_serving()
        writer.wait_progress()
    (after,) = [each for each in ctl("list")["members"] if each["name"] == moved.name]
    assert after == {**before, "peerURLs": [moved.peer_url]}
    assert_same_history(three)
