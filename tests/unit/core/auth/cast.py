"""Users, roles and keys shared by the permission tests."""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from zetcd.common.scalars import LeaseID
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.auth import Permissions
from zetcd.messages.auth import AuthState, Caller, Permission, PermissionType, Role, User

READ, WRITE, BOTH = PermissionType.READ, PermissionType.WRITE, PermissionType.READWRITE
REVISION = 20

ROLES = (
    Role("ra", (Permission(BOTH, b"foo"),)),
    Role("rj", (Permission(BOTH, b"a", b"c"), Permission(BOTH, b"c", b"e"))),
    Role("ro", (Permission(BOTH, b"z", b"\0"),)),
    Role("rr", (Permission(READ, b"/r/", b"/r0"),)),
    Role("rw", (Permission(WRITE, b"/w/", b"/w0"),)),
)
USERS = (
    User("root", roles=("root",)),
    User("adm", roles=("root",)),
    User("al", roles=("ra",), since=7),
    User("bo", roles=("rr", "rw")),
    User("ca", roles=("rj",)),
    User("da", roles=("ro",)),
    User("ev"),
    User("cn", roles=("ra",), no_password=True),
)
#: Maps each lease id to its attached keys.
LEASES = {1: (b"bar",), 2: (b"foo",), 3: ()}


def keys_of_lease(lease: LeaseID) -> tuple[bytes, ...]:
    return LEASES.get(lease, ())


def by(user: str, revision: int = REVISION) -> Caller:
    return Caller(user, revision if user else 0)


def records(*, is_enabled: bool = True) -> WritableAuthTables:
    """Return auth tables that contain all test users and roles."""
    tables = WritableAuthTables(MemoryBackend().write())
    tables.save_state(AuthState(is_enabled, REVISION))
    for role in ROLES:
        tables.save_role(role)
    for user in USERS:
        tables.save_user(user)
    return tables


def permissions() -> Permissions:
    return Permissions(records())
