"""Implements the replicated fence table, which identifies native client writes that must not be applied.

If a session supports fencing, each of its writes is logged with a *write id*. This id consists of the session, a log
index that was committed before the client sent the write, and the request id. A fence consists of a session and a
request id.

The fence table has a size limit. When the oldest fences are evicted, the *floor* is raised to the index of the log
entry that created them, and any write whose write id has a lower index is rejected. This covers every write that the
evicted fences could have blocked, because all such writes were sent before that entry.

Invariant: once a session's fence has been applied, a write from that session is never executed if its request id is
less than or equal to the fence's request id.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from zetcd.common.scalars import Index, RequestID
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.messages.fence import WRITE_ID, Fence

#: Maximum number of sessions in the fence table. This value must be the same on all members.
SESSIONS_MAX: Final = 16_384
#: Key prefix for fence rows in the META table. There is one row for the floor and one row per session, keyed by the
#: session id as 16 hex digits. Each session row contains the highest fenced request id and the log index of the latest
#: fence.
FENCE_PREFIX: Final = b"fence/"
_FLOOR_KEY: Final = b"fence/floor"
_STOP: Final = b"fence0"

#: The write is rejected because its client has fenced it.
FENCED: Final = 1
#: The write is rejected because its index is below the fence table's floor. A fence that has since been evicted might
#: have blocked it.
BELOW_FLOOR: Final = 2


def delete_fences(transaction: WriteTransaction) -> None:
    """Delete all fences from a store."""
    meta = transaction.table(Table.META)
    for key in [key for key, _ in meta.scan(FENCE_PREFIX, _STOP)]:
        meta.delete(key)


class Fences:
    """An in-memory mirror of the store's fence table."""

    def __init__(self, transaction: ReadTransaction, sessions_max: int = SESSIONS_MAX) -> None:
        self._sessions_max = sessions_max
        self.floor: Index = 0
        stored: list[tuple[Index, int, RequestID]] = []
        for key, packed in transaction.table(Table.META).scan(FENCE_PREFIX, _STOP):
            if key == _FLOOR_KEY:
                self.floor = int(packed)
            else:
                last_id, index = packed.split()
                stored.append((int(index), int(key[len(FENCE_PREFIX) :], 16), int(last_id)))
        #: Maps each session to its highest fenced request id and the log index of its latest fence. Ordered from least
        #: to most recently fenced.
        self.sessions: OrderedDict[int, tuple[RequestID, Index]] = OrderedDict()
        for row in sorted(stored):
            self.sessions[row[1]] = (row[2], row[0])

    def refusals(self, write_ids: bytes) -> dict[int, int]:
        """Return a mapping from each fenced write's position in the batch to the reason for rejecting it."""
        refused: dict[int, int] = {}
        if not self.sessions and not self.floor:
            return refused
        for position, (session, index, request_id) in enumerate(WRITE_ID.iter_unpack(write_ids)):
            fenced = self.sessions.get(session)
            if fenced is not None and request_id <= fenced[0]:
                refused[position] = FENCED
            elif session and index < self.floor:
                refused[position] = BELOW_FLOOR
        return refused

    def add(self, transaction: WriteTransaction, fence: Fence, index: Index) -> None:
        """Record a fence from the log entry at ``index``."""
        last_id = max(fence.last_id, self.sessions.pop(fence.session, (0, 0))[0])
        self.sessions[fence.session] = (last_id, index)
        transaction.table(Table.META).put(_key(fence.session), b"%d %d" % (last_id, index))
        if len(self.sessions) > self._sessions_max:
            self._forget_oldest(transaction)

    def _forget_oldest(self, transaction: WriteTransaction) -> None:
        # Fences created by the same log entry are evicted together, starting with the oldest entry, because the store
        # does not preserve their relative order.
        meta = transaction.table(Table.META)
        self.floor = self._oldest_index()
        meta.put(_FLOOR_KEY, b"%d" % self.floor)
        while self.sessions and self._oldest_index() == self.floor:
            meta.delete(_key(self.sessions.popitem(last=False)[0]))

    def _oldest_index(self) -> Index:
        return next(iter(self.sessions.values()))[1]

    def clear(self, transaction: WriteTransaction) -> None:
        """Remove all fences and reset the floor."""
        delete_fences(transaction)
        self.sessions.clear()
        self.floor = 0


def _key(session: int) -> bytes:
    return b"%s%016x" % (FENCE_PREFIX, session)
