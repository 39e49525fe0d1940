"""Defines etcd's Auth requests and responses, and the storage format of users, roles and permissions.

Fields marked *secret* contain passwords, password hashes, tokens or keys. Their values are redacted by
`zetcd.messages.base`.
"""

from __future__ import annotations

from enum import IntEnum

from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.kv import ResponseHeader


class PermissionType(IntEnum):
    """The kind of access that a permission grants. WRITE does not imply READ."""

    READ = 0
    WRITE = 1
    READWRITE = 2


class Permission(Message, frozen=True):
    """Grants read or write access to a key or range, specified in the same way as in a `RangeRequest`."""

    type: PermissionType
    key: bytes
    range_end: bytes = b""


class User(ConfidentialMessage, frozen=True):
    """The stored representation of a user."""

    name: str
    #: Secret: the bcrypt hash of the password. An empty hash does not match any password.
    password_hash: bytes = b""
    #: The names of the user's roles, in sorted order.
    roles: tuple[str, ...] = ()
    #: Whether the user can log in only with a certificate.
    no_password: bool = False
    #: The auth revision at which the user was created or the password was last changed. Credentials issued before this
    #: revision are invalid.
    since: int = 0


class Role(Message, frozen=True):
    """The stored representation of a role."""

    name: str
    #: The role's permissions, sorted by key. Permissions with the same key appear in the order in which they were
    #: granted.
    permissions: tuple[Permission, ...] = ()


class AuthState(ConfidentialMessage, frozen=True):
    """The cluster-wide authentication state, stored alongside the users and roles."""

    is_enabled: bool = False
    #: The auth revision, which is incremented by every successful auth change. Auth changes do not affect the store's
    #: revision.
    revision: int = 1
    #: Secret: the token signing key. It is empty while authentication is disabled.
    token_key: bytes = b""


class Caller(Message, frozen=True):
    """The user making a request, as identified by the gateway that received the request."""

    #: The user's name, or empty if the client has not logged in.
    user: str = ""
    #: The auth revision at which the token was issued or the certificate was verified.
    auth_revision: int = 0


class AuthEnableRequest(ConfidentialMessage, frozen=True, tag=36):
    """Enables authentication. The ``root`` user must exist and have the ``root`` role."""

    #: Secret: the token signing key. The gateway fills in this field and ignores any value sent by the client.
    token_key: bytes = b""


class AuthEnableResponse(Message, frozen=True, tag=100):
    """The response to `AuthEnableRequest`."""

    header: ResponseHeader


class AuthDisableRequest(Message, frozen=True, tag=37):
    """Disables authentication and invalidates all tokens."""


class AuthDisableResponse(Message, frozen=True, tag=101):
    """The response to `AuthDisableRequest`."""

    header: ResponseHeader


class AuthStatusRequest(Message, frozen=True, tag=38):
    """Checks whether authentication is enabled. This request does not go through the Raft log."""


class AuthStatusResponse(Message, frozen=True, tag=102):
    """The response to `AuthStatusRequest`."""

    header: ResponseHeader
    is_enabled: bool = False
    auth_revision: int = 0


class AuthenticateRequest(ConfidentialMessage, frozen=True, tag=39):
    """Authenticates a user. This request does not go through the Raft log."""

    name: str
    #: Secret: the user's password.
    password: str = ""


class AuthenticateResponse(ConfidentialMessage, frozen=True, tag=103):
    """The response to `AuthenticateRequest`."""

    header: ResponseHeader
    #: Secret: the token to send with all subsequent requests.
    token: str = ""


class UserAddRequest(ConfidentialMessage, frozen=True, tag=48):
    """Creates a user."""

    name: str
    #: Secret: the password. It is replaced by its hash before the request is proposed.
    password: str = ""
    no_password: bool = False
    #: Secret: the password hash. The gateway fills in this field and ignores any value sent by the client.
    password_hash: bytes = b""


class UserAddResponse(Message, frozen=True, tag=112):
    """The response to `UserAddRequest`."""

    header: ResponseHeader


class UserGetRequest(Message, frozen=True, tag=49):
    """Gets a user's roles. This request does not go through the Raft log."""

    name: str


class UserGetResponse(Message, frozen=True, tag=113):
    """The response to `UserGetRequest`."""

    header: ResponseHeader
    #: The names of the user's roles, in sorted order.
    roles: tuple[str, ...] = ()


class UserListRequest(Message, frozen=True, tag=50):
    """Lists the names of all users. This request does not go through the Raft log."""


class UserListResponse(Message, frozen=True, tag=114):
    """The response to `UserListRequest`."""

    header: ResponseHeader
    #: The names of all users, in sorted order.
    users: tuple[str, ...] = ()


class UserDeleteRequest(Message, frozen=True, tag=51):
    """Deletes a user."""

    name: str


class UserDeleteResponse(Message, frozen=True, tag=115):
    """The response to `UserDeleteRequest`."""

    header: ResponseHeader


class UserChangePasswordRequest(ConfidentialMessage, frozen=True, tag=52):
    """Changes a user's password and invalidates all tokens previously issued to that user."""

    name: str
    #: Secret: the new password. It is replaced by its hash before the request is proposed.
    password: str = ""
    #: Secret: the hash of the new password. It is used only if ``password`` is empty.
    password_hash: bytes = b""


class UserChangePasswordResponse(Message, frozen=True, tag=116):
    """The response to `UserChangePasswordRequest`."""

    header: ResponseHeader


class UserGrantRoleRequest(Message, frozen=True, tag=53):
    """Grants a role to a user."""

    user: str
    role: str


class UserGrantRoleResponse(Message, frozen=True, tag=117):
    """The response to `UserGrantRoleRequest`."""

    header: ResponseHeader


class UserRevokeRoleRequest(Message, frozen=True, tag=54):
    """Revokes a role from a user."""

    name: str
    role: str


class UserRevokeRoleResponse(Message, frozen=True, tag=118):
    """The response to `UserRevokeRoleRequest`."""

    header: ResponseHeader


class RoleAddRequest(Message, frozen=True, tag=25):
    """Creates a role."""

    name: str


class RoleAddResponse(Message, frozen=True, tag=89):
    """The response to `RoleAddRequest`."""

    header: ResponseHeader


class RoleGetRequest(Message, frozen=True, tag=26):
    """Gets a role's permissions. This request does not go through the Raft log."""

    role: str


class RoleGetResponse(Message, frozen=True, tag=90):
    """The response to `RoleGetRequest`."""

    header: ResponseHeader
    permissions: tuple[Permission, ...] = ()


class RoleListRequest(Message, frozen=True, tag=27):
    """Lists the names of all roles. This request does not go through the Raft log."""


class RoleListResponse(Message, frozen=True, tag=91):
    """The response to `RoleListRequest`."""

    header: ResponseHeader
    #: The names of all roles, in sorted order.
    roles: tuple[str, ...] = ()


class RoleDeleteRequest(Message, frozen=True, tag=28):
    """Deletes a role and revokes it from all users."""

    role: str


class RoleDeleteResponse(Message, frozen=True, tag=92):
    """The response to `RoleDeleteRequest`."""

    header: ResponseHeader


class RoleGrantPermissionRequest(Message, frozen=True, tag=29):
    """Grants a permission to a role, replacing any existing permission for the same range."""

    name: str
    #: The permission to grant. As in etcd, the request is rejected if this field is missing.
    permission: Permission | None = None


class RoleGrantPermissionResponse(Message, frozen=True, tag=93):
    """The response to `RoleGrantPermissionRequest`."""

    header: ResponseHeader


class RoleRevokePermissionRequest(Message, frozen=True, tag=55):
    """Revokes a permission from a role. The key range must match the permission's range exactly."""

    role: str
    key: bytes
    range_end: bytes = b""


class RoleRevokePermissionResponse(Message, frozen=True, tag=119):
    """The response to `RoleRevokePermissionRequest`."""

    header: ResponseHeader


#: Auth requests that are replicated through the Raft log.
AuthChange = (
    AuthEnableRequest
    | AuthDisableRequest
    | UserAddRequest
    | UserDeleteRequest
    | UserChangePasswordRequest
    | UserGrantRoleRequest
    | UserRevokeRoleRequest
    | RoleAddRequest
    | RoleDeleteRequest
    | RoleGrantPermissionRequest
    | RoleRevokePermissionRequest
)

#: Auth requests that a member serves from its local store.
AuthQuery = (
    AuthStatusRequest
    | AuthenticateRequest
    | UserGetRequest
    | UserListRequest
    | RoleGetRequest
    | RoleListRequest
)

#: The response types, listed in the same order as the requests in `AuthChange` and `AuthQuery`.
AuthResponse = (
    AuthEnableResponse
    | AuthDisableResponse
    | UserAddResponse
    | UserDeleteResponse
    | UserChangePasswordResponse
    | UserGrantRoleResponse
    | UserRevokeRoleResponse
    | RoleAddResponse
    | RoleDeleteResponse
    | RoleGrantPermissionResponse
    | RoleRevokePermissionResponse
    | AuthStatusResponse
    | AuthenticateResponse
    | UserGetResponse
    | UserListResponse
    | RoleGetResponse
    | RoleListResponse
)
