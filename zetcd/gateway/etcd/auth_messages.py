"""Translates users, roles and permissions to and from etcd's messages. Pure."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Callable, Mapping
from typing import Final, TypeVar, cast

from google.protobuf.message import Message as ProtoMessage

from zetcd.errors import InvalidArgument
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    AuthenticateRequest,
    AuthenticateResponse,
    AuthResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleDeleteRequest,
    RoleGetRequest,
    RoleGetResponse,
    RoleGrantPermissionRequest,
    RoleListRequest,
    RoleListResponse,
    RoleRevokePermissionRequest,
    UserAddRequest,
    UserChangePasswordRequest,
    UserDeleteRequest,
    UserGetRequest,
    UserGetResponse,
    UserGrantRoleRequest,
    UserListRequest,
    UserListResponse,
    UserRevokeRoleRequest,
)
from zetcd.messages.base import Message

P = TypeVar("P", bound=ProtoMessage)
#: Bytes of a call → request; raises `DecodeError` or `InvalidArgument`.
Read = Callable[[bytes], Message]

_TYPES: Final = {int(each): each for each in PermissionType}


def _reader(kind: type[P], translate: Callable[[P], Message]) -> Read:
    parse = kind.FromString
    return lambda data: translate(parse(data))


def _user_add(message: pb.AuthUserAddRequest) -> UserAddRequest:
    """Return ours; a hash that the client sends does not count, nor a password that nobody may use."""
    if message.options.no_password:
        return UserAddRequest(message.name, no_password=True)
    return UserAddRequest(message.name, message.password)


def _change_password(message: pb.AuthUserChangePasswordRequest) -> UserChangePasswordRequest:
    """Return ours; without a password, the hash counts."""
    if message.password:
        return UserChangePasswordRequest(message.name, message.password)
    try:
        password_hash = b64decode(message.hashedPassword, validate=True)
    except ValueError:
        raise InvalidArgument("hashedPassword is not base64") from None
    return UserChangePasswordRequest(message.name, password_hash=password_hash)


def _grant_permission(message: pb.AuthRoleGrantPermissionRequest) -> RoleGrantPermissionRequest:
    if not message.HasField("perm"):
        return RoleGrantPermissionRequest(message.name)
    asked = message.perm
    kind = _TYPES.get(asked.permType)
    if kind is None:
        raise InvalidArgument(
            field="permType", value=asked.permType, limit=f"one of {sorted(_TYPES)}"
        )
    return RoleGrantPermissionRequest(message.name, Permission(kind, asked.key, asked.range_end))


#: How the request of each method of the service ``Auth`` is read.
AUTH_REQUESTS: Final[Mapping[str, Read]] = {
    "AuthEnable": _reader(pb.AuthEnableRequest, lambda _: AuthEnableRequest()),
    "AuthDisable": _reader(pb.AuthDisableRequest, lambda _: AuthDisableRequest()),
    "AuthStatus": _reader(pb.AuthStatusRequest, lambda _: AuthStatusRequest()),
    "Authenticate": _reader(
        pb.AuthenticateRequest, lambda asked: AuthenticateRequest(asked.name, asked.password)
    ),
    "UserAdd": _reader(pb.AuthUserAddRequest, _user_add),
    "UserGet": _reader(pb.AuthUserGetRequest, lambda asked: UserGetRequest(asked.name)),
    "UserList": _reader(pb.AuthUserListRequest, lambda _: UserListRequest()),
    "UserDelete": _reader(pb.AuthUserDeleteRequest, lambda asked: UserDeleteRequest(asked.name)),
    "UserChangePassword": _reader(pb.AuthUserChangePasswordRequest, _change_password),
    "UserGrantRole": _reader(
        pb.AuthUserGrantRoleRequest, lambda asked: UserGrantRoleRequest(asked.user, asked.role)
    ),
    "UserRevokeRole": _reader(
        pb.AuthUserRevokeRoleRequest, lambda asked: UserRevokeRoleRequest(asked.name, asked.role)
    ),
    "RoleAdd": _reader(pb.AuthRoleAddRequest, lambda asked: RoleAddRequest(asked.name)),
    "RoleGet": _reader(pb.AuthRoleGetRequest, lambda asked: RoleGetRequest(asked.role)),
    "RoleList": _reader(pb.AuthRoleListRequest, lambda _: RoleListRequest()),
    "RoleDelete": _reader(pb.AuthRoleDeleteRequest, lambda asked: RoleDeleteRequest(asked.role)),
    "RoleGrantPermission": _reader(pb.AuthRoleGrantPermissionRequest, _grant_permission),
    "RoleRevokePermission": _reader(
        pb.AuthRoleRevokePermissionRequest,
        lambda asked: RoleRevokePermissionRequest(asked.role, asked.key, asked.range_end),
    ),
}


def _permission(permission: Permission) -> auth_pb2.Permission:
    return auth_pb2.Permission(
        permType=cast(auth_pb2.Permission.Type, int(permission.type)),
        key=permission.key,
        range_end=permission.range_end,
    )


def without_header(response: AuthResponse) -> bytes:
    """Return the fields of a response but for its header; most have no others."""
    message: ProtoMessage
    if isinstance(response, AuthStatusResponse):
        message = pb.AuthStatusResponse(
            enabled=response.is_enabled, authRevision=response.auth_revision
        )
    elif isinstance(response, AuthenticateResponse):
        message = pb.AuthenticateResponse(token=response.token)
    elif isinstance(response, UserGetResponse):
        message = pb.AuthUserGetResponse(roles=response.roles)
    elif isinstance(response, UserListResponse):
        message = pb.AuthUserListResponse(users=response.users)
    elif isinstance(response, RoleGetResponse):
        message = pb.AuthRoleGetResponse(perm=[_permission(each) for each in response.permissions])
    elif isinstance(response, RoleListResponse):
        message = pb.AuthRoleListResponse(roles=response.roles)
    else:
        return b""
    return message.SerializeToString()
