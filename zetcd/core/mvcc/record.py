"""Defines the format of the change records in the `rev` table.

    0                8         16      24      25            29
    +----------------+---------+-------+-------+-------------+-----+-------+
    | create revision| version | lease | flags | key length  | key | value |
    +----------------+---------+-------+-------+-------------+-----+-------+

All integers are big-endian. The lease id is signed, as in etcd. Each record is keyed by its main revision and
sub-revision.
"""

from __future__ import annotations

import struct
from typing import Final

from zetcd.common.scalars import LeaseID, Revision
from zetcd.core.mvcc.revision import TOMBSTONE
from zetcd.messages.kv import Event, EventType, KeyValue

_HEADER: Final = struct.Struct(">QQqBI")
#: Size of the header, which precedes the key.
HEADER_BYTES: Final = _HEADER.size
#: Offset of the flags byte within a record.
FLAGS_AT: Final = 24

#: ``pack_header(create_revision, version, lease, flags, key_length)`` encodes the header that precedes the key and
#: value.
pack_header = _HEADER.pack
#: ``unpack_header(record)`` is the inverse of `pack_header`.
unpack_header = _HEADER.unpack_from


def decode_record(main: Revision, record: bytes) -> KeyValue:
    """Decode a record written at revision ``main`` into a key-value pair."""
    create_revision, version, lease, _, key_length = unpack_header(record)
    end = HEADER_BYTES + key_length
    return KeyValue(record[HEADER_BYTES:end], create_revision, main, version, record[end:], lease)


def key_of(record: bytes) -> bytes:
    """Return the full key stored in a record."""
    return record[HEADER_BYTES : HEADER_BYTES + unpack_header(record)[4]]


def lease_of(record: bytes) -> LeaseID:
    """Return the lease id stored in a record, or 0 if the key has no lease."""
    lease: int = unpack_header(record)[2]
    return lease


def event_of(main: Revision, record: bytes) -> Event:
    """Convert a record to a watch event."""
    kv = decode_record(main, record)
    is_tombstone = unpack_header(record)[3] & TOMBSTONE
    return Event(EventType.DELETE if is_tombstone else EventType.PUT, kv)
