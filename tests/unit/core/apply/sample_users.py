"""The users, roles, leases and keys with which the permission tests start."""

from __future__ import annotations

from tests.unit.core.auth.cast import ROLES, USERS
from zetcd.messages.auth import (
    AuthEnableRequest,
    RoleAddRequest,
    RoleGrantPermissionRequest,
    UserAddRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import Proposal

#: An auth revision that is later than any change that these tests make.
NOW = 1_000


def set_up() -> list[Proposal]:
    """Return requests that create the test users and roles, three leases and some keys, and then enable auth."""
    requests: list[Proposal] = [
        LeaseGrantRequest(60, 1),
        LeaseGrantRequest(60, 2),
        LeaseGrantRequest(60, 3),
        PutRequest(b"bar", lease=1),
        PutRequest(b"foo", lease=2),
        PutRequest(b"/w/1"),
    ]
    for role in ROLES:
        requests.append(RoleAddRequest(role.name))
        requests += [RoleGrantPermissionRequest(role.name, each) for each in role.permissions]
    for user in USERS:
        requests.append(UserAddRequest(user.name, password_hash=b"hash"))
        requests += [UserGrantRoleRequest(user.name, role) for role in user.roles]
    return [*requests, AuthEnableRequest(b"key")]
