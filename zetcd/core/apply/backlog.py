"""Tracks which leases could be affected by entries that have been committed but not yet applied.

A keep-alive normally waits until all previously committed entries have been applied. If one of those entries takes a
long time, the lease could expire during the wait. To prevent this, the response is sent immediately if no pending entry
can affect it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, get_args

from zetcd.api.calls import RetryPolicy, kinds_with
from zetcd.common.scalars import Index, LeaseID, Term
from zetcd.core.lease.lessor import min_ttl
from zetcd.messages.auth import AuthChange
from zetcd.messages.codec import DECODE_ERRORS, decoder_of
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, PutTTLRequest, RequestOp, TxnRequest
from zetcd.messages.lease import (
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
)
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

_BATCH_DECODER: Final = decoder_of(ProposalBatch)
_AUTH_CHANGES: Final = frozenset(get_args(AuthChange))
#: The request types that modify keys or leases. If `Backlog` does not handle one of these types explicitly, it assumes
#: that anything may change.
_WRITES: Final = kinds_with(RetryPolicy.IF_NOT_EXECUTED)
#: Maximum number of deleted ranges to track. If there are more, every key is treated as potentially deleted.
RANGES_MAX: Final = 256


class Backlog:
    """Tracks the possible effects of pending entries, from the current entry through ``last_index``."""

    __slots__ = (
        "_keys",
        "_ranges",
        "changes_permissions",
        "checkpoints",
        "cleared",
        "ended",
        "granted",
        "is_unreadable",
        "last_index",
    )

    def __init__(self, applied: Index) -> None:
        """Create an empty backlog that starts after index ``applied``."""
        self.last_index = applied
        self.granted: set[LeaseID] = set()
        #: Leases that a pending entry revokes or expires.
        self.ended: set[LeaseID] = set()
        #: Maps each lease to the smallest remaining TTL in its pending checkpoints. The value is 0 if the pending
        #: entries only clear the lease's checkpoint.
        self.checkpoints: dict[LeaseID, int] = {}
        #: Leases whose latest pending checkpoint has a remaining TTL of 0.
        self.cleared: set[LeaseID] = set()
        #: Whether a pending entry changes users or roles.
        self.changes_permissions = False
        #: Whether any pending entry has unknown effects because it cannot be decoded or contains an unknown request
        #: type.
        self.is_unreadable = False
        #: The individual keys that pending entries write or delete.
        self._keys: set[bytes] = set()
        #: The key ranges that pending entries delete.
        self._ranges: dict[tuple[bytes, bytes], None] = {}

    def add(self, entries: Iterable[LogEntry]) -> None:
        """Add the next entries to the backlog. They must already be decrypted."""
        for entry in entries:
            self.last_index = max(self.last_index, entry.index)
            if entry.type is EntryType.NORMAL and entry.data:
                try:
                    for request in _BATCH_DECODER.decode(entry.data).requests:
                        self._add(request, entry.term)
                except DECODE_ERRORS:
                    self.is_unreadable = True

    def may_change(self, key: bytes) -> bool:
        """Return whether a pending entry may write or delete a key, other than by revoking its lease."""
        if key in self._keys or len(self._ranges) > RANGES_MAX:
            return True
        return any(start <= key and (end == b"\0" or key < end) for start, end in self._ranges)

    def _add(self, request: Proposal, term: Term) -> None:
        if isinstance(request, (PutRequest, DeleteRangeRequest, TxnRequest)):
            self._add_keys(request)
        elif isinstance(request, PutTTLRequest):
            self.granted.add(request.id)
            self._keys.add(request.key)
        elif isinstance(request, LeaseGrantRequest):
            self.granted.add(request.id)
        elif isinstance(request, LeaseRevokeRequest):
            self.ended.add(request.id)
        elif isinstance(request, LeaseExpireRequest):
            self.ended.update(request.ids)
        elif isinstance(request, LeaseCheckpointRequest) and request.term == term:
            for each in request.checkpoints:
                self._add_checkpoint(each.id, each.remaining_ttl)
        elif type(request) in _AUTH_CHANGES:
            self.changes_permissions = True
        elif type(request) in _WRITES:
            self.is_unreadable = True

    def _add_checkpoint(self, lease_id: LeaseID, remaining_ttl: int) -> None:
        self.checkpoints[lease_id] = min_ttl(self.checkpoints.get(lease_id, 0), remaining_ttl)
        if remaining_ttl > 0:
            self.cleared.discard(lease_id)
        else:
            self.cleared.add(lease_id)

    def _add_keys(self, request: RequestOp) -> None:
        """Record the keys that a request may modify, including those in both branches of a transaction."""
        operations: list[RequestOp] = [request]
        while operations:
            operation = operations.pop()
            if isinstance(operation, TxnRequest):
                operations.extend(operation.success)
                operations.extend(operation.failure)
            elif isinstance(operation, DeleteRangeRequest) and operation.range_end:
                if len(self._ranges) <= RANGES_MAX:
                    self._ranges[operation.key, operation.range_end] = None
            elif isinstance(operation, (PutRequest, DeleteRangeRequest)):
                self._keys.add(operation.key)
