"""Tests permissions over gRPC, JSON, the native protocol and etcdctl.

The tests also check that permission changes take effect immediately.
"""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.etcd_api.auth_cases import (
    BAD_TOKEN,
    DENIED,
    NOT_LOGGED_IN,
    OK,
    READ,
    READWRITE,
    ROLES,
    ROOT,
    TABLES,
    USERS,
    grant,
)
from tests.integration.etcd_api.auth_etcdctl import NO_TOKEN, Etcdctl
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    as_root,
    auth_revision,
    caller,
    case,
    new_name,
    new_user,
    renew_keys,
    revoke,
    rounds,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Inexpressible,
    Native,
    Way,
    Who,
)
from zetcd.errors import PermissionDenied
from zetcd.gateway.etcd.proto import auth_pb2, v3election_pb2, v3lock_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse

pytestmark = MARKS

#: For each client type and case, the reasons why some of the calls are unsupported. Those calls are made over gRPC
#: instead.
LEFT_OUT: dict[tuple[type[Way], int], set[str]] = {
    (Native, 39): {"no request for Hash"},
    (Etcdctl, 1): {NO_TOKEN},
    (Etcdctl, 3): {"no zero byte in a command line"},
    (Etcdctl, 9): {NO_TOKEN},
    (Etcdctl, 17): {"no transaction in a transaction"},
    (Etcdctl, 38): {"no command for this Alarm"},
    (Etcdctl, 39): {"no command for this Hash"},
    (Etcdctl, 41): {"no command for this Unlock"},
    (Etcdctl, 42): {"no command for this Leader"},
    (Etcdctl, 48): {"no log-in with an empty password"},
    (Etcdctl, 49): {NO_TOKEN},
    (Etcdctl, 67): {"no permission without a key"},
}


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    """Yield a three-member cluster in which calls go to a follower."""
    with Scene(tmp_path_factory.mktemp("auth"), size=3).running() as scene:
        scene.node = scene.leader_first()[-1]
        yield scene


def test_every_case_has_a_test() -> None:
    files = ("auth", "auth_members", "logins", "passwords", "tokens", "client_certificates")
    modules = [importlib.import_module(f"tests.integration.etcd_api.test_{each}") for each in files]
    tests = [
        test for each in modules for name, test in vars(each).items() if name.startswith("test_")
    ]
    assert {number for test in tests for number in getattr(test, "cases", ())} == {
        *range(1, 92),
        93,
    }


@case(*TABLES)
@pytest.mark.parametrize("number", TABLES)
def test_users_may_do_what_the_tables_say(scene: Scene, way: Way, number: int) -> None:
    renew_keys(scene.admin)
    left_out = set()
    for call in TABLES[number]:
        is_for_leader = call.method == "Maintenance.MoveLeader"
        there = way.at(scene.ports(scene.leader_first()[0])) if is_for_leader else way
        try:
            status = there.ask(caller(way, call.user), call.method, call.request)
        except Inexpressible as reason:
            left_out.add(str(reason))
            there = scene.way(Grpc)
            status = there.ask(caller(there, call.user), call.method, call.request)
        assert status == call.expected, call
    assert left_out == LEFT_OUT.get((type(way), number), set())


@case(8)
def test_old_revisions_are_read_by_the_permissions_of_today(scene: Scene, way: Way) -> None:
    user = new_user(way, (READ, b"/old", b""))
    request = pb.RangeRequest(key=b"/old", revision=scene.write(b"/old"))
    scene.write(b"/old")
    assert way.call(user, "KV.Range", request).kvs[0].mod_revision == request.revision
    as_root(way)("Auth.RoleRevokePermission", revoke(user.name, b"/old"))
    assert way.ask(user, "KV.Range", request) == DENIED


@case(24)
def test_keep_alives_are_judged_at_every_member(scene: Scene, way: Way) -> None:
    renew_keys(scene.admin)
    for node in scene.cluster.nodes:
        there = way.at(scene.ports(node))
        for call in TABLES[24]:
            assert there.ask(caller(way, call.user), call.method, call.request) == call.expected


# --- watches -----------------------------------------------------------------------------------------


@case(28, 29, 30)
def test_a_refused_watcher_leaves_the_others_of_its_stream_alone(scene: Scene, way: Way) -> None:
    with way.watches(caller(way, "al")) as watches:
        watches.add(b"foo", b"", scene.write(b"foo"))
        assert watches.next() == b"foo"
        for key, end in ((b"bar", b""), (b"foo", b"\0"), (b"", b"\0"), (b"", b"")):
            watches.add(key, end, 0)
            assert watches.next() == DENIED, (key, end)
        scene.write(b"foo1")
        revision = scene.write(b"foo")
        assert watches.next() == b"foo"
        watches.add(b"foo", b"", revision)
        assert watches.next() == b"foo"


@case(31)
def test_a_watcher_needs_a_user(way: Way) -> None:
    for who, expected in ((Who(), NOT_LOGGED_IN), (caller(way, "ev"), DENIED)):
        with way.watches(who) as watches:
            watches.add(b"foo", b"", 0)
            assert watches.next() == expected


@case(31, etcdctl=NO_TOKEN)
def test_a_watcher_needs_a_good_token(way: Way) -> None:
    with way.watches(Who(token="x.1")) as watches:
        watches.add(b"foo", b"", 0)
        assert watches.next() == BAD_TOKEN


@case(32)
def test_etcdctl_ends_with_the_right_to_read(scene: Scene) -> None:
    way = scene.way(Etcdctl)
    user = new_user(way, (READ, b"foo", b""))
    with way.running(user, ["watch", "foo", f"--rev={scene.write(b'foo')}"]) as process:
        assert process.stdout
        assert '"Events"' in process.stdout.readline()
        loss = pb.AuthUserRevokeRoleRequest(name=user.name, role=user.name)
        as_root(way)("Auth.UserRevokeRole", loss)
        scene.write(b"foo")
        assert process.stdout.read() == "Error: watch is canceled by the server\n"


@case(32, etcdctl="etcd's Go client drops the reason: see the test above")
def test_a_watcher_ends_with_the_right_to_read(scene: Scene, way: Way) -> None:
    root, user = as_root(way), new_user(way, (READ, b"/1", b""), (READ, b"/2", b""))
    root("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=user.name, role="ra"))
    losses = {
        b"foo": ("Auth.UserRevokeRole", pb.AuthUserRevokeRoleRequest(name=user.name, role="ra")),
        b"/1": ("Auth.RoleRevokePermission", revoke(user.name, b"/1")),
        b"/2": ("Auth.UserDelete", pb.AuthUserDeleteRequest(name=user.name)),
    }
    with way.watches(user) as watches:
        for key in losses:
            watches.add(key, b"", scene.write(key))
            assert watches.next() == key
        for key, loss in losses.items():
            scene.write(key)
            assert watches.next() == key
            root(*loss)
            scene.write(key)
            assert watches.next() == DENIED


# --- snapshots, locks and elections ------------------------------------------------------------------

_ONE_CALL = "a snapshot is one call"


@case(40, grpc=_ONE_CALL, json=_ONE_CALL, etcdctl=_ONE_CALL)
def test_each_part_of_a_snapshot_is_judged(scene: Scene, way: Native) -> None:
    for _ in range(3):
        scene.admin("KV.Put", pb.PutRequest(key=b"/large", value=bytes(1_000_000)))
    with way.connect(caller(way, ROOT)) as root, way.connect(caller(way, "ev")) as other:
        first = root.call(SnapshotReadRequest(), SnapshotReadResponse)
        second = SnapshotReadRequest(first.id, len(first.blob))
        with pytest.raises(PermissionDenied):
            other.call_any(second)
        assert root.call(second, SnapshotReadResponse).blob


@case(41)
def test_a_lock_needs_its_prefix(way: Way) -> None:
    name = new_name().encode()
    user, lock = new_user(way, (READWRITE, name, b"")), v3lock_pb2.LockRequest(name=name)
    assert way.ask(user, "Lock.Lock", lock) == DENIED
    as_root(way)("Auth.RoleGrantPermission", grant(user.name, READWRITE, name + b"/", name + b"0"))
    assert way.ask(user, "Lock.Lock", lock) == OK


@case(43)
@pytest.mark.parametrize("method", ["Election.Campaign", "Lock.Lock"])
def test_one_user_waits_for_another(scene: Scene, way: Way, method: str) -> None:
    name = new_name().encode()
    queue = pb.RangeRequest(key=name + b"/", range_end=name + b"0")
    first, second = (new_user(way, (READWRITE, queue.key, queue.range_end)) for _ in range(2))
    kind = v3lock_pb2.LockRequest if method == "Lock.Lock" else v3election_pb2.CampaignRequest
    way.call(first, method, kind(name=name))
    (held,) = scene.admin("KV.Range", queue).kvs
    # Detach the key from its lease. etcdctl has exited, so its short lease will soon expire.
    scene.write(held.key)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(way.ask, second, method, kind(name=name))
        wait_until(lambda: scene.admin("KV.Range", queue).count == 2, "the second one waits")
        assert way.ask(second, "Election.Observe", v3election_pb2.LeaderRequest(name=name)) == OK
        assert not waiting.done()
        way.call(first, "KV.DeleteRange", pb.DeleteRangeRequest(key=held.key))
        assert waiting.result(PATIENCE_SECONDS) == OK


def test_elections_count_for_their_prefix(scene: Scene) -> None:
    way = scene.way(Grpc)
    user = caller(way, "da")
    with scene.way(Native).connect(caller(way, ROOT)) as client:
        client.call(LimitSetRequest(Limit(prefix=b"z/", requests=1)), LimitSetResponse)

    def is_limited(name: bytes) -> bool:
        _, text = way.ask(user, "Election.Leader", v3election_pb2.LeaderRequest(name=name))
        return "at most 1 requests a second below z/" in text

    wait_until(lambda: is_limited(b"z"), "a call is one too many")
    assert not is_limited(b"zz")


# --- changes to users and roles ----------------------------------------------------------------------


@case(44, 61)
def test_what_changes_nothing_raises_no_revision(way: Way) -> None:
    root = as_root(way)
    before = auth_revision(root)
    root("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="al", role="ra"))
    root("Auth.AuthEnable", pb.AuthEnableRequest())
    assert auth_revision(root) == before
    root("Auth.RoleAdd", pb.AuthRoleAddRequest(name=new_name()))
    assert auth_revision(root) == before + 1


@case(60)
def test_lists_are_sorted(way: Way) -> None:
    root = as_root(way)
    users = root("Auth.UserList", pb.AuthUserListRequest()).users
    assert list(users) == sorted({*users, *USERS})
    roles = root("Auth.RoleList", pb.AuthRoleListRequest()).roles
    assert list(roles) == sorted({*roles, *ROLES})


@case(65)
def test_a_deleted_role_is_taken_from_its_users(way: Way) -> None:
    user = new_user(way, (READ, b"foo", b""))
    question = pb.AuthUserGetRequest(name=user.name)
    assert way.call(user, "Auth.UserGet", question).roles == [user.name]
    as_root(way)("Auth.RoleDelete", pb.AuthRoleDeleteRequest(role=user.name))
    assert way.call(user, "Auth.UserGet", question).roles == []
    assert way.get(user, b"foo") == DENIED


@case(68)
def test_a_permission_for_the_same_range_is_replaced(way: Way) -> None:
    user = new_user(way, (READWRITE, b"k", b"m"), (READ, b"k", b""), (READ, b"k", b"m"))
    assert (way.get(user, b"l"), way.put(user, b"l")) == (OK, DENIED)


@case(70)
def test_the_role_root_always_shows_everything(way: Way) -> None:
    root = as_root(way)
    root("Auth.RoleGrantPermission", grant(ROOT, READ, b"a"))
    shown = root("Auth.RoleGet", pb.AuthRoleGetRequest(role=ROOT)).perm
    assert list(shown) == [auth_pb2.Permission(permType=READWRITE, range_end=b"\0")]


@case(71)
def test_answers_have_the_revision_of_the_keys(scene: Scene, way: Way) -> None:
    # Revoke leftover leases, which could expire and create a new revision.
    renew_keys(scene.admin)
    revision = scene.write(b"a")
    added = as_root(way)("Auth.UserAdd", pb.AuthUserAddRequest(name=new_name(), password="x"))
    assert added.header.revision == revision


@case(72, 73)
def test_a_change_holds_at_once_at_the_other_members(scene: Scene, way: Way) -> None:
    root, user = as_root(way), new_user(way)
    others = [way.at(scene.ports(node)) for node in scene.cluster.nodes if node is not scene.node]
    for number in rounds(4 if isinstance(way, Etcdctl) else 30, 1000):
        there, key = others[number % 2], b"/race/%d" % number
        root("Auth.RoleGrantPermission", grant(user.name, READWRITE, key))
        assert there.put(user, key) == OK
        root("Auth.RoleRevokePermission", revoke(user.name, key))
        assert there.get(user, key) == DENIED


@case(74)
def test_admins_do_not_disturb_each_other_nor_anybody_else(scene: Scene, way: Way) -> None:
    first, second, third = (way.at(scene.ports(node)) for node in scene.cluster.nodes)

    def change(there: Way, admin: Who, name: str) -> None:
        for _ in rounds(8, 50):
            there.call(admin, "Auth.UserAdd", pb.AuthUserAddRequest(name=name, password="x"))
            there.call(admin, "Auth.UserDelete", pb.AuthUserDeleteRequest(name=name))

    writer = caller(way, "al")
    with ThreadPoolExecutor(2) as pool:
        admins = [
            pool.submit(change, first, caller(way, ROOT), new_name()),
            pool.submit(change, second, caller(way, "adm"), new_name()),
        ]
        while not all(each.done() for each in admins):
            assert third.put(writer, b"foo") == OK
    for each in admins:
        each.result()
