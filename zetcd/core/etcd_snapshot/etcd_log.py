"""Reads etcd's write-ahead log to find changes that have not reached etcd's store yet.

etcd acknowledges a write once it is in the log, but commits it to the store up to 100 ms later. If etcd is killed in
between, it recovers the missing writes from the log. Each log file is a sequence of frames:

    length (8 bytes, little-endian; top byte = padding size) | walpb.Record | padding to 8 bytes

etcd does not sync the commit index to disk, so the value in the log is unreliable and any entry may have been
acknowledged.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from zetcd.common.varint import read_fields
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader

#: Matches a log file name, which consists of a sequence number and the file's first index, both in hexadecimal.
FILE_NAME: Final = re.compile(r"[0-9a-f]{16}-([0-9a-f]{16})\.wal", re.ASCII)
_LENGTH_BYTES: Final = 8
#: An upper bound on the size of a valid record. etcd's log files are 64 MB, but the last record in a file may extend
#: beyond that size.
_RECORD_BYTES_MAX: Final = 1 << 30
#: Values of the type field in a walpb.Record.
_ENTRY, _SNAPSHOT = 2, 5
#: Field numbers of the InternalRaftRequest operations that modify the data being imported: put, delete, transaction,
#: compaction, lease grant and revoke, enabling and disabling authentication, and changes to users and roles.
_CHANGES: Final = frozenset(
    (4, 5, 6, 7, 8, 9, 1000, 1011, 1100, 1102, 1103, 1104, 1105, 1200, 1201, 1203, 1204)
)
#: v2 API requests use the same field numbers, but can be recognized by the method name in field 2.
_V2_METHODS: Final = (b"PUT", b"POST", b"DELETE", b"QGET", b"SYNC")

Read = Callable[[int], bytes]


class UnappliedEntries(NamedTuple):
    """A summary of the entries in etcd's log that have not been applied to its store."""

    #: Number of entries that change keys, leases or users.
    changes: int
    #: Whether the log starts after a snapshot that has not been loaded into the store.
    is_behind_snapshot: bool
    #: The last index in the log, or 0 if the log contains no entries or snapshots.
    last_index: int


def consistent_index(reader: BoltReader) -> int:
    """Return the index of the last log entry that was applied to etcd's store."""
    return int.from_bytes(reader.get(buckets.META, buckets.CONSISTENT_INDEX) or b"", "big")


def files_after(names: Iterable[str], index: int) -> list[str]:
    """Return the sorted names of the log files that may contain entries after ``index``."""
    matches = [match for name in sorted(names) if (match := FILE_NAME.fullmatch(name))]
    earlier = [place for place, match in enumerate(matches) if int(match[1], 16) <= index]
    return [match[0] for match in matches[max(earlier, default=0) :]]


def unapplied(files: Iterable[Read], index: int) -> UnappliedEntries:
    """Read the log ``files`` and summarize the entries after ``index``."""
    changes: list[int] = []
    snapshot_index = last_index = 0
    for read in files:
        for kind, fields in _records(read):
            if kind == _SNAPSHOT:
                snapshot_index = max(snapshot_index, _number(fields, 1))
                continue
            last_index = _number(fields, 3)
            # An entry from a newer leader overwrites all existing entries from its index onward.
            while changes and changes[-1] >= last_index:
                changes.pop()
            if last_index > index and _is_change(fields):
                changes.append(last_index)
    return UnappliedEntries(len(changes), snapshot_index > index, max(last_index, snapshot_index))


def is_unstarted(files: Iterable[Read]) -> bool:
    """Return whether the log ``files`` add members in term 1, as etcdutl's restore does, and no leader has followed."""
    has_members = False
    for read in files:
        for kind, entry in _records(read):
            if kind == _ENTRY:
                if not _number(entry, 1) or _number(entry, 2) != 1:
                    return False
                has_members = True
    return has_members


def v2_requests(files: Iterable[Read], index: int) -> Iterator[dict[int, int | bytes]]:
    """Yield the fields of each v2 API request after ``index`` in the log ``files``."""
    for read in files:
        for kind, entry in _records(read):
            if kind == _ENTRY and not _number(entry, 1) and _number(entry, 3) > index:
                with suppress(ValueError):
                    request = dict(read_fields(_bytes(entry, 4)))
                    if request.get(2) in _V2_METHODS:
                        yield request


def _records(read: Read) -> Iterator[tuple[int, dict[int, int | bytes]]]:
    """Yield the type and fields of each entry and snapshot record. Stop at zero padding or a torn write."""
    while frame := int.from_bytes(read(_LENGTH_BYTES), "little"):
        length = frame & (1 << 56) - 1
        if length > _RECORD_BYTES_MAX:
            return
        content = read(length)
        read(frame >> 56 & 7)
        try:
            record = dict(read_fields(content))
            kind = _number(record, 1)
            if kind in (_ENTRY, _SNAPSHOT) and len(content) == length:
                yield kind, dict(read_fields(_bytes(record, 3)))
        except ValueError:
            return


def _is_change(entry: dict[int, int | bytes]) -> bool:
    if _number(entry, 1):
        # The entry is a membership change.
        return False
    try:
        request = dict(read_fields(_bytes(entry, 4)))
    except ValueError:
        return True
    return request.get(2) not in _V2_METHODS and not _CHANGES.isdisjoint(request)


def _number(fields: dict[int, int | bytes], field: int) -> int:
    value = fields.get(field, 0)
    return value if isinstance(value, int) else 0


def _bytes(fields: dict[int, int | bytes], field: int) -> bytes:
    value = fields.get(field, b"")
    return value if isinstance(value, bytes) else b""
