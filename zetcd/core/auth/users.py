"""Applies changes to users and roles, performing the same checks as etcd in the same order.

If a check fails, nothing is modified.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol, cast

from msgspec.structs import replace

from zetcd.core.auth.grants import ROOT
from zetcd.core.auth.permissions import AuthRecords
from zetcd.core.auth.ranges import FROM_KEY
from zetcd.errors import (
    InvalidArgument,
    InvalidAuthMgmt,
    PermissionNotGiven,
    PermissionNotGranted,
    RoleAlreadyExist,
    RoleEmpty,
    RoleNotFound,
    RoleNotGranted,
    RootRoleNotExist,
    RootUserNotExist,
    UserAlreadyExist,
    UserEmpty,
    UserNotFound,
)
from zetcd.messages.auth import (
    AuthChange,
    AuthDisableRequest,
    AuthEnableRequest,
    AuthState,
    Permission,
    Role,
    RoleAddRequest,
    RoleDeleteRequest,
    RoleGrantPermissionRequest,
    RoleRevokePermissionRequest,
    User,
    UserAddRequest,
    UserChangePasswordRequest,
    UserDeleteRequest,
    UserGrantRoleRequest,
    UserRevokeRoleRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.limits import Limit

#: Maximum length of a user or role name. The name plus a one-byte prefix must fit in a table key.
NAME_BYTES_MAX: Final = 510


class WritableAuthRecords(AuthRecords, Protocol):
    """Provides write access to users and roles within a transaction."""

    def users_with(self, role: str) -> list[User]:
        """Return the users who have ``role``, in name order."""
        ...

    def save_state(self, state: AuthState) -> None:
        """Store the `AuthState`."""

    def save_user(self, user: User) -> None:
        """Store a user."""

    def save_role(self, role: Role) -> None:
        """Store a role."""

    def delete_user(self, name: str) -> None:
        """Delete a user."""

    def delete_role(self, name: str) -> None:
        """Delete a role."""

    def save_limit(self, limit: Limit) -> None:
        """Store a limit, replacing any existing limit for the same user or prefix."""

    def delete_limit(self, limit: Limit) -> None:
        """Delete the limit that has the same user or prefix as ``limit``."""


def change(records: WritableAuthRecords, request: AuthChange) -> None:
    """Execute ``request`` without checking permissions.

    Raises:
        ZetcdError: the request was rejected, and nothing was changed. The error is the same as in etcd.
    """
    _CHANGES[type(request)](records, request)


def check_name(name: str) -> None:
    """Validate the name of a new user or role.

    Raises:
        InvalidArgument: the name is too long to be stored.
    """
    if len(name.encode()) > NAME_BYTES_MAX:
        raise InvalidArgument(f"a name must be at most {NAME_BYTES_MAX} bytes long")


def bump_auth_revision(records: WritableAuthRecords) -> int:
    """Increment the auth revision and return the new value."""
    state = records.state()
    records.save_state(replace(state, revision=state.revision + 1))
    return state.revision + 1


def _user(records: WritableAuthRecords, name: str) -> User:
    user = records.user(name)
    if user is None:
        raise UserNotFound
    return user


def _role(records: WritableAuthRecords, name: str) -> Role:
    role = records.role(name)
    if role is None:
        raise RoleNotFound
    return role


# --- enabling and disabling ---------------------------------------------------------------------


def _enable(records: WritableAuthRecords, request: Message) -> None:
    state = records.state()
    token_key = cast(AuthEnableRequest, request).token_key
    if state.is_enabled:
        # Set the token key if an import left the store without one. etcd snapshots do not have a token key, and zetcd
        # exports must not include one.
        if token_key and not state.token_key:
            records.save_state(replace(state, token_key=token_key))
        return
    root = records.user(ROOT)
    if root is None:
        raise RootUserNotExist
    if ROOT not in root.roles:
        raise RootRoleNotExist
    records.save_state(replace(state, is_enabled=True, token_key=token_key))


def _disable(records: WritableAuthRecords, _request: Message) -> None:
    state = records.state()
    if state.is_enabled:
        records.save_state(AuthState(is_enabled=False, revision=state.revision + 1))


# --- users --------------------------------------------------------------------------------------


def _add_user(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(UserAddRequest, request)
    if not wanted.name:
        raise UserEmpty
    check_name(wanted.name)
    if records.user(wanted.name) is not None:
        raise UserAlreadyExist
    password_hash = b"" if wanted.no_password else wanted.password_hash
    since = bump_auth_revision(records)
    records.save_user(User(wanted.name, password_hash, no_password=wanted.no_password, since=since))


def _delete_user(records: WritableAuthRecords, request: Message) -> None:
    name = cast(UserDeleteRequest, request).name
    if name == ROOT and records.state().is_enabled:
        raise InvalidAuthMgmt
    _user(records, name)
    records.delete_user(name)
    records.delete_limit(Limit(name))
    bump_auth_revision(records)


def _change_password(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(UserChangePasswordRequest, request)
    user = _user(records, wanted.name)
    # This does not give a certificate-only user a password, but it does invalidate the user's tokens.
    password_hash = b"" if user.no_password else wanted.password_hash
    records.save_user(replace(user, password_hash=password_hash, since=bump_auth_revision(records)))


def _grant_role(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(UserGrantRoleRequest, request)
    user = _user(records, wanted.user)
    if wanted.role != ROOT:
        _role(records, wanted.role)
    if wanted.role not in user.roles:
        records.save_user(replace(user, roles=tuple(sorted((*user.roles, wanted.role)))))
        bump_auth_revision(records)


def _revoke_role(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(UserRevokeRoleRequest, request)
    if wanted.name == ROOT and wanted.role == ROOT and records.state().is_enabled:
        raise InvalidAuthMgmt
    user = _user(records, wanted.name)
    if wanted.role not in user.roles:
        raise RoleNotGranted
    _remove_role(records, user, wanted.role)
    bump_auth_revision(records)


def _remove_role(records: WritableAuthRecords, user: User, role: str) -> None:
    records.save_user(replace(user, roles=tuple([each for each in user.roles if each != role])))


# --- roles --------------------------------------------------------------------------------------


def _add_role(records: WritableAuthRecords, request: Message) -> None:
    name = cast(RoleAddRequest, request).name
    if not name:
        raise RoleEmpty
    check_name(name)
    if records.role(name) is not None:
        raise RoleAlreadyExist
    records.save_role(Role(name))
    bump_auth_revision(records)


def _delete_role(records: WritableAuthRecords, request: Message) -> None:
    name = cast(RoleDeleteRequest, request).role
    if name == ROOT and records.state().is_enabled:
        raise InvalidAuthMgmt
    _role(records, name)
    records.delete_role(name)
    for user in records.users_with(name):
        _remove_role(records, user, name)
    bump_auth_revision(records)


def _grant_permission(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(RoleGrantPermissionRequest, request)
    given = wanted.permission
    if given is None:
        raise PermissionNotGiven
    is_bounded = given.range_end not in (b"", FROM_KEY)
    if not given.key or (is_bounded and given.key >= given.range_end):
        raise InvalidAuthMgmt
    role = _role(records, wanted.name)
    places = [_range_of(each) for each in role.permissions]
    permissions = list(role.permissions)
    if _range_of(given) in places:
        permissions[places.index(_range_of(given))] = given
    else:
        permissions.append(given)
        permissions.sort(key=_key_of)
    records.save_role(replace(role, permissions=tuple(permissions)))
    bump_auth_revision(records)


def _revoke_permission(records: WritableAuthRecords, request: Message) -> None:
    wanted = cast(RoleRevokePermissionRequest, request)
    role = _role(records, wanted.role)
    withdrawn = (wanted.key, wanted.range_end)
    left = tuple([each for each in role.permissions if _range_of(each) != withdrawn])
    if len(left) == len(role.permissions):
        raise PermissionNotGranted
    records.save_role(replace(role, permissions=left))
    bump_auth_revision(records)


def _range_of(permission: Permission) -> tuple[bytes, bytes]:
    return permission.key, permission.range_end


def _key_of(permission: Permission) -> bytes:
    return permission.key


_CHANGES: Final[dict[type[Message], Callable[[WritableAuthRecords, Message], None]]] = {
    AuthEnableRequest: _enable,
    AuthDisableRequest: _disable,
    UserAddRequest: _add_user,
    UserDeleteRequest: _delete_user,
    UserChangePasswordRequest: _change_password,
    UserGrantRoleRequest: _grant_role,
    UserRevokeRoleRequest: _revoke_role,
    RoleAddRequest: _add_role,
    RoleDeleteRequest: _delete_role,
    RoleGrantPermissionRequest: _grant_permission,
    RoleRevokePermissionRequest: _revoke_permission,
}
