"""Checks that a real etcd 3.7 behaves the way zetcd's user and role tests expect."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial
from pathlib import Path

import pytest
from google.protobuf.message import Message

from tests.differential.servers import started_etcd
from tests.integration.etcd_api.auth_cases import (
    READ,
    READWRITE,
    ROOT,
    TABLES,
    grant,
)
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Admin,
    Scene,
    as_root,
    caller,
    renew_keys,
    revoke,
    set_up,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Json,
    Ports,
    Refused,
    Way,
    Who,
)
from tests.integration.etcd_api.go_programs import program
from tests.integration.etcd_api.stubs import METHODS
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = MARKS

#: Each of these calls is made twice and then followed by the status queries.
_LIFE = (
    ("RoleAdd", pb.AuthRoleAddRequest(name="team")),
    ("RoleGrantPermission", grant("team", READ, b"m", b"\0")),
    ("RoleGrantPermission", grant("team", READ, b"b", b"d")),
    ("RoleGrantPermission", grant("team", READWRITE, b"b", b"d")),
    ("RoleGrantPermission", grant("team", READ, b"a")),
    ("UserAdd", pb.AuthUserAddRequest(name="ann", password="1")),
    ("UserGrantRole", pb.AuthUserGrantRoleRequest(user="ann", role="team")),
    ("UserGrantRole", pb.AuthUserGrantRoleRequest(user="ann", role="ra")),
    ("UserChangePassword", pb.AuthUserChangePasswordRequest(name="ann", password="2")),
    ("Authenticate", pb.AuthenticateRequest(name="ann", password="2")),
    ("RoleRevokePermission", revoke("team", b"a")),
    ("UserRevokeRole", pb.AuthUserRevokeRoleRequest(name="ann", role="ra")),
    ("RoleDelete", pb.AuthRoleDeleteRequest(role="team")),
    ("UserDelete", pb.AuthUserDeleteRequest(name="ann")),
    ("AuthEnable", pb.AuthEnableRequest()),
    ("AuthDisable", pb.AuthDisableRequest()),
)
_QUESTIONS = (
    ("AuthStatus", pb.AuthStatusRequest()),
    ("UserList", pb.AuthUserListRequest()),
    ("RoleList", pb.AuthRoleListRequest()),
    ("UserGet", pb.AuthUserGetRequest(name="ann")),
    ("RoleGet", pb.AuthRoleGetRequest(role="team")),
    ("RoleGet", pb.AuthRoleGetRequest(role=ROOT)),
)


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[Way]:
    program("etcd")
    with started_etcd(tmp_path / "etcd") as target:
        way = Grpc(Ports(int(target.rpartition(":")[2])), tmp_path)
        set_up(partial(way.call, Who()))
        yield way


def test_etcd_judges_as_the_tables_say(etcd: Way) -> None:
    root, known = as_root(etcd), cache(partial(caller, etcd))
    for calls in TABLES.values():
        renew_keys(root)
        for call in calls:
            status = etcd.ask(known(call.user), call.method, call.request)
            assert status == (call.in_etcd or call.expected), call


def comparable(root: Admin, name: str, request: Message) -> object:
    """Make an auth call and return its response without the cluster-specific fields."""
    try:
        answer = root(f"Auth.{name}", request)
    except Refused as refusal:
        return refusal.status
    answer.header.CopyFrom(pb.ResponseHeader(revision=answer.header.revision))
    return (answer.header, bool(answer.token)) if name == "Authenticate" else answer


@pytest.mark.parametrize("kind", [Grpc, Json])
def test_every_auth_call_has_the_answer_of_etcd(etcd: Way, tmp_path: Path, kind: type[Way]) -> None:
    calls = [call for step in _LIFE for call in (step, step, *_QUESTIONS)]
    assert {f"Auth.{name}" for name, _ in calls} == {each for each in METHODS if "Auth." in each}
    with Scene(tmp_path).running() as scene:
        ours, theirs = as_root(scene.way(kind)), as_root(kind(etcd.ports, tmp_path))
        for call in calls:
            assert comparable(ours, *call) == comparable(theirs, *call), call
