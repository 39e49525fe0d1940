"""Tests permissions and tokens across restarts, joins, leader changes, upgrades and imports from etcd."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest

from tests.differential.servers import started_etcd
from tests.integration.checkpointing import events, fact, frequent, newest_checkpoint
from tests.integration.cluster import Node, wait_until
from tests.integration.etcd_api.auth_cases import (
    BAD_LOGIN,
    BAD_TOKEN,
    DENIED,
    FOREIGN,
    OK,
    READWRITE,
    ROOT,
    TABLES,
)
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    as_root,
    auth_revision,
    caller,
    case,
    new_name,
    new_user,
    rounds,
    set_up,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Native,
    Ports,
    Way,
    Who,
)
from tests.integration.etcd_api.go_programs import program
from tests.integration.joining import new_node
from tests.integration.snapshot_files import auth_buckets, make_member
from tests.integration.tampering import discard_store
from zetcd.errors import AuthOldRevision
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = MARKS


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    """Yield three members that keep their logs short and compare their stores frequently."""
    extra = 'corrupt-check-time = "1s"\nstrict-reconfig-check = false' + frequent()
    with Scene(tmp_path_factory.mktemp("members"), size=3, extra=extra).running() as scene:
        yield scene


@contextmanager
def permissions_kept(scene: Scene, node: Node) -> Iterator[None]:
    """Check that the block leaves the permissions and the auth revision on ``node`` unchanged.

    Every client type logs in before the block and is checked after it.
    """
    revision = auth_revision(scene.admin)
    callers = [caller(way, "al") for way in scene.ways()]
    yield
    ways = scene.ways(node)
    wait_until(lambda: ways[0].put(callers[0], b"foo") == OK, f"{node.name} serves")
    for way, al in zip(ways, callers, strict=True):
        assert (way.put(al, b"foo"), way.put(al, b"bar"), way.get(al, b"bar")) == (
            OK,
            DENIED,
            DENIED,
        ), way
        assert auth_revision(as_root(way)) == revision, way


def write_until(scene: Scene, condition: Callable[[], bool], what: str) -> None:
    def holds() -> bool:
        for _ in range(10):
            scene.admin("KV.Put", pb.PutRequest(key=b"filler", value=bytes(1800)))
        return condition()

    wait_until(holds, what)


@case(75)
@pytest.mark.parametrize("actor", ["apply-0", "etcd-gateway-0", "gateway-0", "password-0"])
def test_permissions_and_tokens_outlive_a_process(scene: Scene, actor: str) -> None:
    with permissions_kept(scene, scene.node):
        scene.node.wait_actor_back(actor, scene.node.kill_actor(actor))


@case(75, 76)
def test_refused_entries_then_a_checkpoint_and_a_restart(scene: Scene) -> None:
    def has_applied(index: int) -> bool:
        return bool(scene.status(node).raftAppliedIndex >= index)

    node = scene.node
    for way in scene.ways():
        al, before = caller(way, "al"), scene.status(node)
        # These puts reach the log, because only the apply actor knows which keys are attached to a lease.
        refused = [way.put(al, b"foo", FOREIGN) for _ in rounds(15, 2000)]
        assert set(refused) == {DENIED}
        wait_until(
            partial(has_applied, before.raftAppliedIndex + len(refused)), "the index moves on"
        )
        after = scene.status(node)
        assert after.header.revision == before.header.revision
    write_until(
        scene, lambda: newest_checkpoint(node) > after.raftAppliedIndex, "a checkpoint is made"
    )
    with permissions_kept(scene, node):
        assert node.stop() == 0
        discard_store(node)
        node.start()
    question = pb.HashKVRequest(revision=scene.write(b"a"))
    for each in scene.cluster.nodes:
        scene.wait_serving(each)
    assert (
        len(
            {scene.admin("Maintenance.HashKV", question, each).hash for each in scene.cluster.nodes}
        )
        == 1
    )
    assert not scene.admin("Maintenance.Alarm", pb.AlarmRequest()).alarms


@pytest.mark.parametrize("kind", [Grpc, Native])
def test_only_a_different_password_ends_the_watches_on_all_members(scene, kind):
    def set_password(way, password):
        request = pb.AuthUserChangePasswordRequest(name=user.name, password=password)
        as_root(way)("Auth.UserChangePassword", request)
        scene.write(b"/vip")

    ways = [scene.way(kind, node) for node in scene.cluster.nodes]
    user = new_user(ways[0], (READWRITE, b"/vip", b""))
    revision = scene.write(b"/vip")
    with ExitStack() as stack:
        streams = [stack.enter_context(way.watches(user)) for way in ways]
        for stream in streams:
            stream.add(b"/vip", b"", revision)
            assert stream.next() == b"/vip"
        for way in ways:
            set_password(way, user.password)
            assert {each.next() for each in streams} == {b"/vip"}
            assert way.get(user, b"/vip") == BAD_TOKEN
        set_password(ways[0], "different")
        assert {each.next()[1] for each in streams} == {AuthOldRevision.text}


@case(39)
def test_root_moves_the_leader(scene: Scene, way: Way) -> None:
    leader, target, _ = scene.leader_first()
    request = pb.MoveLeaderRequest(targetID=scene.status(target).header.member_id)
    as_root(way.at(scene.ports(leader)))("Maintenance.MoveLeader", request)
    wait_until(lambda: scene.leader_first()[0] is target, "the other member leads")


@case(35, 36, 77)
def test_a_member_joins_by_a_snapshot(scene: Scene, way: Way) -> None:
    leader, _, follower = scene.leader_first()
    write_until(
        scene, lambda: fact(leader, "wal-0", "first_index") > 1, "the log loses its beginning"
    )
    way, node = way.at(scene.ports(follower)), new_node(scene.cluster, new_name())
    node.peer_scheme = "http"
    root, urls = caller(way, ROOT), [node.peer_url]
    members = ",".join(f"{each.name}={each.peer_url}" for each in (*scene.cluster.nodes, node))
    node.write_config(members, 'initial-cluster-state = "existing"' + frequent())
    with permissions_kept(scene, node):
        added = way.call(
            root, "Cluster.MemberAdd", pb.MemberAddRequest(peerURLs=urls, isLearner=True)
        ).member.ID
        way.call(root, "Cluster.MemberUpdate", pb.MemberUpdateRequest(ID=added, peerURLs=urls))
        scene.cluster.nodes.append(node)
        node.start()
        wait_until(lambda: bool(events(node, "snapshot fetched")), "it gets a snapshot")
        promote = pb.MemberPromoteRequest(ID=added)
        wait_until(lambda: way.ask(root, "Cluster.MemberPromote", promote) == OK, "it is promoted")
    processes = node.processes()
    way.call(root, "Cluster.MemberRemove", pb.MemberRemoveRequest(ID=added))
    node.wait_exit(processes)
    scene.cluster.nodes.remove(node)


@case(87)
def test_users_come_from_etcd_and_go_back_unchanged(tmp_path: Path) -> None:
    """See also `test_etcd_snapshots`, which starts a real etcd from this kind of snapshot."""
    program("etcd")
    first, second = tmp_path / "from-etcd.db", tmp_path / "from-zetcd.db"
    with started_etcd(tmp_path / "etcd") as target:
        etcd = Grpc(Ports(int(target.rpartition(":")[2])), tmp_path)
        set_up(partial(etcd.call, Who()))
        first.write_bytes(as_root(etcd)("Maintenance.Snapshot", pb.SnapshotRequest()))
    scene = Scene(tmp_path)
    make_member(scene.node, "snapshot", "restore", first)
    with scene.running(has_users=True):
        wait_until(lambda: scene.way(Grpc).try_login("al", "al") == OK, "tokens have a key")
        for way in scene.ways():
            assert way.try_login("al", "wrong") == BAD_LOGIN
            for call in (*TABLES[4], *TABLES[6], *TABLES[12]):
                assert way.ask(caller(way, call.user), call.method, call.request) == call.expected
            second.write_bytes(as_root(way)("Maintenance.Snapshot", pb.SnapshotRequest()))
            assert auth_buckets(second) == auth_buckets(first), way
