"""Checks that no request is committed twice, and that a bound proposal is committed only in its term.

Many requests leave no trace of a second execution, and two clients can send equal requests. The check therefore follows
the gateway's own record of each request into the log, whatever its type.
"""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index, Term
from zetcd.gateway.pending import Pending
from zetcd.messages.node import Propose
from zetcd.messages.storage import StorageApply


class AppliedOnce(Invariant):
    """Records the index of each batch and request that a gateway has proposed."""

    def __init__(self) -> None:
        #: The bound term and the requests of each batch, whose origin and id make its encoding unique.
        self._batches: dict[bytes, tuple[Term, Sequence[Pending]]] = {}
        self._index_of: dict[bytes | Pending, Index] = {}

    def proposed(self, message: Propose, requests: Sequence[Pending]) -> None:
        self._batches[message.data] = (message.bound_term, tuple(requests))

    def commit(self, node: Observed, message: StorageApply) -> None:
        for entry in message.entries:
            if entry.data not in self._batches:
                continue
            term, requests = self._batches[entry.data]
            for each in (*requests, entry.data):
                first = self._index_of.setdefault(each, entry.index)
                if first != entry.index:
                    what = f"{getattr(each, 'request', each)!r:.200}"
                    require(False, "applied once", f"entries {first} and {entry.index} hold {what}")
            require(
                term in (0, entry.term),
                "bound to its term",
                f"entry {entry.index} of term {entry.term} holds a batch for term {term}",
            )
