"""Caches the key-value pairs read by range requests, since most range requests repeat a recent one.

An index entry always refers to the same change, so cached data never becomes stale, and a cache hit only requires
reading the index. All readers of a store share one cache.
"""

from __future__ import annotations

from typing import Final

from zetcd.messages.kv import KeyValue

#: The cache is cleared when it reaches this size.
_BYTES_MAX: Final = 8 * 1024 * 1024
#: Memory overhead of each cache entry, excluding the key and value.
_KEY_COST_BYTES: Final = 250
#: Maximum size of a cached value. Larger values are not cached, because reading them costs little more than copying
#: them.
_VALUE_BYTES_MAX: Final = 4 * 1024


class RecentKeys:
    """A cache that maps index entries to key-value pairs."""

    __slots__ = ("_bytes", "_kvs")

    def __init__(self) -> None:
        self._kvs: dict[bytes, KeyValue] = {}
        self._bytes = 0

    def get_many(self, entries: list[bytes]) -> list[KeyValue | None]:
        """Return the cached key-value pair for each index entry, with None for each cache miss."""
        get = self._kvs.get
        return [get(entry) for entry in entries]

    def put(self, entry: bytes, kv: KeyValue) -> None:
        """Cache the key-value pair for an index entry."""
        if len(kv.value) > _VALUE_BYTES_MAX:
            return
        if self._bytes > _BYTES_MAX:
            self._kvs.clear()
            self._bytes = 0
        self._kvs[entry] = kv
        self._bytes += _KEY_COST_BYTES + len(kv.key) + len(kv.value)
