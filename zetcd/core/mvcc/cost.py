"""Computes the cost of a request's operations before any of them modifies the store.

The cost rules below are part of log version 3 and must not change, because all members must reject the same requests
regardless of their release.

    put              free, or one key if it reads the previous value
    delete           the deleted keys, plus their size if ``prev_kv`` is set
    revocation       the keys attached to the lease. Lease expiry is not subject to a budget
    range            the keys and bytes returned, plus one key for every 512 that are only counted. A sorted or
                     filtered range is charged for all of its keys. A range at a specific revision is charged for its
                     key count at that revision or its current key count, whichever is greater
    compare          the keys checked, up to the first that fails the comparison (`zetcd.core.mvcc.txn`)
    a value          one extra key per 16 KiB if it is compared, used for sorting or copied

The cost of each operation is based on the state of the store before the request. A range read is also charged for any
keys in its range that were written by earlier operations in the same request.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Sequence
from typing import Final

from zetcd.common.scalars import LeaseID
from zetcd.core.mvcc.backend import ReadTable
from zetcd.core.mvcc.budget import KV_OVERHEAD_BYTES, Meter, response_bytes
from zetcd.core.mvcc.index_key import TO_END
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.responses import range_chunks
from zetcd.core.mvcc.slices import STEP_KEYS_MAX, Slicer, count_live, live_slices, value_batches
from zetcd.core.mvcc.view import View
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SortOrder,
    SortTarget,
)

#: A value is charged as one extra key for each multiple of this size.
VALUE_BYTES_PER_KEY: Final = 16 * 1024
#: Counting this many keys in a range costs the same as returning one key.
_COUNTED_PER_KEY: Final = 512


def check_cost(view: View, operations: Sequence[RequestOp], meter: Meter, slicer: Slicer) -> None:
    """Charge ``meter`` for the operations. They must be valid and must not include nested transactions.

    Raises:
        LimitReached: the budget is exceeded.
    """
    for operation in operations:
        if isinstance(operation, RangeRequest) and operation.revision > 0:
            # Charge for the range's current keys first. They are cheap to count, so an oversized request fails fast.
            meter.charge_keys(count_live(view, operation.key, operation.range_end, slicer))
    #: The (key, value size) pairs written so far, sorted by key.
    written: list[tuple[bytes, int]] = []
    for operation in operations:
        slicer.record_work(1)
        if isinstance(operation, PutRequest):
            insort(written, (operation.key, _count_put(view, operation, meter, slicer)))
        elif isinstance(operation, DeleteRangeRequest):
            _count_delete(view, operation, meter, slicer)
        elif isinstance(operation, RangeRequest):
            _count_range(view, operation, meter, slicer)
            if written and operation.revision <= 0 and not operation.count_only:
                _count_written(written, operation, meter, slicer)


def check_revocation(attached: ReadTable, lease: LeaseID, meter: Meter, slicer: Slicer) -> None:
    """Charge ``meter`` for the keys attached to a lease. ``attached`` is the LEASE_KEYS table.

    Raises:
        LimitReached: the budget is exceeded.
    """
    places = attached.values_from(pack_lease(lease), b"\0", STEP_KEYS_MAX)
    meter.charge_keys(len(places))
    while len(places) == STEP_KEYS_MAX:
        slicer.record_work(len(places))
        places = attached.values_from(pack_lease(lease), places[-1] + b"\0", STEP_KEYS_MAX)
        meter.charge_keys(len(places))


def _count_put(view: View, request: PutRequest, meter: Meter, slicer: Slicer) -> int:
    """Charge ``meter`` for a put, and return the size of the key's new value."""
    entry = view.entry(request.key) if request.prev_kv or request.ignore_value else None
    if entry is None:
        return len(request.value)
    size = view.stored_bytes(entry)
    slicer.record_work(size // VALUE_BYTES_PER_KEY)
    meter.charge_keys(1 + size // VALUE_BYTES_PER_KEY)
    if request.prev_kv:
        meter.charge_response(size + KV_OVERHEAD_BYTES)
    return size - len(request.key) if request.ignore_value else len(request.value)


def _count_delete(view: View, request: DeleteRangeRequest, meter: Meter, slicer: Slicer) -> None:
    meter.charge_keys(count_live(view, request.key, request.range_end, slicer))
    if request.prev_kv:
        for found in live_slices(view, request.key, request.range_end, slicer):
            for kvs in value_batches(view, found, slicer):
                meter.charge_response(response_bytes(kvs))


def _count_range(view: View, request: RangeRequest, meter: Meter, slicer: Slicer) -> None:
    revision = view.resolve_revision(request.revision)
    count = count_live(view, request.key, request.range_end, slicer)
    if revision is not None:
        # `check_cost` has already charged for the range's current keys.
        count_now, count = count, count_live(view, request.key, request.range_end, slicer, revision)
        meter.charge_keys(max(0, count - count_now))
    elif _visits_all(request) and not request.count_only:
        meter.charge_keys(count)
    else:
        returned = 0 if request.count_only else count
        returned = min(returned, request.limit) if request.limit > 0 else returned
        meter.charge_keys(returned + (count - returned) // _COUNTED_PER_KEY)
    if request.count_only or not count:
        return
    if request.sort_target is SortTarget.VALUE:
        for found in live_slices(view, request.key, request.range_end, slicer, revision):
            for kvs in value_batches(view, found, slicer):
                meter.charge_keys(sum([len(kv.value) // VALUE_BYTES_PER_KEY for kv in kvs]))
    for chunk in range_chunks(view, request, slicer):
        meter.charge_response(response_bytes(chunk.kvs))


def _visits_all(request: RangeRequest) -> bool:
    """Return whether a range request has to visit every key in the range, regardless of its limit."""
    return bool(
        request.sort_target is not SortTarget.KEY
        or (request.sort_order is SortOrder.DESCEND and request.limit <= 0)
        or request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _count_written(
    written: list[tuple[bytes, int]], request: RangeRequest, meter: Meter, slicer: Slicer
) -> None:
    """Charge a range read for the keys that were written to its range earlier in the same request."""
    low, high = bisect_left(written, (request.key, 0)), len(written)
    if request.range_end != TO_END:
        high = bisect_left(written, (request.range_end or request.key + b"\0", 0))
    inside = written[low:high]
    slicer.record_work(len(inside))
    meter.charge_keys(len(inside))
    values = 0 if request.keys_only else sum([size for _, size in inside])
    meter.charge_response(values + sum([len(key) + KV_OVERHEAD_BYTES for key, _ in inside]))
