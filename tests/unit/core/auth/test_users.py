"""Tests for changing users and roles.

They verify that zetcd runs the same checks as etcd, in the same order, and which changes increment the auth revision.
"""

from __future__ import annotations

import pytest

from tests.unit.core.auth.cast import BOTH, READ, REVISION, WRITE, records
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.auth import change, check_name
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
    ZetcdError,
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

#: Changes that are rejected while authentication is enabled, with the expected errors.
REFUSED: list[tuple[AuthChange, type[ZetcdError]]] = [
    (UserAddRequest(""), UserEmpty),
    (UserAddRequest("al"), UserAlreadyExist),
    (UserAddRequest("é" * 256), InvalidArgument),
    (UserDeleteRequest("root"), InvalidAuthMgmt),
    (UserDeleteRequest("nope"), UserNotFound),
    (UserChangePasswordRequest("nope"), UserNotFound),
    (UserGrantRoleRequest("nope", "nope"), UserNotFound),
    (UserGrantRoleRequest("al", "nope"), RoleNotFound),
    (UserRevokeRoleRequest("root", "root"), InvalidAuthMgmt),
    (UserRevokeRoleRequest("nope", "ra"), UserNotFound),
    (UserRevokeRoleRequest("al", "rr"), RoleNotGranted),
    (RoleAddRequest(""), RoleEmpty),
    (RoleAddRequest("ra"), RoleAlreadyExist),
    (RoleAddRequest("r" * 511), InvalidArgument),
    (RoleDeleteRequest("root"), InvalidAuthMgmt),
    (RoleDeleteRequest("nope"), RoleNotFound),
    (RoleGrantPermissionRequest("nope"), PermissionNotGiven),
    (RoleGrantPermissionRequest("nope", Permission(READ, b"")), InvalidAuthMgmt),
    (RoleGrantPermissionRequest("ra", Permission(READ, b"b", b"a")), InvalidAuthMgmt),
    (RoleGrantPermissionRequest("ra", Permission(READ, b"a", b"a")), InvalidAuthMgmt),
    (RoleGrantPermissionRequest("nope", Permission(READ, b"a")), RoleNotFound),
    (RoleRevokePermissionRequest("nope", b"a"), RoleNotFound),
    (RoleRevokePermissionRequest("rj", b"a", b"b"), PermissionNotGranted),
    (RoleRevokePermissionRequest("rj", b"a"), PermissionNotGranted),
]


def content(tables: WritableAuthTables) -> tuple[AuthState, list[User], list[Role]]:
    return tables.state(), list(tables.users()), list(tables.roles())


@pytest.mark.parametrize(("request_", "error"), REFUSED)
def test_what_is_refused_changes_nothing(request_: AuthChange, error: type[ZetcdError]) -> None:
    tables = records()
    before = content(tables)
    with pytest.raises(ZetcdError) as raised:
        change(tables, request_)
    assert type(raised.value) is error
    assert content(tables) == before


def test_who_is_root_may_go_while_authentication_is_off() -> None:
    tables = records(is_enabled=False)
    tables.save_role(Role("root"))
    change(tables, UserRevokeRoleRequest("root", "root"))
    change(tables, UserDeleteRequest("root"))
    change(tables, RoleDeleteRequest("root"))
    assert tables.user("root") is None
    assert tables.user("adm") == User("adm")
    assert tables.state().revision == REVISION + 3


def test_turning_it_on_needs_root_and_is_no_step() -> None:
    tables = records(is_enabled=False)
    tables.delete_user("root")
    with pytest.raises(RootUserNotExist):
        change(tables, AuthEnableRequest(b"key"))
    change(tables, UserAddRequest("root"))
    with pytest.raises(RootRoleNotExist):
        change(tables, AuthEnableRequest(b"key"))
    change(tables, UserGrantRoleRequest("root", "root"))
    change(tables, AuthEnableRequest(b"key"))
    assert tables.state() == AuthState(is_enabled=True, revision=REVISION + 2, token_key=b"key")
    # Enabling authentication again keeps the token key, so existing tokens remain valid.
    change(tables, AuthEnableRequest(b"other"))
    assert tables.state().token_key == b"key"


def test_a_store_that_came_without_a_key_takes_one() -> None:
    tables = records()
    tables.save_state(AuthState(is_enabled=True, revision=REVISION))
    change(tables, AuthEnableRequest())
    assert not tables.state().token_key
    change(tables, AuthEnableRequest(b"key"))
    assert tables.state() == AuthState(is_enabled=True, revision=REVISION, token_key=b"key")


def test_turning_it_off_ends_all_tokens() -> None:
    tables = records()
    change(tables, AuthDisableRequest())
    assert tables.state() == AuthState(is_enabled=False, revision=REVISION + 1)
    change(tables, AuthDisableRequest())
    assert tables.state().revision == REVISION + 1


def test_a_password_is_stored_as_its_hash_or_not_at_all() -> None:
    tables = records()
    change(tables, UserAddRequest("x", password_hash=b"hash"))
    change(tables, UserAddRequest("y", no_password=True, password_hash=b"hash"))
    assert tables.user("x") == User("x", b"hash", since=REVISION + 1)
    assert tables.user("y") == User("y", no_password=True, since=REVISION + 2)


def test_a_new_password_makes_earlier_credentials_void() -> None:
    tables = records()
    change(tables, UserChangePasswordRequest("al", password_hash=b"new"))
    assert tables.user("al") == User("al", b"new", ("ra",), since=REVISION + 1)
    change(tables, UserChangePasswordRequest("cn", password_hash=b"new"))
    assert tables.user("cn") == User("cn", b"", ("ra",), no_password=True, since=REVISION + 2)


def test_who_is_made_again_inherits_nothing() -> None:
    tables = records()
    change(tables, UserDeleteRequest("al"))
    change(tables, UserAddRequest("al"))
    assert tables.user("al") == User("al", since=REVISION + 2)


def test_a_role_granted_again_is_no_step() -> None:
    tables = records()
    change(tables, UserGrantRoleRequest("al", "ra"))
    assert tables.state().revision == REVISION
    # The root role can be granted without being created first. A user's roles are kept sorted.
    change(tables, UserGrantRoleRequest("al", "root"))
    change(tables, UserGrantRoleRequest("al", "rj"))
    assert tables.state().revision == REVISION + 2
    user = tables.user("al")
    assert user is not None
    assert user.roles == ("ra", "rj", "root")


def test_a_deleted_role_is_taken_from_everybody() -> None:
    tables = records()
    change(tables, RoleDeleteRequest("ra"))
    assert [user.name for user in tables.users() if "ra" in user.roles] == []
    assert tables.state().revision == REVISION + 1


def test_the_same_range_again_replaces_the_type() -> None:
    tables = records()
    change(tables, RoleAddRequest("r"))
    for permission in (
        Permission(BOTH, b"k", b"m"),
        Permission(READ, b"k"),
        Permission(WRITE, b"a", b"\0"),
        Permission(READ, b"k", b"m"),
    ):
        change(tables, RoleGrantPermissionRequest("r", permission))
    wanted = Permission(WRITE, b"a", b"\0"), Permission(READ, b"k", b"m"), Permission(READ, b"k")
    assert tables.role("r") == Role("r", wanted)
    assert tables.state().revision == REVISION + 5
    change(tables, RoleRevokePermissionRequest("r", b"k"))
    assert tables.role("r") == Role("r", wanted[:2])


def test_everything_can_be_granted() -> None:
    tables = records()
    change(tables, RoleGrantPermissionRequest("ra", Permission(READ, b"\0", b"\0")))
    assert tables.role("ra") == Role(
        "ra", (Permission(READ, b"\0", b"\0"), Permission(BOTH, b"foo"))
    )


def test_the_longest_name_fits_into_a_table() -> None:
    check_name("r" * 510)
    tables = records()
    change(tables, RoleAddRequest("r" * 510))
    assert tables.role("r" * 510) is not None
