"""Generates random key-value requests that cover every option and transaction structure."""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import Final

from tests.simulation.invariants.reference import Reference
from zetcd.common.scalars import LeaseID, Revision
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SortOrder,
    SortTarget,
    TxnRequest,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

#: The key set is small so that requests often conflict.
KEYS: Final = tuple(b"key-%d" % number for number in range(6))
#: The only key for which a put may retain the existing value.
KEPT_KEY: Final = KEYS[-1]
_COMPARED: Final = {
    CompareTarget.VERSION: "version",
    CompareTarget.CREATE: "create_revision",
    CompareTarget.MOD: "mod_revision",
    CompareTarget.VALUE: "value",
    CompareTarget.LEASE: "lease",
}
_BOUNDS: Final = (
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
)


class Draws:
    """Generates random requests for one client, using a unique value for every write."""

    def __init__(
        self, name: str, rng: random.Random, reference: Reference, leases: Sequence[LeaseID] = ()
    ) -> None:
        """Set up the request generator.

        Revisions and comparison values are chosen close to the current state of ``reference``. Puts may attach one of
        ``leases``.
        """
        self._name = name.encode()
        self._rng = rng
        self._reference = reference
        self._leases = leases
        self._written = 0

    def chance(self, share: float) -> bool:
        return self._rng.random() < share

    def key(self) -> bytes:
        return self._rng.choice(KEYS)

    def revision(self) -> Revision:
        """Return a random recent, old or future revision."""
        return max(1, self._reference.revision - self._rng.choice((-9, -1, 0, 0, 1, 3, 30)))

    def value(self) -> bytes:
        self._written += 1
        value = b"%b-%d" % (self._name, self._written)
        return value.ljust(1500 if self.chance(0.2) else 0, b".")

    def _span(self) -> tuple[bytes, bytes]:
        key = self.key()
        return self._rng.choice(((key, b""), (key, b"key-5"), (key, b"\0"), (b"\0", b"\0")))

    def put(self, key: bytes = b"") -> PutRequest:
        keeps_value, keeps_lease = self.chance(0.3), self.chance(0.05)
        has_lease = self._leases and not keeps_lease and self.chance(0.15)
        key = key or self.key()
        # For all other keys, a repeated value is treated as evidence that a put was executed twice.
        keeps_value = keeps_value and key == KEPT_KEY
        return PutRequest(
            key,
            b"" if keeps_value else self.value(),
            self._rng.choice(self._leases) if has_lease else 0,
            self.chance(0.3),
            keeps_value,
            keeps_lease,
        )

    def delete(self) -> DeleteRangeRequest:
        range_end = b"key-6" if self.chance(0.15) else b""
        return DeleteRangeRequest(self.key(), range_end, self.chance(0.5))

    def range(self, serializable_share: float = 0.25, *, is_plain: bool = False) -> RangeRequest:
        """Return a random range request. A plain request has no sort options or revision filters."""
        rng, options = self._rng, {}
        if not is_plain and self.chance(0.3):
            options["sort_order"] = rng.choice(list(SortOrder))
            options["sort_target"] = rng.choice(list(SortTarget))
        if not is_plain and self.chance(0.2):
            options[rng.choice(_BOUNDS)] = self.revision()
        return RangeRequest(
            *self._span(),
            limit=rng.choice((0, 0, 0, 1, 3)),
            revision=self.revision() if self.chance(0.2) else 0,
            serializable=self.chance(serializable_share),
            keys_only=self.chance(0.15),
            count_only=self.chance(0.1),
            **options,
        )

    def _compare(self) -> Compare:
        rng, key = self._rng, self.key()
        target = rng.choice(list(CompareTarget))
        missing = b"" if target is CompareTarget.VALUE else 0
        operand = getattr(self._reference.keys[-1].get(key), _COMPARED[target], missing)
        result = CompareResult.EQUAL if self.chance(0.6) else rng.choice(list(CompareResult))
        return Compare(result, target, key, operand, b"key-6" if self.chance(0.1) else b"")

    def _compares(self) -> tuple[Compare, ...]:
        return tuple(self._compare() for _ in range(self._rng.choice((0, 1, 1, 2))))

    def reading_txn(self) -> TxnRequest:
        """Return a read-only transaction with comparisons and optional ranges, any of which may be serializable."""
        success, failure = (
            tuple(self.range(0.6) for _ in range(self._rng.choice((0, 0, 1, 2)))) for _ in range(2)
        )
        return TxnRequest(self._compares(), success, failure)

    def txn(self, keys: Sequence[bytes] = KEYS) -> TxnRequest:
        """Return a random transaction that writes only to ``keys``."""
        return TxnRequest(self._compares(), self._branch(keys), self._branch(keys))

    def _branch(self, keys: Sequence[bytes]) -> tuple[RequestOp, ...]:
        # A branch must not write the same key twice.
        chosen = self._rng.sample(keys, min(len(keys), self._rng.choice((0, 1, 1, 2, 3))))
        return tuple(self._operation(key) for key in chosen)

    def _operation(self, key: bytes) -> RequestOp:
        draw = self._rng.random()
        if draw < 0.5:
            return self.put(key)
        if draw < 0.6:
            return DeleteRangeRequest(key, prev_kv=self.chance(0.5))
        return self.txn((key,)) if draw < 0.75 else self.range()

    def watch(self) -> WatchCreateRequest:
        """Return a random watch request that starts at either the current revision or a specific one."""
        key, range_end = self._span()
        return WatchCreateRequest(
            0,
            key,
            b"" if range_end == key != b"\0" else range_end,
            start_revision=self.revision() if self.chance(0.3) else 0,
            progress_notify=self.chance(0.5),
            filters=(self._rng.choice(list(WatchFilter)),) if self.chance(0.2) else (),
            prev_kv=self.chance(0.3),
            watch_id=self._rng.choice((0, 7)),
            fragment=self.chance(0.2),
        )
