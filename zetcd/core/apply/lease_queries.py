"""Handles keep-alive and time-to-live requests, which can only be served by the leader's lessor.

A `LeaderQuery` is a batch of these requests (called *questions*) from a gateway on any member. The response to a query
is deferred:

1. until all entries up to its read index are applied, so that revocations by former leaders are visible;
2. until this member knows that it is the leader for the query's term (other terms are rejected);
3. if the query renewed a lease with a checkpointed TTL, until a checkpoint that resets it to 0 has been
applied.
   Without this reset, the next leader would resume from the old checkpoint and expire the lease earlier than the
   response promised. If the reset is slow, for example because disks have stalled, only the affected renewals are left
   unanswered.

No other entries can be applied while a long-running entry is executing, so during that time conditions 1 and 3 only
require the entries to be committed. A response is sent if the pending entries (see `Backlog`) cannot invalidate it. The
remaining requests are left unanswered, and the gateway retries them. Their leases are still renewed so that they do not
expire in the meantime.

When authentication is enabled, each request is authorized against the keys currently attached to its lease in the
leader's store. The cost of a keep-alive does not depend on the number of attached keys.

This module does not use timers. Instead, each call to `ready` rechecks all pending queries.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

import msgspec

from zetcd.common.scalars import LeaseID, Revision, Term
from zetcd.core.apply.applier import Applier
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.backlog import Backlog
from zetcd.core.apply.batch_execution import NIL, caller_at, error_body
from zetcd.core.lease.lessor import min_ttl
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.lease_keys import first_keys, keys_to_authorize, lease_slices
from zetcd.core.mvcc.slices import Slicer
from zetcd.core.mvcc.view import View
from zetcd.errors import (
    BadFrame,
    LeaderChanged,
    LimitReached,
    NotLeader,
    RequestTooManyRequests,
    ZetcdError,
)
from zetcd.messages.auth import Caller
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.node import LeaderInfo, LeaderQuery, LeaderResponse, Role

#: Maximum number of pending queries.
QUERIES_MAX: Final = 4096
#: Maximum total size of the keys listed in one response. The response must fit in a single peer frame.
KEYS_BYTES_MAX: Final = 12 * 1024 * 1024
#: Maximum time to delay a query's response while some of its renewals are waiting for their checkpoints to be applied.
SETTLE_SECONDS: Final = 0.1
#: Per-key overhead, in bytes, added to the length of each key listed in a response.
_KEY_OVERHEAD_BYTES: Final = 2

_Request = LeaseKeepAliveRequest | LeaseTimeToLiveRequest
_REQUESTS_DECODER: Final = decoder_of(tuple[_Request, ...])


class LeaseQueriesReady(NamedTuple):
    """The work that the actor must carry out at the end of an event loop iteration."""

    responses: tuple[LeaderResponse, ...]
    #: Checkpoints to propose in a `LeaseCheckpointRequest` with the current term.
    checkpoints: tuple[LeaseCheckpoint, ...]


@dataclass(slots=True)
class _DeferredResponse:
    """A response that is deferred until the checkpoints for its leases have been cleared."""

    query: LeaderQuery
    bodies: list[bytes]
    #: The leases that need a checkpoint, keyed by the request's position in the query.
    leases: dict[int, LeaseID]
    since: float


class LeaseQueries:
    """Tracks the lease queries that are waiting for a response from this member.

    Invariants:
        - Every query receives exactly one response, and memory usage is bounded.
        - A response is sent only if it was computed while this member was the leader for the query's term.
    """

    def __init__(
        self, applier: Applier, backend: Backend, keys_bytes_max: int = KEYS_BYTES_MAX
    ) -> None:
        """Prepare to serve queries using the lessor and tables that belong to ``applier``."""
        self._applier = applier
        self._backend = backend
        self._waiting: list[LeaderQuery] = []
        #: Number of queries at the front of ``_waiting`` that have already been checked once.
        self._checked_count = 0
        self._deferred: list[_DeferredResponse] = []
        self._keys_bytes_max = keys_bytes_max
        #: Space remaining for keys in the current response, in bytes.
        self._keys_bytes_left = 0
        #: Total size, in bytes, of the keys listed in all responses during the current event loop iteration.
        self._keys_listed = 0
        self._responses: list[LeaderResponse] = []

    def __len__(self) -> int:
        return len(self._waiting) + len(self._deferred)

    def step(self, query: LeaderQuery) -> None:
        """Enqueue a query, or reject it if too many are already pending."""
        if len(self) >= QUERIES_MAX:
            self._refuse(query, RequestTooManyRequests())
        else:
            self._waiting.append(query)

    @property
    def has_more(self) -> bool:
        """Whether the most recent call to `ready` deferred any queries to the next event loop iteration."""
        return self._keys_listed >= self._keys_bytes_max and bool(self._waiting)

    def ready(
        self, leader: LeaderInfo, now: float, backlog: Backlog | None = None
    ) -> LeaseQueriesReady:
        """Respond to all queries that are no longer blocked.

        Args:
            leader: The most recently reported leader. The lessor must already have been promoted or demoted to match.
            now: Monotonic time in seconds.
            backlog: The pending entries, if the applier is paused in the middle of a transaction.
        """
        checkpoints: dict[LeaseID, LeaseCheckpoint] = {}
        waiting, self._waiting = self._waiting, []
        self._keys_listed = 0
        for position, query in enumerate(waiting):
            kept = len(self._waiting)
            self._process(query, leader, now, checkpoints, backlog)
            is_new_and_kept = position >= self._checked_count and len(self._waiting) > kept
            if is_new_and_kept and backlog is not None and query.term == leader.term:
                self._renew_only(query, now)
        self._checked_count = len(self._waiting)
        unsettled, self._deferred = self._deferred, []
        for item in unsettled:
            self._send_deferred(item, leader, now)
        responses = tuple(self._responses)
        self._responses = []
        return LeaseQueriesReady(responses, tuple(checkpoints.values()))

    def _process(
        self,
        query: LeaderQuery,
        leader: LeaderInfo,
        now: float,
        checkpoints: dict[LeaseID, LeaseCheckpoint],
        backlog: Backlog | None,
    ) -> None:
        """Respond to a query, reject it, or leave it pending."""
        refusal = _refusal(query.term, leader)
        if refusal is not None:
            self._refuse(query, refusal)
            return
        is_ahead = query.term > leader.term
        known = self._applier.state.consistent_index if backlog is None else backlog.last_index
        if is_ahead or query.read_index > known or self._keys_listed >= self._keys_bytes_max:
            self._waiting.append(query)
            return
        try:
            queries = _REQUESTS_DECODER.decode(query.body)
        except DECODE_ERRORS:
            self._refuse(query, BadFrame("cannot decode the lease query"))
            return
        self._keys_bytes_left = self._keys_bytes_max
        header = ResponseHeader(self._revision, leader.term)
        if backlog is not None:
            self._respond_in_pause(query, queries, header, now, checkpoints, backlog=backlog)
            return
        bodies = self._prepare(query, queries, header, now)
        responses, unsettled = self._build_responses(queries, bodies, leader.term, now)
        for lease_id in unsettled.values():
            checkpoints[lease_id] = LeaseCheckpoint(lease_id, 0)
        self._deferred.append(_DeferredResponse(query, responses, unsettled, now))

    def _send_deferred(self, item: _DeferredResponse, leader: LeaderInfo, now: float) -> None:
        """Send a deferred response once its lease checkpoints have been applied.

        If the checkpoints take too long, send the response without the renewals that are still pending.
        """
        refusal = _refusal(item.query.term, leader)
        if refusal is not None:
            self._refuse(item.query, refusal)
            return
        lessor = self._applier.lessor
        waiting = [at for at, each in item.leases.items() if not lessor.is_uncheckpointed(each)]
        if waiting and now < item.since + SETTLE_SECONDS:
            self._deferred.append(item)
            return
        for position in waiting:
            item.bodies[position] = NIL
        self._respond(item.query, item.bodies)

    def _respond(self, query: LeaderQuery, bodies: list[bytes]) -> None:
        """Respond to a query. The gateway retries any request whose result is `NIL`."""
        # Also set an error, so that gateways that do not support partial responses retry the whole query.
        number = RequestTooManyRequests.number if NIL in bodies else 0
        body = encode([msgspec.Raw(each) for each in bodies])
        self._responses.append(LeaderResponse(query.origin, query.request_id, body, number))

    @property
    def _is_stopped(self) -> bool:
        """Whether lease processing is suspended on this leader.

        The cluster's role is checked in addition to the lessor, because the lessor is not updated until the transaction
        has finished.
        """
        return self._applier.role.is_restricted or not self._applier.lessor.is_primary

    @property
    def _revision(self) -> Revision:
        return self._applier.state.current_revision

    def _respond_in_pause(
        self,
        query: LeaderQuery,
        queries: tuple[_Request, ...],
        header: ResponseHeader,
        now: float,
        checkpoints: dict[LeaseID, LeaseCheckpoint],
        *,
        backlog: Backlog,
    ) -> None:
        """Respond to the requests that ``backlog`` cannot affect, and leave the rest unanswered."""
        transaction = self._applier.transaction
        assert transaction is not None, "a transaction must be open while the applier is paused"
        bodies: list[bytes] = []
        for position, question in enumerate(queries):
            if _lists_keys(question):
                bodies.append(NIL)
                continue
            caller = caller_at(query.callers, query.caller_of, position)
            try:
                self._authorize(transaction, caller, question)
            except ZetcdError as error:
                is_final = not backlog.changes_permissions and self._is_lease_unaffected(
                    question.id, backlog
                )
                bodies.append(error_body(error) if is_final else NIL)
                continue
            if isinstance(question, LeaseKeepAliveRequest):
                bodies.append(self._renew_in_pause(question.id, header, now, checkpoints, backlog))
            elif backlog.changes_permissions or question.id in backlog.checkpoints:
                bodies.append(NIL)
            else:
                response = self._time_to_live(question.id, header, now, [])
                bodies.append(
                    encode(response) if self._is_lease_unaffected(question.id, backlog) else NIL
                )
        self._respond(query, bodies)

    def _renew_in_pause(
        self,
        lease_id: LeaseID,
        header: ResponseHeader,
        now: float,
        checkpoints: dict[LeaseID, LeaseCheckpoint],
        backlog: Backlog,
    ) -> bytes:
        """Renew a lease and return the encoded response, or `NIL` if pending entries could invalidate it."""
        lessor = self._applier.lessor
        ttl, lease = lessor.renew(lease_id, now).ttl, lessor.leases.get(lease_id)
        if not self._is_lease_unaffected(lease_id, backlog):
            return NIL
        if lease is not None and ttl:
            # Cap the reported TTL at the checkpointed value, because a new leader running 0.2.0 would use that value.
            ttl = min_ttl(lease.guaranteed_ttl, backlog.checkpoints.get(lease_id, 0))
            if ttl < lease.granted_ttl and lease_id not in backlog.cleared:
                # Some clients assume that a renewal restores the full granted TTL, so the checkpoint must be cleared
                # before responding.
                checkpoints[lease_id] = LeaseCheckpoint(lease_id, 0)
                return NIL
        elif lease is not None and lease_id in backlog.checkpoints:
            # A pending checkpoint from a former leader could still extend the lease.
            return NIL
        return encode(LeaseKeepAliveResponse(header, lease_id, ttl))

    def _is_lease_unaffected(self, lease_id: LeaseID, backlog: Backlog) -> bool:
        """Return whether no pending entry in ``backlog`` grants or revokes the lease."""
        lease, transaction = self._applier.lessor.leases.get(lease_id), self._applier.transaction
        if backlog.is_unreadable or transaction is None:
            return False
        if lease is None:
            return lease_id not in backlog.granted
        if lease_id in backlog.ended:
            return False
        if not lease.ends_with_keys:
            return True
        keys = first_keys(View(transaction, self._applier.state), transaction, lease_id)
        return not all(map(backlog.may_change, keys))

    def _renew_only(self, query: LeaderQuery, now: float) -> None:
        """Renew a query's leases while the applier is paused, without sending a response.

        No response is possible yet because the query is still waiting for entries from the raft actor.
        """
        transaction = self._applier.transaction
        assert transaction is not None, "a transaction must be open while the applier is paused"
        try:
            queries = _REQUESTS_DECODER.decode(query.body)
        except DECODE_ERRORS:
            return
        for position, question in enumerate(queries):
            if isinstance(question, LeaseKeepAliveRequest):
                caller = caller_at(query.callers, query.caller_of, position)
                with suppress(ZetcdError):
                    self._authorize(transaction, caller, question)
                    self._applier.lessor.renew(question.id, now)

    def _prepare(
        self,
        query: LeaderQuery,
        queries: tuple[_Request, ...],
        header: ResponseHeader,
        now: float,
    ) -> dict[int, bytes]:
        """Return the encoded responses that require store access (rejections and key lists), keyed by position."""
        permissions = self._applier.permissions
        is_plain = not permissions.is_enabled and not self._is_stopped
        if is_plain and not any(_lists_keys(each) for each in queries):
            return {}
        with self._backend.read() as transaction:
            permissions.refresh(AuthTables(transaction))
            return self._from_store(transaction, query, queries, header, now)

    def _from_store(
        self,
        transaction: ReadTransaction | WriteTransaction,
        query: LeaderQuery,
        queries: tuple[_Request, ...],
        header: ResponseHeader,
        now: float,
    ) -> dict[int, bytes]:
        bodies: dict[int, bytes] = {}
        for position, question in enumerate(queries):
            caller = caller_at(query.callers, query.caller_of, position)
            try:
                keys = self._authorize(transaction, caller, question)
            except ZetcdError as error:
                bodies[position] = error_body(error)
                continue
            if keys:
                bodies[position] = encode(self._time_to_live(question.id, header, now, keys))
        return bodies

    def _authorize(
        self, transaction: ReadTransaction | WriteTransaction, caller: Caller, query: _Request
    ) -> list[bytes]:
        """Authorize a request and return the keys to include in its response."""
        permissions, role = self._applier.permissions, self._applier.role
        is_renewal = isinstance(query, LeaseKeepAliveRequest)
        # A primary cluster that is on hold for a cutover still reports TTLs, because its standby needs them.
        if self._is_stopped and (is_renewal or role.record.is_standby):
            raise role.refusal()
        if not _lists_keys(query):
            permissions.authorize(
                caller, query, partial(self._keys_to_authorize, transaction, caller)
            )
            return []
        # Authorize the caller before loading the keys, so that an unknown caller cannot trigger a key scan.
        permissions.authorize(caller, query, lambda _: ())
        keys = self._attached_keys(transaction, query.id)
        permissions.authorize(caller, query, lambda _: keys)
        return keys

    def _build_responses(
        self, queries: tuple[_Request, ...], prepared: dict[int, bytes], term: Term, now: float
    ) -> tuple[list[bytes], dict[int, LeaseID]]:
        """Return the encoded responses and the leases whose checkpoints must be cleared before responding."""
        lessor = self._applier.lessor
        header = ResponseHeader(self._revision, term)
        bodies: list[bytes] = []
        unsettled: dict[int, LeaseID] = {}
        for position, query in enumerate(queries):
            if position in prepared:
                bodies.append(prepared[position])
            elif isinstance(query, LeaseKeepAliveRequest):
                renewal = lessor.renew(query.id, now)
                if renewal.needs_checkpoint:
                    unsettled[position] = query.id
                response = LeaseKeepAliveResponse(header, query.id, renewal.ttl)
                bodies.append(encode(response))
            else:
                bodies.append(encode(self._time_to_live(query.id, header, now, [])))
        return bodies, unsettled

    def _time_to_live(
        self, lease: LeaseID, header: ResponseHeader, now: float, keys: list[bytes]
    ) -> LeaseTimeToLiveResponse:
        """Build the response to a time-to-live request."""
        left = self._applier.lessor.time_to_live(lease, now)
        listed = () if left.ttl < 0 else tuple(keys)
        return LeaseTimeToLiveResponse(header, lease, left.ttl, left.granted_ttl, listed)

    def _keys_to_authorize(
        self, transaction: ReadTransaction | WriteTransaction, caller: Caller, lease: LeaseID
    ) -> list[bytes]:
        """Return a subset of a lease's keys that is sufficient to verify write permission for all of them."""
        if lease not in self._applier.lessor.leases:
            return []
        ranges = self._applier.permissions.grants_of(caller).writable()
        return keys_to_authorize(View(transaction, self._applier.state), transaction, lease, ranges)

    def _attached_keys(
        self, transaction: ReadTransaction | WriteTransaction, lease: LeaseID
    ) -> list[bytes]:
        """Return the keys attached to a lease in sorted order, or an empty list if the lease does not exist.

        Raises:
            LimitReached: the keys do not fit in the response.
        """
        keys: list[bytes] = []
        if lease not in self._applier.lessor.leases:
            return keys
        attached = transaction.table(Table.LEASE_KEYS)
        for some in lease_slices(View(transaction), attached, lease, Slicer()):
            size = sum([len(key) + _KEY_OVERHEAD_BYTES for key in some])
            self._keys_listed += size
            self._keys_bytes_left -= size
            if self._keys_bytes_left < 0:
                raise LimitReached(
                    f"the requested leases have at least {self._keys_bytes_max - self._keys_bytes_left} bytes of "
                    f"attached keys, which exceeds the limit of {self._keys_bytes_max}; retry without requesting "
                    "the keys"
                )
            keys += some
        return keys

    def _refuse(self, query: LeaderQuery, error: ZetcdError) -> None:
        """Reject an entire query with an error."""
        self._responses.append(LeaderResponse(query.origin, query.request_id, b"", error.number))


def _lists_keys(query: _Request) -> bool:
    return isinstance(query, LeaseTimeToLiveRequest) and query.keys


def _refusal(term: Term, leader: LeaderInfo) -> ZetcdError | None:
    """Return an error if this member can no longer serve a query from ``term``, or None otherwise."""
    if term < leader.term:
        return LeaderChanged()
    if term == leader.term and leader.role is not Role.LEADER:
        return NotLeader()
    return None
