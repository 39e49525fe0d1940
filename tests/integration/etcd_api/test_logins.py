"""Tests enabling and disabling authentication, how tokens are passed, and which calls need no token."""

from __future__ import annotations

import base64
import http.client
import json
import re
import resource
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until
from tests.integration.etcd_api.auth_cases import (
    BAD_LOGIN,
    BAD_TOKEN,
    DENIED,
    NOT_LOGGED_IN,
    OK,
    ROOT,
    Status,
)
from tests.integration.etcd_api.auth_etcdctl import Etcdctl
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    as_root,
    auth_revision,
    caller,
    case,
    new_name,
    new_user,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Json,
    Native,
    Way,
    Who,
)
from tests.integration.etcd_api.stubs import refusal
from tests.integration.stores import store_to_open
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.errors import UserEmpty
from zetcd.gateway.etcd.proto import health_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.auth import AuthenticateRequest
from zetcd.runtime.lmdb.backend import LmdbBackend

pytestmark = MARKS

NO_ROOT = ("FAILED_PRECONDITION", "etcdserver: root user does not exist")
NO_ROOT_ROLE = ("FAILED_PRECONDITION", "etcdserver: root user does not have root role")
OFF = ("FAILED_PRECONDITION", "etcdserver: authentication is not enabled")
COMPACTED = ("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted")
QUOTA_BYTES = 1_000_000
_NO_HEADERS = "no headers to choose"


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    extra = f'quota-backend-bytes = {QUOTA_BYTES}\nauto-compaction-retention = "1s"'
    with Scene(tmp_path_factory.mktemp("logins"), extra=extra).running() as scene:
        yield scene


def page(scene: Scene, path: str) -> bytes:
    """Fetch an HTTP path without credentials and return the response body."""
    with scene.way(Json).connect(Who()) as connection:
        connection.request("GET", path)
        with connection.getresponse() as response:
            assert response.status == 200, path
            return response.read()


@case(46, 47, 50)
def test_without_authentication_everybody_may_do_everything(scene: Scene, way: Way) -> None:
    al, anybody = caller(way, "al"), partial(way.call, Who())
    as_root(way)("Auth.AuthDisable", pb.AuthDisableRequest())
    for who in (Who(), al, Who("al", "wrong", "x.1")):
        assert way.put(who, b"bar") == OK
    before = auth_revision(anybody)
    anybody("Auth.AuthDisable", pb.AuthDisableRequest())
    assert auth_revision(anybody) == before
    # This is the only error after which etcdctl continues without a token.
    assert way.try_login("al", "wrong") == (OK if isinstance(way, Etcdctl) else OFF)
    anybody("Auth.AuthEnable", pb.AuthEnableRequest())
    assert auth_revision(scene.admin) == before
    # Tokens that were issued before authentication was disabled are no longer valid.
    assert way.put(al, b"bar") == (BAD_TOKEN if al.token else DENIED)


@case(44, 53, 63)
def test_authentication_begins_with_a_root(scene: Scene, way: Way) -> None:
    user, anybody, enable = new_user(way), partial(way.call, Who()), pb.AuthEnableRequest()
    as_root(way)("Auth.AuthDisable", pb.AuthDisableRequest())
    anybody("Auth.UserDelete", pb.AuthUserDeleteRequest(name=ROOT))
    anybody("Auth.RoleDelete", pb.AuthRoleDeleteRequest(role=ROOT))
    # The root role can be granted even if it has not been created.
    anybody("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=user.name, role=ROOT))
    assert way.ask(Who(), "Auth.AuthEnable", enable) == NO_ROOT
    anybody("Auth.UserAdd", pb.AuthUserAddRequest(name=ROOT, password=ROOT))
    # When etcdctl receives this error, it creates and grants the root role automatically.
    if not isinstance(way, Etcdctl):
        assert way.ask(Who(), "Auth.AuthEnable", enable) == NO_ROOT_ROLE
        anybody("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=ROOT, role=ROOT))
    anybody("Auth.AuthEnable", enable)
    assert way.call(caller(way, user.name), "Auth.AuthStatus", pb.AuthStatusRequest()).enabled
    if not isinstance(way, Etcdctl):
        scene.admin("Auth.RoleAdd", pb.AuthRoleAddRequest(name=ROOT))


@case(21)
def test_automatic_compaction_needs_no_user(scene: Scene) -> None:
    old = pb.RangeRequest(key=b"foo", revision=scene.write(b"foo"))
    scene.write(b"foo")

    def answers() -> set[Status]:
        return {way.ask(caller(way, "al"), "KV.Range", old) for way in scene.ways()}

    wait_until(lambda: answers() == {COMPACTED}, "the history is compacted")
    assert "actor crashed" not in scene.node.log()


@case(82, native=_NO_HEADERS, etcdctl=_NO_HEADERS)
@pytest.mark.parametrize(
    ("header", "text", "status"),
    [
        ("authorization", "{}", 200),
        ("authorization", "Bearer {}", 200),
        ("authorization", "x.1", 401),
        ("cookie", "token={}", 400),
    ],
)
def test_headers_that_carry_a_token(way: Grpc | Json, header: str, text: str, status: int) -> None:
    value = text.format(caller(way, "al").token)
    if isinstance(way, Json):
        with way.connect(Who()) as connection:
            connection.request("POST", "/v3/kv/put", '{"key": "Zm9v"}', {header: value})
            with connection.getresponse() as response:
                assert response.status == status
        return
    with way.connect(Who()) as client:
        put = partial(
            client.call,
            "KV.Put",
            pb.PutRequest(key=b"foo"),
            pb.PutResponse,
            metadata=((header, value),),
        )
        if status == 200:
            put()
        else:
            assert refusal(put)[1] == (BAD_TOKEN if status == 401 else NOT_LOGGED_IN)[1]


@case(82)
@pytest.mark.parametrize(
    ("header", "reason"),
    [("Sec-WebSocket-Protocol: Bearer, {}", ""), ("Cookie: token={}", NOT_LOGGED_IN[1])],
)
def test_a_web_socket_has_its_token_as_a_protocol(scene: Scene, header: str, reason: str) -> None:
    head = (
        "GET /v3/watch HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n{header}\r\n\r\n"
    ).format(caller(scene.way(Json), "al").token)
    create = b'{"create_request": {"key": "Zm9v"}}'
    address = ("127.0.0.1", scene.node.client_port)
    with socket.create_connection(address, PATIENCE_SECONDS) as link, link.makefile("rb") as heard:
        link.sendall(head.encode())
        assert b" 101 " in heard.readline()
        assert http.client.parse_headers(heard)["Sec-WebSocket-Protocol"] == (
            None if reason else "Bearer"
        )
        # Send a text frame with an all-zero mask.
        link.sendall(bytes([0x81, 0x80 | len(create), 0, 0, 0, 0]) + create)
        size = heard.read(2)[1]
        answer = json.loads(heard.read(size if size < 126 else int.from_bytes(heard.read(2))))
    assert answer["result"]["created"]
    assert answer["result"].get("cancel_reason", "").partition("desc = ")[2] == reason


@case(83, native="no request for probes", etcdctl="`endpoint health` reads a key, as a user")
def test_probes_need_no_user(scene: Scene, way: Way) -> None:
    if isinstance(way, Grpc):
        assert way.ask(Who(), "Health.Check", health_pb2.HealthCheckRequest()) == OK
        return
    for path in ("/health", "/livez", "/readyz", "/metrics", "/version", "/debug/vars"):
        assert page(scene, path)


def test_logins_are_counted(scene: Scene) -> None:
    scene.way(Grpc).log_in("al")
    counted = re.compile(rb'zetcd_auth_logins_total\{result="success"\} [1-9]')
    wait_until(lambda: bool(counted.search(page(scene, "/metrics"))), "the log-in is counted")


_NO_SESSION = "no session: each call has its token, as in case 9"


@case(88, grpc=_NO_SESSION, json=_NO_SESSION, etcdctl=_NO_SESSION)
def test_a_session_belongs_to_the_user_who_logs_in(way: Native) -> None:
    with way.connect(Who()) as client:
        with pytest.raises(UserEmpty):
            client.put(b"foo", b"")
        # Unlike `authenticate`, this call does not store the password or the token in the client.
        client.call_any(AuthenticateRequest("al", "al"))
        client.put(b"foo", b"")


@case(89)
def test_nobody_fills_the_store_without_the_right_to_write(scene: Scene, way: Way) -> None:
    too_much = pb.PutRequest(key=b"bar", value=b"x" * QUOTA_BYTES)
    assert way.ask(Who(), "KV.Put", too_much) == NOT_LOGGED_IN
    assert way.ask(caller(way, "al"), "KV.Put", too_much) == DENIED
    assert not scene.admin("Maintenance.Alarm", pb.AlarmRequest()).alarms


def token_key(node: Node) -> bytes:
    """Return the key that signs tokens."""
    backend = LmdbBackend(store_to_open(node.config), map_bytes=0, readonly=True)
    with closing(backend), backend.read() as transaction:
        return AuthTables(transaction).state().token_key


@case(91)
def test_no_secret_is_written_down(scene: Scene, way: Way) -> None:
    root, name = as_root(way), new_name()
    root("Auth.UserAdd", pb.AuthUserAddRequest(name=name, password="sesame-1"))
    root(
        "Auth.UserChangePassword", pb.AuthUserChangePasswordRequest(name=name, password="sesame-2")
    )
    assert way.try_login(name, "sesame-3") == BAD_LOGIN
    user = way.log_in(name, "sesame-2")
    assert way.put(user, b"foo") == DENIED
    shown = root("Maintenance.Snapshot", pb.SnapshotRequest()) + scene.node.log().encode()
    shown += page(scene, "/metrics") + page(scene, "/debug/vars")
    # The key is replicated through the Raft log, so it is expected to appear in the data directory.
    key = token_key(scene.node)
    assert not [
        form
        for form in (key, key.hex().encode(), base64.b64encode(key), repr(key).encode())
        if form in shown
    ]
    (scene.node.directory / "shown").write_bytes(shown)

    def files_with(text: str) -> str:
        command = ["grep", "-rlaF", "--", text, str(scene.node.directory)]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    assert "/wal/" in files_with(name)
    assert not files_with("sesame-")
    assert not (user.token and files_with(user.token))


def test_no_process_would_leave_its_memory_in_a_core_file(scene: Scene) -> None:
    for pid in scene.node.actors().values():
        assert resource.prlimit(pid, resource.RLIMIT_CORE)[0] == 0
        kept = Path(f"/proc/{pid}/coredump_filter")
        assert not kept.exists() or int(kept.read_text(), 16) == 0
