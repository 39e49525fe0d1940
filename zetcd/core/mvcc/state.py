"""Defines the record that holds the store's applied index and revisions. Every write transaction saves this record.

The state record is stored in the META table under `STATE_KEY`. This ensures that the consistent index is committed
atomically with the changes that it covers, and that the current revision does not depend on which keys survive
compaction.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import Index, Revision, Term
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction

#: The key of the state record in the META table.
STATE_KEY: Final = b"state"
_STATE: Final = struct.Struct(">QQQQQQQ")
STATE_BYTES: Final = _STATE.size


@dataclass(slots=True)
class StoreState:
    """The store's applied index and revisions. Only the applier modifies them; readers load their own copy."""

    #: Index of the last applied entry; 0 if there is none.
    consistent_index: Index = 0
    #: Term of the last applied entry.
    applied_term: Term = 0
    #: Main revision of the latest change. As in etcd, an empty store starts at revision 1.
    current_revision: Revision = 1
    #: The oldest readable revision, or 0 if the store has never been compacted.
    compact_revision: Revision = 0
    #: The revision of the latest compaction that has finished removing history. It never exceeds ``compact_revision``.
    compact_finished_revision: Revision = 0
    #: The main revision and sub-revision of the next record that compaction will process.
    compact_next_main: Revision = 0
    compact_next_sub: int = 0

    def check(self) -> None:
        """Assert the invariants."""
        assert self.current_revision >= 1
        assert self.compact_finished_revision <= self.compact_revision
        assert self.compact_revision <= self.current_revision


def load_state(transaction: ReadTransaction | WriteTransaction) -> StoreState:
    """Load the store's state from a transaction."""
    packed = transaction.table(Table.META).get(STATE_KEY)
    return StoreState() if packed is None else unpack_state(packed)


def load_consistent_index(transaction: ReadTransaction | WriteTransaction) -> Index:
    """Return the index of the last applied entry. This is faster than calling `load_state`."""
    packed = transaction.table(Table.META).get(STATE_KEY)
    return 0 if packed is None else int(_STATE.unpack(packed)[0])


def unpack_state(packed: bytes) -> StoreState:
    """Decode a state record that was encoded by `pack_state`."""
    return StoreState(*_STATE.unpack(packed))


def save_state(transaction: WriteTransaction, state: StoreState) -> None:
    """Save the store's state to the META table."""
    transaction.table(Table.META).put(STATE_KEY, pack_state(state))


def pack_state(state: StoreState) -> bytes:
    """Encode the store's state as a record."""
    return _STATE.pack(
        state.consistent_index,
        state.applied_term,
        state.current_revision,
        state.compact_revision,
        state.compact_finished_revision,
        state.compact_next_main,
        state.compact_next_sub,
    )
