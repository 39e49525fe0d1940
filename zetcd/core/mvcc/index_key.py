"""Converts user keys of any length to index keys.

LMDB limits keys to 511 bytes. A *plain* key, of up to `PLAIN_BYTES_MAX` bytes, is used as the index key unchanged. A
*long* key is indexed by its first `PLAIN_BYTES_MAX` bytes followed by the SHA-256 of the full key, and the full key is
stored in the record. The following example uses a limit of 3 instead of 470:

    key        "ab"    "abc"   "abcz"       "abca"       "abd"
    index key  "ab"    "abc"   "abc"+H(..)  "abc"+H(..)  "abd"

Invariants
    - A long index key is exactly `LONG_BYTES` bytes and a plain one is at most `PLAIN_BYTES_MAX`, so
    the two kinds can always be distinguished.
    - Keys with the same first `PLAIN_BYTES_MAX` bytes are adjacent in the index. The plain key comes first, followed by
      the group of long keys, which are ordered by hash instead of by key. Code that reads in key order must sort each
      group by full key.
"""

from __future__ import annotations

import hashlib
from typing import Final

#: Maximum length in bytes of a key that is stored in the index without hashing.
PLAIN_BYTES_MAX: Final = 470
#: Size of the index key for any key that exceeds `PLAIN_BYTES_MAX`.
LONG_BYTES: Final = PLAIN_BYTES_MAX + 32
#: Range end that means "to the end of the key space".
TO_END: Final = b"\0"


def index_key(key: bytes) -> bytes:
    """Return the index key of ``key``."""
    if len(key) <= PLAIN_BYTES_MAX:
        return key
    return key[:PLAIN_BYTES_MAX] + hashlib.sha256(key).digest()


def scan_bounds(key: bytes, range_end: bytes) -> tuple[bytes, bytes | None]:
    """Return index bounds ``[start, stop)`` that cover every key in ``[key, range_end)``.

    The bounds may also cover keys outside the range. If either end is a long key, all long keys with the same prefix
    are included, and the caller must filter them by full key. A ``range_end`` of a single zero byte means that there is
    no upper bound.
    """
    start = key[:PLAIN_BYTES_MAX]
    if range_end == TO_END:
        return start, None
    if len(range_end) <= PLAIN_BYTES_MAX:
        return start, range_end
    return start, range_end[:PLAIN_BYTES_MAX] + b"\xff" * (LONG_BYTES - PLAIN_BYTES_MAX + 1)


def has_plain_bounds(key: bytes, range_end: bytes) -> bool:
    """Return whether the result of `scan_bounds` covers exactly the keys in ``[key, range_end)``."""
    return max(len(key), len(range_end)) <= PLAIN_BYTES_MAX
