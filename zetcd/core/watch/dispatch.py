"""Dispatches event batches to synced watchers and detects missing batches."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from zetcd.common.scalars import Revision
from zetcd.core.watch.response import Chunk, Composer, PreparedEvent, event_bytes
from zetcd.core.watch.watcher import Variant, Watcher
from zetcd.core.watch.watcher_group import Span, WatcherGroup
from zetcd.messages.node import EventBatch, RevisionEvents

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub

#: Once this many matches between events and watched ranges have been found, the remaining revisions are deferred to the
#: next event loop iteration.
MATCHES_MAX: Final = 200_000


def revision_bytes(revision_events: RevisionEvents) -> int:
    """Estimate the total size of a revision's events, in bytes."""
    return sum(event_bytes(event) for event in revision_events.events)


def enqueue(hub: Hub, batch: EventBatch) -> None:
    """Queue a batch from the apply actor, dropping duplicate revisions and filling any gap from the store."""
    hub.raft_term = max(hub.raft_term, batch.raft_term)
    fresh = [item for item in batch.revisions if item.revision > hub.queue_revision]
    expected = range(hub.queue_revision + 1, batch.current_revision + 1)
    # Compare the lengths first, because the expected range can be huge. For example, forcing a new cluster skips a
    # billion revisions.
    is_complete = len(fresh) == len(expected) and [it.revision for it in fresh] == list(expected)
    size = sum(map(revision_bytes, fresh))
    # Large revisions bypass the queue and are read from the store in slices.
    is_complete = is_complete and all(len(it.events) <= hub.options.events_max for it in fresh)
    # If revisions are missing or the queue is full, the synced watchers catch up from the store instead.
    if not is_complete or hub.queue_bytes + size > hub.options.queue_bytes_max:
        resynchronise(hub, max(batch.current_revision, hub.queue_revision))
        return
    hub.queue.extend(fresh)
    hub.queue_bytes += size
    hub.queue_revision = max(hub.queue_revision, batch.current_revision)


def resynchronise(hub: Hub, revision: Revision) -> None:
    """Mark watchers that may have missed events up to ``revision`` as unsynced, so they catch up from the store."""
    hub.queue.clear()
    hub.queue_bytes = 0
    before, hub.revision = hub.revision, max(hub.revision, revision)
    hub.queue_revision = hub.revision
    watchers = list(hub.synced)
    fan_outs = Counter([watcher.key_range for watcher in watchers])
    for watcher in watchers:
        watcher.fan_out = fan_outs[watcher.key_range]
        watcher.next_revision = max(watcher.next_revision, before + 1)
        if watcher.next_revision <= hub.revision:
            hub.synced.remove(watcher)
            hub.make_unsynced(watcher)


def check_stale(hub: Hub, now: float) -> None:
    """Resync from the store if it has been ahead of the hub for a full interval and no batch has arrived."""
    if now < hub.stale_due:
        return
    hub.stale_due = now + hub.options.stale_interval
    is_behind = not hub.queue and hub.history.current_revision > hub.revision
    if is_behind and hub.stale_revision == hub.revision:
        resynchronise(hub, hub.store_revision)
        is_behind = False
    hub.stale_revision = hub.revision if is_behind else -1


def retire_victims(hub: Hub, now: float) -> None:
    """Drop the pending batches of watchers that have been blocked for too long.

    These watchers will catch up from the store instead.
    """
    while hub.victims and hub.victims[0][0] + hub.options.victim_age_max <= now:
        since, watcher = hub.victims.popleft()
        if watcher.is_in_stream and watcher.pending and watcher.pending_since == since:
            hub.release(watcher)
            # A catch-up can divide the batch into responses that fit.
            hub.retry_crowded_out(watcher.stream)
            watcher.next_revision = watcher.pending_revision
            hub.make_unsynced(watcher)


def dispatch_queued(hub: Hub, now: float) -> None:
    """Send the oldest queued revisions to the synced watchers as one batch of bounded size."""
    taken = _dequeue_batch(hub)
    if not taken:
        return
    hits, count = matches(hub.synced, taken, 2 * MATCHES_MAX)
    if not count:
        # The revision matches too many watched ranges, so let the watchers read it from the store in round-robin order.
        resynchronise(hub, hub.queue_revision)
        return
    if count < len(taken):
        hub.queue.extendleft(taken[count:][::-1])
        hub.queue_bytes += sum(map(revision_bytes, taken[count:]))
    before, hub.revision = hub.revision, taken[count - 1].revision
    if not hits:
        return
    composer = Composer(
        hub.history,
        raft_term=hub.raft_term,
        complete_revision=hub.revision,
        chunk_bytes_max=hub.options.sync_bytes_max,
        fragment_bytes=hub.options.fragment_bytes,
        free_bytes=hub.options.response_bytes_max,
    )
    for span, events in hits.items():
        _dispatch_span(hub, SpanComposer(composer, events), span, before=before, now=now)


def matches(
    group: WatcherGroup, revisions: Sequence[RevisionEvents], give_up_at: int = 0
) -> tuple[dict[Span, list[PreparedEvent]], int]:
    """Find the events that match each span in ``group``, preserving their order.

    Returns:
        The matching events for each span, and the number of revisions processed. Processing stops at the first revision
        boundary after `MATCHES_MAX` matches. If the match count reaches ``give_up_at`` partway through a revision, the
        returned number is 0.
    """
    hits: dict[Span, list[PreparedEvent]] = {}
    if not len(group):
        return hits, len(revisions)
    pairs = 0
    for count, item in enumerate(revisions):
        if pairs >= MATCHES_MAX:
            return hits, count
        for event in item.events:
            if 0 < give_up_at <= pairs:
                return {}, 0
            spans = group.matching(event.kv.key)
            if not spans:
                continue
            pairs += len(spans)
            prepared = PreparedEvent(event, item.revision)
            for span in spans:
                hits.setdefault(span, []).append(prepared)
    return hits, len(revisions)


class SpanComposer:
    """Encodes a watched range's events, sharing the result among watchers with the same options and position."""

    __slots__ = ("_chunks", "_composer", "_events", "_first", "_lacking", "stopped_at")

    def __init__(self, composer: Composer, events: list[PreparedEvent]) -> None:
        self._composer = composer
        self._events = events
        self._first = events[0].revision
        self._chunks: dict[tuple[Variant, int], tuple[tuple[Chunk, ...], Revision]] = {}
        #: The events whose previous values are compacted, or None until a watcher asks for previous values.
        self._lacking: list[PreparedEvent] | None = None
        #: The first revision that did not fit during the latest call to `chunks`, or 0 if everything fit.
        self.stopped_at: Revision = 0

    def has_lost_previous(self, watcher: Watcher) -> bool:
        """Return whether a compaction has taken a previous value that ``watcher`` is owed."""
        if not watcher.variant.prev_kv:
            return False
        lacking = self._lacking
        if lacking is not None and not lacking:
            return False
        revision = self._composer.history.compact_revision
        if lacking is None:
            lacking = self._lacking = [it for it in self._events if it.lacks_previous(revision)]
        return any(it.is_lost_to(watcher, revision) for it in lacking)

    def chunks(self, watcher: Watcher) -> tuple[Chunk, ...]:
        """Return the chunks to send to ``watcher``."""
        start = 0
        if watcher.next_revision > self._first:
            start = bisect_left(self._events, watcher.next_revision, key=_revision)
        kind = (watcher.variant, start)
        known = self._chunks.get(kind)
        if known is None:
            chunks = self._composer.chunks(self._events[start:], watcher.variant)
            known = self._chunks[kind] = (chunks, self._composer.stopped_at)
        self.stopped_at = known[1]
        return known[0]


def _dispatch_span(
    hub: Hub, composer: SpanComposer, span: Span, *, before: Revision, now: float
) -> None:
    withheld: list[tuple[Watcher, tuple[Chunk, ...], int, Revision]] = []
    for watcher in span.watchers:
        watcher.fan_out = len(span.watchers)
        if composer.has_lost_previous(watcher):
            # The watcher becomes unsynced, and the catch-up cancels it.
            withheld.append((watcher, (), 0, before + 1))
            continue
        chunks = composer.chunks(watcher)
        sent = hub.deliver(watcher, chunks)
        if sent < len(chunks) or composer.stopped_at:
            withheld.append((watcher, chunks, sent, composer.stopped_at))
    for watcher, chunks, sent, stopped_at in withheld:
        hub.synced.remove(watcher)
        first = max(watcher.next_revision, before + 1)
        watcher.pending_revision = chunks[sent - 1].revision + 1 if sent else first
        if stopped_at:
            watcher.next_revision = watcher.pending_revision
            hub.make_unsynced(watcher)
            continue
        watcher.next_revision = hub.revision + 1
        hub.make_victim(watcher, chunks[sent:], now)


def _dequeue_batch(hub: Hub) -> list[RevisionEvents]:
    taken: list[RevisionEvents] = []
    size = 0
    options = hub.options
    while hub.queue and len(taken) < options.sync_revisions_max and size < options.sync_bytes_max:
        item = hub.queue.popleft()
        size += revision_bytes(item)
        taken.append(item)
    hub.queue_bytes -= size
    return taken


def _revision(event: PreparedEvent) -> Revision:
    return event.revision
