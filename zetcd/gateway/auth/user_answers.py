"""Serves queries about users, roles, permissions and limits from a single transaction."""

from __future__ import annotations

from collections import Counter
from typing import Final

from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.auth import ROOT, AuthRecords, holder_of
from zetcd.core.mvcc.backend import ReadTransaction
from zetcd.errors import RoleNotFound, UserNotFound
from zetcd.messages.auth import (
    AuthStatusRequest,
    AuthStatusResponse,
    Permission,
    PermissionType,
    RoleGetRequest,
    RoleGetResponse,
    RoleListRequest,
    UserGetRequest,
    UserGetResponse,
    UserListRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.limits import LimitUse, StoredUsage

AuthQuery = AuthStatusRequest | UserGetRequest | UserListRequest | RoleGetRequest | RoleListRequest

#: etcd reports full access for the ``root`` role, regardless of the permissions granted to it.
_FULL_ACCESS: Final = Permission(PermissionType.READWRITE, b"", b"\0")


def build_response(
    records: AuthRecords,
    query: AuthStatusRequest | UserGetRequest | RoleGetRequest,
    header: ResponseHeader,
) -> Message:
    """Build the response to a query about a user, a role or the auth status.

    Raises:
        UserNotFound, RoleNotFound: the user or role does not exist.
    """
    if isinstance(query, AuthStatusRequest):
        state = records.state()
        return AuthStatusResponse(header, state.is_enabled, state.revision)
    if isinstance(query, UserGetRequest):
        user = records.user(query.name)
        if user is None:
            raise UserNotFound
        return UserGetResponse(header, user.roles)
    role = records.role(query.role)
    if role is None:
        raise RoleNotFound
    permissions = (_FULL_ACCESS,) if role.name == ROOT else role.permissions
    return RoleGetResponse(header, permissions)


def limits_in_use(transaction: ReadTransaction, owned: Counter[str]) -> tuple[LimitUse, ...]:
    """Return all limits along with their current usage. ``owned`` contains the lease count for each user."""
    tables = AuthTables(transaction)
    stored, nothing = tables.usages(), StoredUsage()
    limits = list(tables.limits())
    found = []
    for limit in limits:
        use = stored.get(holder_of(limit), nothing)
        leases = owned[limit.user] if limit.leases else 0
        found.append(LimitUse(limit, leases, use.keys, use.stored_bytes, use.resume_key is None))
    return tuple(found)
