"""Executes a `RangeRequest` (etcd's KV.Range), either all at once or in steps with limited work and memory.

A range read finds the live keys in the index, applies the revision filters, sorts the keys and applies the limit. Only
then does it read the values. To count the keys beyond the limit, it uses the stored per-block totals instead of
scanning.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import Revision, Term
from zetcd.core.mvcc.encoded_keys import EncodedKeys, fits_cache
from zetcd.core.mvcc.key_count import BLOCK_KEYS
from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.range_order import (
    VALUE_BATCH_KEYS,
    SortedKeys,
    filter_by_revision,
    is_filtered,
    is_limited_before_sorting,
    read_changes,
    value_batch_size,
)
from zetcd.core.mvcc.reading import BYTES_PER_WORK, SORT_BYTES_MAX, ReadContext
from zetcd.core.mvcc.recent import RecentKeys
from zetcd.core.mvcc.revision import ENTRY_FLAGS, HAS_LEASE
from zetcd.core.mvcc.view import IndexHit, View
from zetcd.messages.kv import (
    KeyValue,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    SortOrder,
    SortTarget,
)

#: Maximum number of keys that a `RangeCursor` visits per step when all that remains is to count keys.
COUNT_STEP_KEYS_MAX: Final = 10_000
#: The step that returns the final keys may scan up to this many keys to compute the total count. This is enough to
#: cover the partial blocks at both ends of the range.
_EDGE_KEYS_MAX: Final = 4 * BLOCK_KEYS
#: Maximum number of work units to spend searching for keys in one step.
_SEARCH_WORK_MAX: Final = 512
#: Maximum number of index keys to read per batch.
_BATCH_KEYS_MAX: Final = 2_048

#: The chunk size used by `execute_range`, in bytes.
_FULL_READ_CHUNK_BYTES: Final = 16 * 1024 * 1024


def execute_range(view: View, request: RangeRequest, *, raft_term: Term = 0) -> RangeResponse:
    """Execute a range request in a single call, regardless of its size.

    Args:
        view: The key space to read.
        request: The request to execute. It must have passed `validation.check_range`.
        raft_term: The term to report in the response header.

    Raises:
        Compacted, FutureRev: see `View.resolve_revision`.
    """
    header = ResponseHeader(view.state.current_revision, raft_term)
    if not (request.range_end or request.keys_only or request.count_only or is_filtered(request)):
        # Fast path for single-key reads, which are by far the most common.
        kv = view.get(request.key, view.resolve_revision(request.revision))
        if kv is None:
            return RangeResponse(header, (), more=False, count=0)
        return RangeResponse(header, (kv,), more=False, count=1)
    cursor = RangeCursor(request, is_pinned=False)
    kvs: list[KeyValue] = []
    keys_max = VALUE_BATCH_KEYS
    while True:
        chunk = cursor.next_chunk(view, keys_max=keys_max, bytes_max=_FULL_READ_CHUNK_BYTES)
        kvs += chunk.kvs
        if chunk.is_last:
            return RangeResponse(header, tuple(kvs), chunk.more, chunk.count)
        keys_max = min(4 * keys_max, _BATCH_KEYS_MAX)


def needs_all_keys(request: RangeRequest) -> bool:
    """Return whether every key in the range must be considered for the response, regardless of the limit."""
    is_sorted = request.sort_target is not SortTarget.KEY
    return not request.count_only and (is_sorted or is_filtered(request))


@dataclass(frozen=True, slots=True)
class RangeChunk:
    """The part of a range response that one step produces. It may be empty."""

    kvs: tuple[KeyValue, ...]
    #: Whether this is the last chunk. ``count`` and ``more`` are valid only in the last chunk.
    is_last: bool
    #: Total number of keys in the range. Always 0 unless ``is_last`` is set.
    count: int = 0
    #: Whether the result was truncated by the limit. Always False unless ``is_last`` is set.
    more: bool = False
    #: The amount of work done by the step, in the same units as `ReadContext.work`. It may differ between members.
    visited: int = 0


class RangeCursor:
    """Reads a range incrementally at a fixed revision. Each step may use a different transaction.

    Invariants:
        - Each step first searches for keys, exceeding `_SEARCH_WORK_MAX` by at most one batch. It then reads a chunk or
          counts the remaining keys.
        - Between steps, the cursor retains one batch of keys, plus `held_bytes` of memory for sorting.
    """

    def __init__(
        self,
        request: RangeRequest,
        *,
        recent: RecentKeys | None = None,
        is_pinned: bool = True,
        sort_bytes_max: int = SORT_BYTES_MAX,
        encoded: EncodedKeys | None = None,
    ) -> None:
        """Create a cursor positioned before the first result.

        Args:
            request: The request to execute. It must have passed `validation.check_range`.
            recent: The cache of recently read keys, shared by all range reads on the store.
            is_pinned: Whether to pin the revision at the first step. If False, the store must not change between steps,
                and a read at the current revision sees the changes in the open write transaction.
            sort_bytes_max: The memory limit for sorting. Larger sorts are done in multiple passes.
            encoded: An optional cache of encoded keys. If given, results that are in key order are returned in
                `encoded_kvs` instead of `RangeChunk.kvs`.
        """
        self._request = request
        self._is_pinned = is_pinned
        self._recent = recent
        #: The revision at which all chunks are read, or 0 before the first chunk.
        self.revision: Revision = 0
        reading = self._reading = ReadContext(sort_bytes_max)
        is_descending = request.sort_order is SortOrder.DESCEND
        self._scan = KeyScan(reading, request.key, request.range_end, is_descending=is_descending)
        self._needs_all = needs_all_keys(request)
        is_sorted = self._needs_all and request.sort_target is not SortTarget.KEY
        self._sorted = SortedKeys(reading, request) if is_sorted else None
        self._encoded = None if is_sorted else encoded
        #: The encoded key-value pairs produced by the latest step.
        self.encoded_kvs: list[bytes] = []
        #: The total size of the keys and values in ``encoded_kvs``.
        self.encoded_bytes = 0
        #: Keys that have been selected for the response, but whose values have not been read yet.
        self._selected: list[IndexHit] = []
        self._returned_count = self._encoded_total = 0
        self._is_counting = request.count_only
        self._has_more = False

    @property
    def held_bytes(self) -> int:
        """The amount of memory that the cursor is using for sorting."""
        return self._reading.held_bytes

    @property
    def has_next(self) -> bool:
        """Whether the cursor has already found another key to return."""
        return bool(self._selected) and not self._is_counting

    @property
    def live_count(self) -> int:
        """The number of keys charged to the budget so far. The final number is the same on every member.

        Normally, only the returned keys are charged. If the range is filtered, or sorted by a field other than the key,
        all of its live keys are charged.
        """
        request = self._request
        if not self._needs_all:
            return self._returned_count
        count = self._current_scan().live_count
        return min(count, request.limit + 1) if is_limited_before_sorting(request) else count

    def begin_sizing(self) -> None:
        """Stop decompressing values for `encoded_kvs`, because the caller now needs only their sizes."""
        self._reading.is_sizing = True

    def next_chunk(self, view: View, *, keys_max: int, bytes_max: int) -> RangeChunk:
        """Advance the read by one step and return the next chunk of the response.

        Args:
            view: An up-to-date view of the store.
            keys_max: The maximum number of keys in the chunk.
            bytes_max: The maximum total size of the keys and values in the chunk. The first key is included even if it
                exceeds this size.

        Raises:
            Compacted, FutureRev: the revision has been compacted or does not exist yet.
        """
        assert keys_max > 0
        reading = self._reading
        revision = view.resolve_revision(self.revision or self._request.revision)
        if self._is_pinned:
            self.revision = revision = revision or view.state.current_revision
        reading.view = view
        reading.revision = revision
        reading.work = 0
        self.encoded_kvs = []
        self.encoded_bytes = 0
        if self._is_counting:
            return self._count_remaining((), COUNT_STEP_KEYS_MAX)
        limit = self._request.limit
        wanted = min(keys_max, limit - self._returned_count) if limit > 0 else keys_max
        self._search(wanted + 1)
        kvs = self._take(wanted, bytes_max)
        is_full = limit > 0 and self._returned_count == limit
        if self._selected:
            self._is_counting = self._has_more = is_full
        else:
            # If the range is neither filtered nor sorted, stop reading at the limit. The total count will show whether
            # there are more keys.
            self._is_counting = self._is_exhausted() or (is_full and not self._needs_all)
        if self._is_counting:
            return self._count_remaining(kvs, min(_EDGE_KEYS_MAX, COUNT_STEP_KEYS_MAX))
        return RangeChunk(kvs, is_last=False, count=0, more=False, visited=reading.work)

    def _current_scan(self) -> KeyScan:
        return self._scan if self._sorted is None else self._sorted.scan

    def _is_exhausted(self) -> bool:
        return self._scan.is_done if self._sorted is None else self._sorted.is_done

    def _search(self, wanted: int) -> None:
        """Search until ``wanted`` matching keys have been found or the step's work limit is reached."""
        batch_keys = wanted - len(self._selected)
        while len(self._selected) < wanted and not self._is_exhausted():
            if self._sorted is not None:
                self._selected += self._sorted.take(wanted - len(self._selected))
            elif self._needs_all:
                self._selected += filter_by_revision(self._request, self._scan.take(batch_keys))
                self._reading.work += batch_keys // 4
            else:
                self._selected += self._scan.take(batch_keys)
            if self._reading.work >= _SEARCH_WORK_MAX:
                return
            batch_keys = min(2 * batch_keys, _BATCH_KEYS_MAX)

    def _take(self, wanted: int, bytes_max: int) -> tuple[KeyValue, ...]:
        """Read the values of up to ``wanted`` pending keys, stopping at about ``bytes_max`` bytes."""
        found, reading = self._selected[:wanted], self._reading
        keys_only = self._request.keys_only
        kvs: list[KeyValue] = []
        if self._encoded is not None:
            self._encode(self._encoded, found, bytes_max)
        elif keys_only and self._sorted is None and not _has_lease(found):
            kvs = list(reading.view.kvs(found, keys_only=True))
        else:
            kvs = self._read(found, bytes_max)
            if keys_only:
                kvs = [_without_value(kv) for kv in kvs]
        count = len(kvs) + len(self.encoded_kvs)
        del self._selected[:count]
        reading.work += count
        self._returned_count += count
        return tuple(kvs)

    def _encode(self, encoded: EncodedKeys, found: list[IndexHit], bytes_max: int) -> None:
        """Set `encoded_kvs` and `encoded_bytes` from the first items of ``found``."""
        reading, caches = self._reading, fits_cache(self._returned_count, self._encoded_total)
        if not self._request.keys_only:
            pairs, size = encoded.read(reading, found, bytes_max, caches=caches)
        else:
            if _has_lease(found):
                pairs = [encoded.encode(_without_value(kv)) for kv in self._read(found, bytes_max)]
            else:
                pairs = encoded.read_keys(reading.view, found, caches=caches)
            size = sum([len(key) for key, _ in found[: len(pairs)]])
        self.encoded_kvs = pairs
        self.encoded_bytes = size
        self._encoded_total += size
        reading.work += size // BYTES_PER_WORK

    def _read(self, found: list[IndexHit], bytes_max: int) -> list[KeyValue]:
        recent = self._recent if self._sorted is None else None
        known: list[KeyValue | None] = [None] * len(found)
        if recent is not None:
            known = recent.get_many([entry for _, entry in found])
        kvs: list[KeyValue] = []
        total = 0
        for position, kv in enumerate(known):
            if kv is None:
                portion = found[position : position + value_batch_size(total, len(kvs), bytes_max)]
                for offset, read in enumerate(read_changes(self._reading, portion)):
                    known[position + offset] = read
                    if recent is not None:
                        recent.put(portion[offset][1], read)
                kv = known[position]
                assert kv is not None
            total += len(kv.key) + len(kv.value)
            if total > bytes_max and kvs:
                break
            kvs.append(kv)
        self._reading.work += total // BYTES_PER_WORK
        return kvs

    def _count_remaining(self, kvs: tuple[KeyValue, ...], keys_max: int) -> RangeChunk:
        """Count the remaining keys, visiting at most ``keys_max`` of them, and return a chunk with ``kvs``."""
        request = self._request
        scan = self._current_scan()
        if not scan.is_done:
            scan.skip(keys_max)
        if not scan.is_done:
            return RangeChunk(kvs, is_last=False, count=0, more=False, visited=self._reading.work)
        count = scan.live_count
        more = self._has_more
        if not (self._needs_all or request.count_only):
            more = count > self._returned_count
        return RangeChunk(kvs, is_last=True, count=count, more=more, visited=self._reading.work)


def _has_lease(found: list[IndexHit]) -> bool:
    return any(entry[ENTRY_FLAGS] & HAS_LEASE for _, entry in found)


def _without_value(kv: KeyValue) -> KeyValue:
    return KeyValue(kv.key, kv.create_revision, kv.mod_revision, kv.version, b"", kv.lease)
