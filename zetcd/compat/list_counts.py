"""Keeps a class that programs could import from `zetcd.core.mvcc.range` up to 0.10.0. zetcd no longer uses it."""

from __future__ import annotations

from typing import Final

_COUNTS_MAX: Final = 1_024


class ListCounts:
    """Remembers the latest counts of key ranges at a revision."""

    def __init__(self) -> None:
        self._remaining: dict[tuple[int, bytes, bytes], int] = {}

    def record(self, revision: int, key: bytes, range_end: bytes, left: int) -> None:
        self._remaining[revision, key, range_end] = left
        if len(self._remaining) > _COUNTS_MAX:
            del self._remaining[next(iter(self._remaining))]

    def remaining(self, revision: int, key: bytes, range_end: bytes) -> int | None:
        return self._remaining.get((revision, key, range_end))
