"""Computes the status and the hash of a snapshot file without restoring it."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Revision
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.buckets import decode_revision
from zetcd.core.etcd_snapshot.protobuf import decode_key_value
from zetcd.errors import Compacted, CorruptSnapshot, FutureRev

#: Key-value pairs are hashed in chunks of this size, because the overhead of a call exceeds the cost of hashing a small
#: pair.
_CHUNK_BYTES: Final = 64 * 1024


class SnapshotStatus(NamedTuple):
    """The values reported by ``etcdutl snapshot status``."""

    #: CRC-32C of all bucket names, keys and values.
    hash: int
    revision: Revision
    #: Number of keys, excluding deleted ones.
    total_key: int
    #: Total size of all pages, in bytes.
    total_size: int
    #: etcd's storage version, or "" if the file predates etcd 3.6.
    version: str


class SnapshotHash(NamedTuple):
    """The values reported by ``etcdutl hashkv``."""

    hash: int
    hash_revision: Revision
    compact_revision: Revision


class _Crc:
    """Computes a CRC-32C over many small chunks by hashing them in batches."""

    def __init__(self) -> None:
        self._crc = 0
        self._chunks: list[bytes] = []
        self._size = 0

    def add(self, *chunks: bytes) -> None:
        for chunk in chunks:
            self._chunks.append(chunk)
            self._size += len(chunk)
        if self._size >= _CHUNK_BYTES:
            self.value()

    def value(self) -> int:
        self._crc = google_crc32c.extend(self._crc, b"".join(self._chunks))
        self._chunks.clear()
        self._size = 0
        return self._crc


def status_of(reader: BoltReader) -> SnapshotStatus:
    """Read an entire snapshot file and return its status.

    Raises:
        CorruptSnapshot: the file is damaged.
    """
    crc = _Crc()
    revision = 0
    # Track short hashes instead of full keys to save memory. In the rare case of a collision, the key count is too low
    # by one.
    live: set[bytes] = set()
    for name in reader.names():
        crc.add(name)
        for key, value in reader.bucket(name):
            crc.add(key, value)
            if name == buckets.KEY:
                revision, _, is_tombstone = decode_revision(key)
                place = blake2b(decode_key_value(value).key, digest_size=8).digest()
                (live.discard if is_tombstone else live.add)(place)
    version = reader.get(buckets.META, buckets.STORAGE_VERSION) or b""
    return SnapshotStatus(
        crc.value(), revision, len(live), reader.data_bytes, version.decode("ascii", "replace")
    )


def hash_kv(reader: BoltReader, revision: Revision = 0) -> SnapshotHash:
    """Compute etcd's HashKV for a snapshot file up to ``revision`` (0 means the latest revision).

    Raises:
        CorruptSnapshot: the file is damaged or contains an unfinished compaction.
        FutureRev, Compacted: the file does not contain the requested revision.
    """
    compacted = [
        reader.get(buckets.META, key) or buckets.encode_revision(0)
        for key in (buckets.SCHEDULED_COMPACT, buckets.FINISHED_COMPACT)
    ]
    scheduled, finished = (decode_revision(each).main for each in compacted)
    if scheduled != finished:
        raise CorruptSnapshot(
            f"the file contains an unfinished compaction at revision {scheduled}; restore the file to compute "
            "its hash"
        )
    if 0 < revision < finished:
        raise Compacted
    latest, changed = _changes_since(reader, finished, revision)
    latest = max(latest, finished, 1)
    if revision > latest:
        raise FutureRev
    return SnapshotHash(
        _hash_records(reader, finished, revision or latest, changed),
        revision or latest,
        finished or -1,
    )


def _changes_since(
    reader: BoltReader, compact_revision: Revision, revision: Revision
) -> tuple[Revision, dict[bytes, bool]]:
    """Return the latest revision and the keys that have changed since the last compaction.

    Each key is mapped to True if it has been deleted.
    """
    latest = 0
    changed: dict[bytes, bool] = {}
    for key, value in reader.bucket(buckets.KEY):
        latest, _, is_tombstone = decode_revision(key)
        if latest > compact_revision and not 0 < revision < latest:
            changed[_key_hash(value)] = is_tombstone
    return latest, changed


def _hash_records(
    reader: BoltReader,
    compact_revision: Revision,
    revision: Revision,
    changed: Mapping[bytes, bool],
) -> int:
    """Hash the records up to ``revision``.

    As in etcd, a record that survived compaction is included in the hash only if it is still the latest version of its
    key at ``revision``. This rule does not apply if all keys have been deleted.
    """
    counted, everything = _Crc(), _Crc()
    has_live = not all(changed.values())
    for crc in (counted, everything):
        crc.add(buckets.KEY)
    for key, value in reader.bucket(buckets.KEY):
        main, _, is_tombstone = decode_revision(key)
        if main > revision:
            break
        everything.add(key, value)
        is_kept = not is_tombstone and (main > compact_revision or _key_hash(value) not in changed)
        has_live = has_live or (is_kept and main <= compact_revision)
        if main > compact_revision or is_kept:
            counted.add(key, value)
    return counted.value() if compact_revision and has_live else everything.value()


def _key_hash(value: bytes) -> bytes:
    """Return a short hash of a record's key."""
    return blake2b(decode_key_value(value).key, digest_size=16).digest()
