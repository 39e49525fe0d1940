"""Tests for converting users, roles and permissions to and from etcd's messages."""

from __future__ import annotations

from typing import get_args

import pytest
from google.protobuf.message import Message as ProtoMessage

from zetcd.errors import InvalidArgument
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.readers import READERS
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.messages import auth
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader

AUTH_REQUESTS = {
    path.rpartition("/")[2]: read for path, read in READERS.items() if ".Auth/" in path
}
HEADER = ResponseHeader(7, 3)
PERMISSION = auth_pb2.Permission(permType=auth_pb2.Permission.WRITE, key=b"a", range_end=b"c")


def test_every_method_of_the_service_is_read() -> None:
    prefix = "/etcdserverpb.Auth/"
    served = [path.removeprefix(prefix) for path in etcd_methods() if path.startswith(prefix)]
    assert sorted(served) == sorted(AUTH_REQUESTS)
    kinds = {type(read(b"")) for read in AUTH_REQUESTS.values()}
    assert kinds == {*get_args(auth.AuthChange), *get_args(auth.AuthQuery)}


REQUESTS: list[tuple[str, ProtoMessage, Message]] = [
    (
        "Authenticate",
        pb.AuthenticateRequest(name="al", password="x"),
        auth.AuthenticateRequest("al", "x"),
    ),
    (
        "UserAdd",
        pb.AuthUserAddRequest(name="al", password="x", hashedPassword="Zm9v"),
        auth.UserAddRequest("al", "x"),
    ),
    (
        "UserAdd",
        pb.AuthUserAddRequest(
            name="cn", password="x", options=auth_pb2.UserAddOptions(no_password=True)
        ),
        auth.UserAddRequest("cn", no_password=True),
    ),
    ("UserGet", pb.AuthUserGetRequest(name="al"), auth.UserGetRequest("al")),
    ("UserDelete", pb.AuthUserDeleteRequest(name="al"), auth.UserDeleteRequest("al")),
    (
        "UserChangePassword",
        pb.AuthUserChangePasswordRequest(name="al", password="x", hashedPassword="Zm9v"),
        auth.UserChangePasswordRequest("al", "x"),
    ),
    (
        "UserChangePassword",
        pb.AuthUserChangePasswordRequest(name="al", hashedPassword="Zm9v"),
        auth.UserChangePasswordRequest("al", password_hash=b"foo"),
    ),
    (
        "UserGrantRole",
        pb.AuthUserGrantRoleRequest(user="al", role="r"),
        auth.UserGrantRoleRequest("al", "r"),
    ),
    (
        "UserRevokeRole",
        pb.AuthUserRevokeRoleRequest(name="al", role="r"),
        auth.UserRevokeRoleRequest("al", "r"),
    ),
    ("RoleAdd", pb.AuthRoleAddRequest(name="r"), auth.RoleAddRequest("r")),
    ("RoleGet", pb.AuthRoleGetRequest(role="r"), auth.RoleGetRequest("r")),
    ("RoleDelete", pb.AuthRoleDeleteRequest(role="r"), auth.RoleDeleteRequest("r")),
    (
        "RoleGrantPermission",
        pb.AuthRoleGrantPermissionRequest(name="r"),
        auth.RoleGrantPermissionRequest("r"),
    ),
    (
        "RoleGrantPermission",
        pb.AuthRoleGrantPermissionRequest(name="r", perm=PERMISSION),
        auth.RoleGrantPermissionRequest(
            "r", auth.Permission(auth.PermissionType.WRITE, b"a", b"c")
        ),
    ),
    (
        "RoleGrantPermission",
        pb.AuthRoleGrantPermissionRequest(name="r", perm=auth_pb2.Permission()),
        auth.RoleGrantPermissionRequest("r", auth.Permission(auth.PermissionType.READ, b"")),
    ),
    (
        "RoleRevokePermission",
        pb.AuthRoleRevokePermissionRequest(role="r", key=b"a", range_end=b"c"),
        auth.RoleRevokePermissionRequest("r", b"a", b"c"),
    ),
]


@pytest.mark.parametrize(("method", "message", "request_"), REQUESTS)
def test_a_request_keeps_its_fields(method: str, message: ProtoMessage, request_: Message) -> None:
    assert AUTH_REQUESTS[method](message.SerializeToString()) == request_


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (
            "UserChangePassword",
            pb.AuthUserChangePasswordRequest(name="al", hashedPassword="no base64"),
        ),
        # Field 1 is set to 3, which is not a valid etcd permission type.
        (
            "RoleGrantPermission",
            pb.AuthRoleGrantPermissionRequest(
                name="r", perm=auth_pb2.Permission.FromString(b"\x08\x03")
            ),
        ),
    ],
)
def test_what_ours_cannot_express_is_refused(method: str, message: ProtoMessage) -> None:
    with pytest.raises(InvalidArgument):
        AUTH_REQUESTS[method](message.SerializeToString())


RESPONSES: list[tuple[auth.AuthResponse, ProtoMessage]] = [
    (auth.AuthEnableResponse(HEADER), pb.AuthEnableResponse()),
    (
        auth.AuthStatusResponse(HEADER, True, 7),
        pb.AuthStatusResponse(enabled=True, authRevision=7),
    ),
    (auth.AuthenticateResponse(HEADER, "t"), pb.AuthenticateResponse(token="t")),
    (auth.UserGetResponse(HEADER, ("a", "b")), pb.AuthUserGetResponse(roles=["a", "b"])),
    (auth.UserListResponse(HEADER, ("a", "b")), pb.AuthUserListResponse(users=["a", "b"])),
    (auth.RoleListResponse(HEADER, ("a", "b")), pb.AuthRoleListResponse(roles=["a", "b"])),
    (
        auth.RoleGetResponse(HEADER, (auth.Permission(auth.PermissionType.WRITE, b"a", b"c"),)),
        pb.AuthRoleGetResponse(perm=[PERMISSION]),
    ),
]


@pytest.mark.parametrize(("response", "message"), RESPONSES)
def test_a_response_keeps_its_fields(response: auth.AuthResponse, message: ProtoMessage) -> None:
    responses = ResponseEncoder(1, 2)
    assert responses.encode(response) == responses.header(HEADER) + message.SerializeToString()


def test_every_response_is_written() -> None:
    responses = ResponseEncoder(1, 2)
    for kind in get_args(auth.AuthResponse):
        assert responses.encode(kind(HEADER)) == responses.header(HEADER)
