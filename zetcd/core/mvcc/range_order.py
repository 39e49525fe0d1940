"""Applies a range request's revision filters and sort order.

Instead of sorting the keys themselves, this module sorts a short record for each key:

    sort field │ position in key order (4 bytes) │ revision of the key's record (12 bytes)

Because each sort record includes the key's position, ties remain in key order in both sort directions, as in etcd.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Final

from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.reading import BYTES_PER_WORK, ReadContext
from zetcd.core.mvcc.record import decode_record
from zetcd.core.mvcc.revision import MAIN_MAX, SUB_MAX, pack_key, unpack_entry
from zetcd.core.mvcc.sorter import Sorter, inverted, terminated
from zetcd.core.mvcc.view import IndexHit
from zetcd.messages.kv import KeyValue, RangeRequest, SortOrder, SortTarget

#: Number of values to read at a time. This amounts to 12 MiB if every value is at the request size limit.
VALUE_BATCH_KEYS: Final = 8
#: Number of keys in the first batch of a sort pass. It is small because most sorted ranges are short queues of lock
#: waiters.
_BATCH_KEYS_FIRST: Final = 64
#: Maximum number of keys in each batch after the first.
_BATCH_KEYS_MAX: Final = 1_024

_POSITION: Final = struct.Struct(">I")
#: Layout of the first two fields of an index entry, which are the bitwise complements of the main revision and the
#: sub-revision.
_CHANGE: Final = struct.Struct(">QI")
_CHANGE_BYTES: Final = _CHANGE.size
#: The offset of each 8-byte sort field in an index entry.
_FIELD_AT: Final = {SortTarget.MOD: 0, SortTarget.CREATE: 12, SortTarget.VERSION: 20}


def is_filtered(request: RangeRequest) -> bool:
    """Return whether a request has a revision filter."""
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def is_limited_before_sorting(request: RangeRequest) -> bool:
    """Return whether the limit is applied before sorting, while the results are still in key order.

    If a request has a sort target but no sort order, etcd sorts only the first ``limit + 1`` keys.
    """
    return request.limit > 0 and request.sort_order is SortOrder.NONE and not is_filtered(request)


def filter_by_revision(request: RangeRequest, found: list[IndexHit]) -> list[IndexHit]:
    """Return the keys that pass the revision filters."""
    return [item for item in found if _passes(request, item[1])]


def _passes(request: RangeRequest, entry: bytes) -> bool:
    head = unpack_entry(entry)
    modified, created = MAIN_MAX - head[0], head[2]
    return bool(
        (not request.max_mod_revision or modified <= request.max_mod_revision)
        and (not request.min_mod_revision or modified >= request.min_mod_revision)
        and (not request.max_create_revision or created <= request.max_create_revision)
        and (not request.min_create_revision or created >= request.min_create_revision)
    )


def read_changes(
    reading: ReadContext, found: list[IndexHit], *, is_sizing: bool = False
) -> list[KeyValue]:
    """Read the key-value pairs for the given index entries. Only the first 12 bytes of each entry are needed."""
    changes = [_CHANGE.unpack_from(entry) for _, entry in found]
    places = [pack_key(MAIN_MAX - change[0], SUB_MAX - change[1]) for change in changes]
    records = reading.view.records(found, places, is_sizing=is_sizing)
    return [
        decode_record(MAIN_MAX - change[0], record)
        for change, record in zip(changes, records, strict=True)
    ]


def value_batch_size(read_bytes: int, read_count: int, bytes_max: int) -> int:
    """Return how many values to read next, using smaller batches after large values to avoid wasted reads."""
    if not read_count:
        return 2
    fitting = (bytes_max - read_bytes) * read_count // max(read_bytes, 1)
    return max(1, min(VALUE_BATCH_KEYS, fitting + 1))


class SortedKeys:
    """Sorts the keys of a range by a field other than the key, and returns at most ``limit + 1`` of them."""

    def __init__(self, reading: ReadContext, request: RangeRequest) -> None:
        self._reading = reading
        self._request = request
        #: The key scan used by the latest sort pass.
        self.scan = KeyScan(reading, request.key, request.range_end)
        limit = request.limit + 1 if request.limit > 0 else 0
        self._sorter = Sorter(self._records, reading, reading.sort_bytes_max, limit)

    @property
    def is_done(self) -> bool:
        """Whether all sorted keys have been returned."""
        return self._sorter.is_done

    def take(self, keys_max: int) -> list[IndexHit]:
        """Advance the sort by one step and return the next entries for `read_changes`. Their keys are left empty."""
        return [(b"", record[-_CHANGE_BYTES:]) for record in self._sorter.take(keys_max)]

    def _records(self) -> Iterator[list[bytes]]:
        """Start a new scan, and yield the records to sort."""
        request = self._request
        scan = self.scan = KeyScan(self._reading, request.key, request.range_end)
        is_cut, has_filter = is_limited_before_sorting(request), is_filtered(request)
        position, batch_keys = 0, _BATCH_KEYS_FIRST
        while not scan.is_done and not (is_cut and position > request.limit):
            found = scan.take(batch_keys)
            batch_keys = min(2 * batch_keys, _BATCH_KEYS_MAX)
            self._reading.work += len(found) // 2
            if has_filter:
                found = filter_by_revision(request, found)
            if is_cut:
                found = found[: request.limit + 1 - position]
            step = VALUE_BATCH_KEYS if request.sort_target is SortTarget.VALUE else _BATCH_KEYS_MAX
            for at in range(0, len(found) or 1, step):
                yield self._records_of(found[at : at + step], position + at)
            position += len(found)

    def _records_of(self, found: list[IndexHit], first: int) -> list[bytes]:
        target = self._request.sort_target
        if target is SortTarget.VALUE:
            fields = [terminated(kv.value) for kv in read_changes(self._reading, found)]
            self._reading.work += len(fields) + 2 * sum(map(len, fields)) // BYTES_PER_WORK
        else:
            at = _FIELD_AT[target]
            fields = [entry[at : at + 8] for _, entry in found]
        # The mod revision already sorts in descending order, because index entries store it inverted.
        if (self._request.sort_order is SortOrder.DESCEND) != (target is SortTarget.MOD):
            fields = [inverted(field) for field in fields]
        pack = _POSITION.pack
        return [
            field + pack(first + number) + found[number][1][:_CHANGE_BYTES]
            for number, field in enumerate(fields)
        ]
