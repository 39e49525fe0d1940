"""Reads changes in revision order, for watchers that are catching up."""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from zetcd.common.scalars import ChangeID, Revision
from zetcd.core.mvcc.index_key import index_key, scan_bounds
from zetcd.core.mvcc.record import event_of
from zetcd.core.mvcc.revision import (
    MAIN_MAX,
    SUB_MAX,
    entry_bound,
    pack_key,
    unpack_entry,
    unpack_key,
)
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted
from zetcd.messages.kv import Event
from zetcd.messages.node import RevisionEvents


class ChangesSlice(NamedTuple):
    """The changes made in a sequence of consecutive revisions."""

    revisions: tuple[RevisionEvents, ...]
    #: The revision at which to resume reading. It is greater than the current revision once all changes have been read.
    next_revision: Revision


def read_past_changes(  # noqa: PLR0913 - four of them are limits
    view: View,
    start_revision: Revision,
    *,
    events_max: int,
    bytes_max: int,
    large_events: int = sys.maxsize,
    large_bytes: int = sys.maxsize,
    only: Sequence[ChangeID] | None = None,
) -> ChangesSlice:
    """Return a slice of changes starting at ``start_revision``, without splitting any revision.

    If a limit is reached partway through a revision, the rest of that revision is still read. The slice therefore
    contains at least one revision if any is available. Revisions whose changes have all been compacted are omitted.

    Args:
        view: An up-to-date view of the store.
        start_revision: The first revision to read.
        events_max: The number of events after which to end the slice.
        bytes_max: The total size of keys and values after which to end the slice.
        large_events: A revision with more than this many events is returned with an empty event list, and ends the
            slice.
        large_bytes: Like ``large_events``, but applies if a revision reaches this many bytes before its last event.
        only: The changes to read, in ascending order. By default, all changes are read.

    Raises:
        Compacted: ``start_revision`` is before the compact revision.
    """
    state = view.state
    if start_revision < state.compact_revision:
        raise Compacted
    revisions: list[RevisionEvents] = []
    events: list[Event] = []
    total = before = 0
    open_revision = start_revision
    if only is None:
        records = _records(view, max(start_revision, 0), 0, state.current_revision)
    else:
        records = _listed_records(view, only[bisect_left(only, (start_revision, 0)) :])
    for events_count, (main, _, record) in enumerate(records):
        if main != open_revision:
            if events:
                revisions.append(RevisionEvents(open_revision, tuple(events)))
                events = []
            if events_count >= events_max or total >= bytes_max:
                return ChangesSlice(tuple(revisions), main)
            open_revision, before = main, total
        if len(events) >= large_events or total - before >= large_bytes:
            return ChangesSlice((*revisions, RevisionEvents(main, ())), main + 1)
        events.append(event_of(main, record))
        total += len(record)
    if events:
        revisions.append(RevisionEvents(open_revision, tuple(events)))
    return ChangesSlice(tuple(revisions), max(start_revision, state.current_revision + 1))


def read_part(
    view: View, revision: Revision, first: int, *, events_max: int, bytes_max: int
) -> tuple[list[Event], int | None]:
    """Return a batch of a revision's changes, starting at sub-revision ``first``.

    Also return the sub-revision at which to resume, or None if no changes remain.
    """
    events: list[Event] = []
    total = 0
    for _, sub, record in _records(view, revision, first, revision):
        if len(events) >= events_max or total >= bytes_max:
            return events, sub
        events.append(event_of(revision, record))
        total += len(record)
    return events, None


def find_changes(
    view: View, key: bytes, range_end: bytes, first: Revision, last: Revision, *, count_max: int
) -> list[ChangeID] | None:
    """Look up the changes to a range in the revisions [first, last]. Long keys beside the range may be included.

    Return None if the range has more than ``count_max`` keys, including deleted ones, or more than that many changes.
    """
    places = [index_key(key)]
    if range_end:
        start, stop = scan_bounds(key, range_end)
        newest = view.index.first_items(start, stop, count_max + 1)
        if len(newest) > count_max:
            return None
        places = [place for place, entry in newest if MAIN_MAX - unpack_entry(entry)[0] >= first]
    found: list[ChangeID] = []
    for place in places:
        for entry in view.index.values_from(place, entry_bound(last), count_max + 1 - len(found)):
            head = unpack_entry(entry)
            if MAIN_MAX - head[0] < first:
                break
            found.append((MAIN_MAX - head[0], SUB_MAX - head[1]))
        if len(found) > count_max:
            return None
    return found


def _listed_records(
    view: View, changes: Sequence[ChangeID]
) -> Iterator[tuple[Revision, int, bytes]]:
    for main, sub in changes:
        record = view.rev.get(pack_key(main, sub))
        if record is None:
            raise view.index.damaged("an index entry refers to a missing record")
        yield main, sub, record


def _records(
    view: View, main: Revision, sub: int, last: Revision
) -> Iterator[tuple[Revision, int, bytes]]:
    """Yield (revision, sub-revision, record) for each change from ``(main, sub)`` through revision ``last``.

    A gap in the sequence can be caused by a misplaced page, but it can also be the normal result of a compaction or an
    etcd import. Looking up the missing record distinguishes these cases, because the lookup verifies the rows on both
    sides of the gap.
    """
    for record_key, record in view.rev.scan(pack_key(main, sub), None):
        its_main, its_sub = unpack_key(record_key)
        # Do not check for a missing record after a revision with a single change. The number of changes per revision is
        # not stored, so checking would double the work in this common case.
        begins_next = its_main == main + 1 and its_sub == 0 and sub == 1
        if not begins_next and (its_main != main or its_sub != sub):
            missing = pack_key(main, sub)
            if record_key < missing or view.rev.get(missing) is not None:
                raise view.rev.damaged("the records are out of order")
        if its_main > last:
            return
        yield its_main, its_sub, record
        main, sub = its_main, its_sub + 1
