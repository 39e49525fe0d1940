"""Serves this cluster's role, users and leases to another cluster's replicators."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from typing import Final

from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.standby_record import load_record
from zetcd.core.apply.tables import load_lease
from zetcd.core.auth.slices import in_slices
from zetcd.errors import InvalidArgument
from zetcd.gateway.reads.records import STEP_RECORDS
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.messages.auth import Role, User
from zetcd.messages.codec import encode
from zetcd.messages.standby import (
    ClusterRoleRequest,
    ClusterRoleResponse,
    Conflict,
    Counterpart,
    GrantedTTLsRequest,
    GrantedTTLsResponse,
    ReplayedUsers,
    UsersResponse,
)

#: How long to remember a reported conflict. Replicators repeat the report every 2 s for as long as the conflict
#: persists.
_REPORTED_SECONDS: Final = 6.0
_NUMBER: Final = struct.Struct(">q")


class RoleReads:
    """Handles `ClusterRoleRequest` and records any conflict that the caller reports."""

    def __init__(self) -> None:
        self._reported = Counterpart()
        self._until = float("-inf")

    def respond(self, iteration: ReadIteration, request: ClusterRoleRequest, now: float) -> Slices:
        """Return this cluster's role record. The caller must already be authorized."""
        if request.conflict in (Conflict.TWO_PRIMARIES, Conflict.REPLACED):
            self._reported = Counterpart(request.cluster_id, conflict=request.conflict)
            self._until = now + _REPORTED_SECONDS
        record = load_record(iteration.transaction)
        response = ClusterRoleResponse(
            header=iteration.header(),
            is_standby=record.is_standby,
            peer=record.peer,
            attempt=record.attempt,
            phase=record.phase,
            changed_at=record.revision,
            is_forced=record.is_forced,
        )
        yield Slice(cost=1, response=response, is_last=True)

    def reported(self, now: float) -> Counterpart | None:
        """Return the conflict recently reported by another cluster, if any."""
        return self._reported if now < self._until else None


def list_granted_ttls(iteration: ReadIteration, request: GrantedTTLsRequest) -> Slices:
    """Look up the granted TTL of each lease."""
    if len(request.ids) % _NUMBER.size:
        raise InvalidArgument(
            f"the ids field is {len(request.ids)} bytes long, but its length must be a multiple of {_NUMBER.size}"
        )
    ttls: list[bytes] = []
    for (lease_id,) in _NUMBER.iter_unpack(request.ids):
        lease = load_lease(iteration.transaction, lease_id)
        ttls.append(_NUMBER.pack(0 if lease is None else lease.granted_ttl))
        if len(ttls) % STEP_RECORDS == 0:
            yield Slice(STEP_RECORDS)
    yield Slice(
        1 + len(ttls) % STEP_RECORDS,
        GrantedTTLsResponse(iteration.header(), b"".join(ttls)),
        is_last=True,
    )


def list_users(iteration: ReadIteration) -> Slices:
    """List users, roles and limits at a single auth revision, starting over if they change during the listing."""
    while True:
        state = AuthTables(iteration.transaction).state()
        users: list[User] = []
        roles: list[Role] = []
        yield from _collect(lambda first: AuthTables(iteration.transaction).users(first), users)
        yield from _collect(lambda first: AuthTables(iteration.transaction).roles(first), roles)
        tables = AuthTables(iteration.transaction)
        if tables.state() == state:
            break
    found = ReplayedUsers(
        state.revision, state.is_enabled, tuple(users), tuple(roles), tuple(tables.limits())
    )
    yield Slice(STEP_RECORDS, UsersResponse(iteration.header(), encode(found)), is_last=True)


def _collect[Named: (User, Role)](
    read_from: Callable[[str], Iterator[Named]], records: list[Named]
) -> Slices:
    for found, has_more in in_slices(read_from):
        records += found
        if has_more:
            yield Slice(STEP_RECORDS)
