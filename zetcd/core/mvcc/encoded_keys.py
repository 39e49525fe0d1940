"""Caches the wire encoding of the key-value pairs returned by range requests.

As in `recent`, cached data never becomes stale, because an index entry always refers to the same change. A range over
cached keys only has to read the index, and does not create any `KeyValue` objects. Readers that use the same store and
the same encoding share a cache.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.core.mvcc.range_order import read_changes, value_batch_size
from zetcd.core.mvcc.reading import ReadContext
from zetcd.core.mvcc.revision import ENTRY_FLAGS
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.messages.kv import KeyValue

#: The cache is cleared when it reaches this size.
BYTES_MAX: Final = 16 * 1024 * 1024
#: A range adds only its first keys to the cache, up to this size, so that it does not evict its own entries.
_RANGE_BYTES_MAX: Final = BYTES_MAX * 7 // 8
#: Memory overhead of each cache entry, excluding the encoded data.
_KEY_COST_BYTES: Final = 200
#: Maximum size of a cached key-value pair. Larger pairs are not cached, because encoding them costs little more than
#: copying them.
_CACHED_BYTES_MAX: Final = 8 * 1024


def fits_cache(keys_count: int, size: int) -> bool:
    """Return whether a range that has returned this many keys and bytes may still add to the cache."""
    return size + _KEY_COST_BYTES * keys_count < _RANGE_BYTES_MAX


class _Encoded:
    """The cached encoding of one revision of a key."""

    __slots__ = ("encoded_kv", "size")

    def __init__(self, encoded_kv: bytes, size: int) -> None:
        self.encoded_kv = encoded_kv
        #: Combined size of the key and the value.
        self.size = size


class EncodedKeys:
    """A cache that maps index entries to encoded key-value pairs."""

    __slots__ = ("_cache", "encode", "held_bytes")

    def __init__(self, encode: Callable[[KeyValue], bytes]) -> None:
        """Create an empty cache that uses ``encode`` to encode each key-value pair."""
        self.encode = encode
        self._cache: dict[bytes, _Encoded] = {}
        self.held_bytes = 0

    def read(
        self, reading: ReadContext, found: list[IndexHit], bytes_max: int, *, caches: bool = True
    ) -> tuple[list[bytes], int]:
        """Encode items from the start of ``found`` up to the size limit. Return the pairs and their total size.

        The result is limited to ``bytes_max``, but always contains at least one pair. New encodings are added to the
        cache only if ``caches`` is set.
        """
        kept = self._cache
        known = [kept.get(entry) for _, entry in found]
        encoded_kvs: list[bytes] = []
        total = 0
        for position, each in enumerate(known):
            if each is None:
                end = min(len(found), position + value_batch_size(total, position, bytes_max))
                each = self._fill(reading, found, known, range(position, end), caches)
            if total + each.size > bytes_max and encoded_kvs:
                break
            total += each.size
            encoded_kvs.append(each.encoded_kv)
        return encoded_kvs, total

    def read_keys(self, view: View, found: list[IndexHit], *, caches: bool) -> list[bytes]:
        """Encode all items of ``found`` without their values. They are cached under a shortened index entry."""
        encoded_kvs: list[bytes] = []
        for key, entry in found:
            each = self._cache.get(entry[:ENTRY_FLAGS])
            if each is None:
                each = _Encoded(self.encode(view.key_only(key, entry)), len(key))
                if caches:
                    self._add_to_cache(entry[:ENTRY_FLAGS], each)
            encoded_kvs.append(each.encoded_kv)
        return encoded_kvs

    def _fill(
        self,
        reading: ReadContext,
        found: list[IndexHit],
        known: list[_Encoded | None],
        portion: range,
        caches: bool,
    ) -> _Encoded:
        """Read and encode the keys in ``portion`` that are missing from ``known``. Return the first new encoding."""
        missing = [at for at in portion if known[at] is None]
        kvs = read_changes(reading, [found[at] for at in missing], is_sizing=reading.is_sizing)
        for number, kv in enumerate(kvs):
            at = missing[number]
            each = known[at] = _Encoded(self.encode(kv), len(kv.key) + len(kv.value))
            if caches and not reading.is_sizing:
                self._add_to_cache(found[at][1], each)
        first = known[missing[0]]
        assert first is not None
        return first

    def _add_to_cache(self, entry: bytes, each: _Encoded) -> None:
        if each.size > _CACHED_BYTES_MAX:
            return
        size = _KEY_COST_BYTES + len(each.encoded_kv)
        if self.held_bytes + size > BYTES_MAX:
            self._cache.clear()
            self.held_bytes = 0
        self._cache[entry] = each
        self.held_bytes += size
