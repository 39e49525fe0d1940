"""Defines etcd's bucket and key names, and its encoding of revisions."""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

from zetcd.common.scalars import Revision
from zetcd.errors import CorruptSnapshot

KEY: Final = b"key"
META: Final = b"meta"
LEASE: Final = b"lease"
ALARM: Final = b"alarm"
CLUSTER: Final = b"cluster"
MEMBERS: Final = b"members"
MEMBERS_REMOVED: Final = b"members_removed"
AUTH: Final = b"auth"
AUTH_USERS: Final = b"authUsers"
AUTH_ROLES: Final = b"authRoles"
#: A zetcd-specific bucket that exists only if limits are configured. etcd and its tools ignore unknown buckets.
LIMITS: Final = b"zetcdLimits"

CONSISTENT_INDEX: Final = b"consistent_index"
TERM: Final = b"term"
CONF_STATE: Final = b"confState"
STORAGE_VERSION: Final = b"storageVersion"
SCHEDULED_COMPACT: Final = b"scheduledCompactRev"
FINISHED_COMPACT: Final = b"finishedCompactRev"
CLUSTER_VERSION: Final = b"clusterVersion"
AUTH_ENABLED: Final = b"authEnabled"
AUTH_REVISION: Final = b"authRevision"

#: Size of the digest at the end of a snapshot file.
DIGEST_BYTES: Final = 32
#: The length of the data that precedes the digest is always a multiple of this size.
SECTOR_BYTES: Final = 512

_REVISION: Final = struct.Struct(">QcQ")
_TOMBSTONE: Final = b"t"
_SEPARATOR: Final = b"_"
#: etcd stores revisions as signed 64-bit integers.
_REVISION_MAX: Final = 2**63 - 1
_SUB_MAX: Final = 2**32 - 1


class BucketRevision(NamedTuple):
    """The decoded key of a record in the KEY bucket."""

    main: Revision
    sub: int
    is_tombstone: bool = False


def encode_revision(main: Revision, sub: int = 0, *, is_tombstone: bool = False) -> bytes:
    """Encode a revision as a key for the KEY bucket."""
    return _REVISION.pack(main, _SEPARATOR, sub) + (_TOMBSTONE if is_tombstone else b"")


def decode_revision(key: bytes) -> BucketRevision:
    """Decode a revision from a key in the KEY bucket.

    Raises:
        CorruptSnapshot: the key is malformed.
    """
    tail = key[_REVISION.size :]
    if len(key) < _REVISION.size or tail not in (b"", _TOMBSTONE):
        raise CorruptSnapshot(f"{key!r} is not a valid revision")
    main, separator, sub = _REVISION.unpack_from(key)
    if separator != _SEPARATOR or main > _REVISION_MAX or sub > _SUB_MAX:
        raise CorruptSnapshot(f"{key!r} is not a valid revision")
    return BucketRevision(main, sub, bool(tail))
