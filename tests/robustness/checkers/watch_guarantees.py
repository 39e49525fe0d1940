"""Checks the watch guarantees against the store's history.

Events must be ordered, unique and delivered atomically per revision. There must be no gaps between the first and last
revisions seen, even across reconnects to other servers. A response must never report progress beyond the events that
have been delivered.
"""

from __future__ import annotations

from collections.abc import Iterator

from tests.property.store_model import in_range
from tests.robustness.changes import Changes, Timeline
from tests.robustness.history import WatchHistory
from zetcd.common.scalars import Revision
from zetcd.messages.kv import Event, EventType
from zetcd.messages.watch import WatchFilter


def check_watch(watch: WatchHistory, changes: Changes) -> Iterator[str]:
    """Yield a violation for each guarantee that was broken for ``watch``."""
    yield from _check_order(watch)
    yield from _check_content(watch, changes)


def check_is_complete(watch: WatchHistory, revision: Revision) -> Iterator[str]:
    """Yield a violation if the watch has not reached ``revision``, unless the server canceled it."""
    reached = max((record.revision for record in watch.records), default=0)
    if reached < revision and not watch.ended:
        yield f"{watch.name} came to revision {reached} only, and there are {revision}"


def _check_order(watch: WatchHistory) -> Iterator[str]:
    """Check that events are in order, that no revision spans two responses, and that bookmarks are accurate."""
    last = watch.start_revision - 1
    bookmark = 0
    for record in watch.records:
        revisions = [event.kv.mod_revision for event in record.events]
        if revisions != sorted(revisions):
            yield f"{watch.name}: one response has revisions {revisions}"
        if revisions and revisions[0] <= max(last, bookmark):
            yield (
                f"{watch.name}: revision {revisions[0]} after everything up to "
                f"{max(last, bookmark)} had been delivered"
            )
        if revisions and record.revision < revisions[-1]:
            yield f"{watch.name}: a response of revision {record.revision} has {revisions[-1]}"
        last = max([last, *revisions])
        bookmark = max(bookmark, record.revision)


def _check_content(watch: WatchHistory, changes: Changes) -> Iterator[str]:
    """Check that the watcher received exactly the store's events for its prefix, up to its latest revision."""
    complete = max((record.revision for record in watch.records), default=0)
    expected = [
        _essence(event)
        for revision, events in changes.items()
        if watch.start_revision <= revision <= complete
        for event in events
        if _is_wanted(watch, event)
    ]
    seen = [_essence(event) for record in watch.records for event in record.events]
    if seen == expected:
        return
    missing = sorted(set(expected) - set(seen))
    invented = sorted(set(seen) - set(expected))
    yield (
        f"{watch.name}: {len(seen)} events, {len(expected)} expected from revision "
        f"{watch.start_revision} to {complete}; missing {missing[:3]}, not there {invented[:3]}"
    )


def _is_wanted(watch: WatchHistory, event: Event) -> bool:
    request = watch.request
    if request is None:
        return event.kv.key.startswith(watch.prefix)
    unwanted = WatchFilter.NOPUT if event.type is EventType.PUT else WatchFilter.NODELETE
    return (
        in_range(event.kv.key, request.key, request.range_end) and unwanted not in request.filters
    )


def _essence(event: Event) -> tuple[Revision, bytes, bytes, int, Revision, int]:
    kv = event.kv
    return (kv.mod_revision, kv.key, kv.value, kv.version, kv.create_revision, kv.lease)


def check_options(watch: WatchHistory, timeline: Timeline) -> Iterator[str]:
    """Check a watch's start revision, response headers, previous values and reason for ending."""
    request = watch.request
    floor = timeline.floor(watch.invoked)
    if (
        not request.start_revision
        and watch.start_revision <= floor
        and timeline.had_quorum(watch.member, watch.invoked, watch.created)
    ):
        yield f"{watch.name} starts now, at {watch.start_revision}; {floor} had been answered"
    if watch.headers != sorted(watch.headers):
        yield f"{watch.name}: the revisions of its headers fall: {watch.headers}"
    compacted = timeline.maybe_compacted()
    needed = watch.revision if request.prev_kv else watch.revision + 1
    if watch.compact_revision and not needed < watch.compact_revision <= compacted:
        yield f"{watch.name} had {watch.revision} and was compacted at {watch.compact_revision}"
    for event in (each for record in watch.records for each in record.events):
        revision = event.kv.mod_revision
        before = timeline.state_at(revision - 1).get(event.kv.key) if request.prev_kv else None
        is_excused = revision <= compacted and (
            watch.may_be_released or revision == request.start_revision
        )
        if event.prev_kv != before and (event.prev_kv or not is_excused):
            yield f"{watch.name}: {event} follows {before}"
