"""Estimates the uncompressed size of the store, so that a downgrade can be rejected if the data would not fit."""

from __future__ import annotations

import mmap
from collections.abc import Callable
from typing import Final

from zetcd.core.apply.tables import has_checksums
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table
from zetcd.core.mvcc.compression import RATIO_MAX, plain_size
from zetcd.errors import NotCapable

#: Number of record bytes to read per step.
_STEP_BYTES: Final = 512 * 1024
#: Each record counts as at least this many bytes toward the per-step limit.
_RECORD_COST_BYTES: Final = 1024
#: Upper bound on the per-record overhead from LMDB headers, the row key and encryption.
_OVERHEAD_BYTES: Final = 72
#: Maximum factor by which the store can grow when decompressed. This is twice the compression ratio, because a record
#: slightly larger than half a page occupies a whole page.
_GROWTH_MAX: Final = 2 * RATIO_MAX
#: Fraction of the quota that the converted store may use. The remainder is headroom for writes.
_FILL_MAX: Final = 0.9
_MIB: Final = 1024 * 1024


class DowngradeSpaceCheck:
    """Scans the key history incrementally to check whether the decompressed store would fit within its quota."""

    def __init__(self, quota_bytes: int, on_done: Callable[[NotCapable | None], None]) -> None:
        """Set up the check. ``on_done`` is called with an error, or with None if the store will fit.

        A quota of 0 or less means no limit.
        """
        self._quota_bytes = quota_bytes
        self._on_done = on_done
        self._next_key = b"\0"
        self._growth_bytes = 0

    def step(self, backend: Backend) -> bool:
        """Scan the next batch of records, and return whether the check has finished."""
        if 0 < self._quota_bytes < _GROWTH_MAX * backend.size(self._quota_bytes).used_bytes:
            with backend.read() as transaction:
                if has_checksums(transaction) and self._read_more(transaction):
                    return False
        self._on_done(self._refusal(backend.size().used_bytes) if self._growth_bytes else None)
        return True

    def _read_more(self, transaction: ReadTransaction) -> bool:
        """Add up how much the next batch of records would grow if decompressed. Return whether more records remain."""
        done = 0
        for key, record in (
            transaction.table(Table.REV).left_compressed().scan(self._next_key, None)
        ):
            if done >= _STEP_BYTES:
                self._next_key = key
                return True
            done += max(len(record), _RECORD_COST_BYTES)
            self._growth_bytes += _growth(len(record), plain_size(record))
        return False

    def _refusal(self, used_bytes: int) -> NotCapable | None:
        needed = used_bytes + self._growth_bytes
        if needed <= _FILL_MAX * self._quota_bytes:
            return None
        wanted = (int(needed / _FILL_MAX) // _MIB + 1) * _MIB
        return NotCapable(
            f"the target version does not compress values, so the store would grow from {used_bytes} to about "
            f"{needed} bytes, but quota-backend-bytes is {self._quota_bytes}. Compact the store, or raise the "
            f"quota on every member to at least {wanted}. Each member also needs enough disk space for the "
            "larger store"
        )


def _growth(stored_bytes: int, plain_bytes: int) -> int:
    """Return an upper bound on the extra space needed to store a record without compressing or splitting it."""
    page, size = mmap.PAGESIZE, plain_bytes + _OVERHEAD_BYTES
    if 2 * size > page:
        return -(-size // page) * page - stored_bytes
    return 0 if plain_bytes == stored_bytes else page // (page // size) - stored_bytes
