"""Encodes and decodes record keys and index entries, both of which identify a change to a key.

A change is identified by its main revision, which is assigned per transaction, and its sub-revision, which starts at 0
in each transaction. Records are sorted by revision so that history can be read in order. Index entries store the
bitwise complement of the revision, so they sort newest first and a key's first entry is its latest state.
"""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

from zetcd.common.scalars import Revision

#: The maximum main revision. Index entries store ``MAIN_MAX - main`` so that the newest entry sorts first.
MAIN_MAX: Final = 2**64 - 1
#: The maximum sub-revision. Index entries store ``SUB_MAX - sub``.
SUB_MAX: Final = 2**32 - 1

#: Flag indicating that the change deleted the key.
TOMBSTONE: Final = 1
#: Flag indicating that the key is attached to a lease.
HAS_LEASE: Final = 2

_KEY: Final = struct.Struct(">QQ")
#: Layout of an index entry: inverted main revision, inverted sub-revision, create revision, version and flags.
_ENTRY: Final = struct.Struct(">QIQQB")
#: Size in bytes of an index entry.
ENTRY_BYTES: Final = _ENTRY.size
#: Offset of the flags byte within an index entry.
ENTRY_FLAGS: Final = ENTRY_BYTES - 1

#: ``pack_key(main, sub)`` encodes a record key.
pack_key = _KEY.pack
#: ``unpack_key(key)`` decodes a record key into ``(main, sub)``.
unpack_key = _KEY.unpack
#: ``pack_entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags)`` encodes an index entry. See
#: `entry_of`.
pack_entry = _ENTRY.pack
#: Inverse of `pack_entry`.
unpack_entry = _ENTRY.unpack


class Entry(NamedTuple):
    """A decoded index entry, which provides a key's metadata at one revision without a record lookup."""

    main: Revision
    sub: int
    create_revision: Revision
    version: int
    flags: int


def entry_of(
    main: Revision, sub: int, create_revision: Revision, version: int, flags: int
) -> bytes:
    """Encode an index entry."""
    return pack_entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags)


def decode_entry(entry: bytes) -> Entry:
    """Decode an index entry."""
    main, sub, create_revision, version, flags = unpack_entry(entry)
    return Entry(MAIN_MAX - main, SUB_MAX - sub, create_revision, version, flags)


def entry_bound(revision: Revision) -> bytes:
    """Return the seek target for finding a key's newest index entry at or before ``revision``."""
    return pack_entry(MAIN_MAX - revision, 0, 0, 0, 0)


def older_bound(main: Revision, sub: int) -> bytes:
    """Return the seek target for finding a key's newest index entry before ``(main, sub)``."""
    if sub > 0:
        return pack_entry(MAIN_MAX - main, SUB_MAX - sub + 1, 0, 0, 0)
    return pack_entry(MAIN_MAX - main + 1, 0, 0, 0, 0)


def record_key_of(entry: bytes) -> bytes:
    """Return the key of the record that an index entry points to."""
    main, sub, _, _, _ = unpack_entry(entry)
    return pack_key(MAIN_MAX - main, SUB_MAX - sub)
