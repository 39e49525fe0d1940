"""Checks that members with the same applied index have identical stores (Raft §5.4.3)."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from tests.doubles.backend import MemoryBackend
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index
from zetcd.core.apply import Applier
from zetcd.core.apply.tables import LOG_VERSION_PREFIX
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.hash import HashKV
from zetcd.core.mvcc.key_blocks import COUNTED_AT_KEY
from zetcd.core.repair.scrub import scrub_all

#: The number of indexes between store comparisons during a run. The stores are compared in full at the end.
_EVERY = 16
_RECORDS_MAX = 1_000_000
_IDENTITY = b"identity"


def hash_kv(store: MemoryBackend) -> int:
    """Return the HashKV result for the current revision."""
    with store.read() as transaction:
        result = HashKV(has_history=True).step(transaction, records_max=_RECORDS_MAX)
    assert result is not None
    return result.hash


def whole_store(store: MemoryBackend) -> str:
    """Return a digest of all tables, excluding the store's identity and data that the released version lacks.

    Members divide their keys into blocks differently, so the per-block counts are validated rather than compared.
    """
    digest = hashlib.blake2b(digest_size=16)
    with store.read() as transaction:
        findings = scrub_all(transaction)
        require(not findings, "state machine safety", "; ".join(map(str, findings)))
        for table in Table:
            if table is Table.COUNT:
                continue
            reader = transaction.table(table)
            for key, _ in reader.scan(b"", None):
                if key not in (_IDENTITY, COUNTED_AT_KEY) and not key.startswith(
                    LOG_VERSION_PREFIX
                ):
                    digest.update(repr((table, key, reader.values(key))).encode())
    return digest.hexdigest()


class StateMachineSafety(Invariant):
    """Records the running digest at every index, and the store hash at regular intervals."""

    def __init__(self) -> None:
        self._hashes: dict[Index, int] = {}
        self._last: dict[int, Index] = {}
        self._digests: dict[Index, int] = {}

    def applied(self, node: Observed, applier: Applier) -> None:
        index = applier.state.consistent_index
        # Members running the released version have no running digest.
        digest = applier.digest.at(index) if isinstance(applier, Applier) else None
        require(
            digest is None or self._digests.setdefault(index, digest) == digest,
            "state machine safety",
            f"the digest of {node.name} differs at index {index}",
        )
        if index % _EVERY or self._last.get(node.node_id) == index:
            return
        self._last[node.node_id] = index
        found = hash_kv(node.store)
        require(
            self._hashes.setdefault(index, found) == found,
            "state machine safety",
            f"the store of {node.name} differs at index {index}",
        )

    def finish(self, nodes: Sequence[Observed]) -> None:
        stores = {whole_store(node.store) for node in nodes}
        require(len(stores) == 1, "state machine safety", "the stores differ at the end")
