"""Looks up the keys attached to a lease, in a way that scales to any number of keys."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.common.scalars import LeaseID
from zetcd.core.mvcc.backend import ReadTable, ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.slices import STEP_KEYS_MAX, Slicer
from zetcd.core.mvcc.view import View

#: The smallest possible key.
_FIRST: Final = b"\0"
#: Leases with at most this many keys are checked in full instead of being sampled.
_FEW_KEYS: Final = 16


def lease_slices(
    view: View, attached: ReadTable, lease: LeaseID, slicer: Slicer
) -> Iterator[list[bytes]]:
    """Yield a lease's keys in batches, in key order. The caller may detach keys that were already yielded.

    ``attached`` is the LEASE_KEYS table.
    """
    packed, start = pack_lease(lease), _FIRST
    while True:
        places = attached.values_from(packed, start, STEP_KEYS_MAX)
        is_last = len(places) < STEP_KEYS_MAX
        if not is_last:
            if len(places[-1]) > PLAIN_BYTES_MAX:
                # Long keys with a shared prefix are stored in hash order, so read all of them before sorting.
                places += _rest_of_group(attached, packed, places[-1], slicer)
            start = places[-1] + b"\0"
        slicer.record_work(len(places) + 1)
        if places:
            yield sorted([view.full_key(place) for place in places])
        if is_last:
            return


def first_keys(
    view: View, transaction: ReadTransaction | WriteTransaction, lease: LeaseID
) -> list[bytes]:
    """Return the first few keys attached to a lease. ``view`` must be a view of ``transaction``."""
    places = transaction.table(Table.LEASE_KEYS).values_from(pack_lease(lease), _FIRST, _FEW_KEYS)
    return [view.full_key(place) for place in places]


def keys_to_authorize(
    view: View,
    transaction: ReadTransaction | WriteTransaction,
    lease: LeaseID,
    ranges: Sequence[tuple[bytes, bytes | None]],
) -> list[bytes]:
    """Return enough of a lease's keys to determine whether every attached key is within ``ranges``.

    The sample consists of the lease's first key, plus the first attached key that follows each range. If any attached
    key falls into a gap between the ranges, so does one of the sampled keys. The cost therefore depends on the number
    of ranges, not on the number of attached keys.

    Args:
        view: A view of ``transaction``.
        transaction: The transaction to read from.
        lease: The lease's id.
        ranges: The start and end of each range. If the end is None, the range has no upper bound.
    """
    attached, packed = transaction.table(Table.LEASE_KEYS), pack_lease(lease)
    places = attached.values_from(packed, _FIRST, _FEW_KEYS + 1)
    if len(places) > _FEW_KEYS:
        del places[1:]
        for start, end in ranges:
            if len(start) > PLAIN_BYTES_MAX:
                places += _index_keys_at(attached, packed, start)
            if end is not None:
                places += _index_keys_at(attached, packed, end)
    return [view.full_key(place) for place in places]


def _index_keys_at(attached: ReadTable, packed: bytes, bound: bytes) -> list[bytes]:
    """Return a subset of a lease's index keys, guaranteed to include the first key at or after ``bound``."""
    if len(bound) <= PLAIN_BYTES_MAX:
        return attached.values_from(packed, bound, 1)
    # Long keys with the same prefix are not sorted in the index, so include the entire group and the key that follows
    # it.
    head = bound[:PLAIN_BYTES_MAX]
    group = _rest_of_group(attached, packed, head, Slicer())
    return group + attached.values_from(packed, (group[-1] if group else head) + b"\0", 1)


def _rest_of_group(attached: ReadTable, packed: bytes, place: bytes, slicer: Slicer) -> list[bytes]:
    """Return the lease's remaining index keys after ``place`` that belong to the same group of long keys."""
    head = place[:PLAIN_BYTES_MAX]
    group: list[bytes] = []
    while True:
        following = attached.values_from(packed, place + b"\0", STEP_KEYS_MAX)
        same = [each for each in following if each.startswith(head)]
        group += same
        slicer.record_work(len(following))
        if len(same) < STEP_KEYS_MAX:
            return group
        place = same[-1]
