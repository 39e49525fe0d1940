"""Knows which leases the committed entries may change that are not applied yet.

A keep-alive waits until everything is applied that was committed before it. Behind a long entry that would outlast
its lease. So it is answered at once if none of those entries can change the answer.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, get_args

from zetcd.lease import Lease
from zetcd.messages.auth import AuthChange
from zetcd.messages.codec import DECODE_ERRORS, decoder_of
from zetcd.messages.kv import PutTTLRequest
from zetcd.messages.lease import (
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
)
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.scalars import Index, LeaseID

_BATCH_DECODER: Final = decoder_of(ProposalBatch)
_AUTH_CHANGES: Final = frozenset(get_args(AuthChange))


class Backlog:
    """What the entries from the open transaction up to ``last_index`` may do."""

    __slots__ = ("_changed", "_granted", "_is_opaque", "last_index")

    def __init__(self, applied: Index) -> None:
        """Start after the entry ``applied``."""
        self.last_index = applied
        self._granted: set[LeaseID] = set()
        self._changed: set[LeaseID] = set()
        #: Users or roles change, or an entry cannot be read: no answer is certain.
        self._is_opaque = False

    def add(self, entries: Iterable[LogEntry]) -> None:
        """Take in the next entries, decrypted."""
        for entry in entries:
            self.last_index = max(self.last_index, entry.index)
            if entry.type is EntryType.NORMAL and entry.data:
                try:
                    for request in _BATCH_DECODER.decode(entry.data).requests:
                        self._add(request)
                except DECODE_ERRORS:
                    self._is_opaque = True

    def leaves_alone(self, lease_id: LeaseID, lease: Lease | None) -> bool:
        """Return whether the lessor's answer about a lease is final; ``lease`` is what it has under that id."""
        if self._is_opaque or lease_id in self._granted:
            return False
        return lease is None or not (lease.ends_with_keys or lease_id in self._changed)

    def _add(self, request: Proposal) -> None:
        if isinstance(request, (LeaseGrantRequest, PutTTLRequest)):
            self._granted.add(request.id)
        elif isinstance(request, LeaseRevokeRequest):
            self._changed.add(request.id)
        elif isinstance(request, LeaseExpireRequest):
            self._changed.update(request.ids)
        elif isinstance(request, LeaseCheckpointRequest):
            self._changed.update([each.id for each in request.checkpoints])
        elif type(request) in _AUTH_CHANGES:
            self._is_opaque = True
