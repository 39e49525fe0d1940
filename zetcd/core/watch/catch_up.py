"""Brings unsynced watchers up to date from the store, in rounds of bounded size with fair scheduling.

Streams are served in round-robin order, as are the watchers within each stream. Each round reads a window of revisions
that starts at the next watcher's position, and all watchers within that window share the read. As a result, even a
stream with thousands of lagging watchers delays another stream by only one round.

If the watchers are far behind and their keys have changed little, the round looks up those changes in the store's index
and reads nothing else. Otherwise, each of many groups of watchers would read the whole history again.
"""

from __future__ import annotations

from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING

from zetcd.common.scalars import ChangeID, Revision
from zetcd.core.watch.collection import collect, flush, is_complete
from zetcd.core.watch.dispatch import SpanComposer, matches, revision_bytes
from zetcd.core.watch.request import cancel_compacted
from zetcd.core.watch.response import Composer
from zetcd.core.watch.stream import Stream
from zetcd.core.watch.watcher import KeyRange, Watcher
from zetcd.core.watch.watcher_group import WatcherGroup
from zetcd.messages.node import RevisionEvents

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub

#: The maximum number of watchers examined per round, as a multiple of the number that can be selected.
SCAN_FACTOR = 4
#: While responses are shortened, a round reads this many times their size, because not every event matches.
_READ_FACTOR = 8
#: The maximum number of keys, and of changes, that a round looks up for one watched range.
LOOKUP_MAX = 16
#: The index is used only if the revisions outnumber its rows by this factor.
_LOOKUP_GAIN_MIN = 2


def catch_up(hub: Hub, now: float) -> None:
    """Run one catch-up round if any unsynced watcher is able to receive events."""
    if not hub.runnable or now < hub.catch_up_due:
        return
    chosen, streams = _choose(hub)
    if chosen:
        first = min(watcher.next_revision for watcher in chosen)
        if hub.history.current_revision < first:
            # The store is being rebuilt from the log and has not reached this revision yet.
            hub.catch_up_due = now + hub.options.catch_up_retry_interval
        else:
            _serve(hub, chosen, first)
    for watcher in chosen:
        # The watcher may have been removed, because canceling another watcher can close the entire stream.
        if watcher.is_in_stream:
            hub.assign_group(watcher)
    for stream in streams:
        if stream.unsynced and stream.can_catch_up():
            hub.runnable[stream] = None


def _choose(hub: Hub) -> tuple[list[Watcher], list[Stream]]:
    """Dequeue the unsynced watchers for this round, and return them along with the streams that were examined."""
    watchers_max = hub.options.sync_watchers_max
    quantum = max(1, watchers_max // len(hub.runnable))
    window = _Window(hub)
    served: list[Stream] = []
    passed_over: list[Stream] = []
    for stream in list(islice(hub.runnable, watchers_max)):
        if len(window.chosen) >= watchers_max:
            break
        del hub.runnable[stream]
        taken = _choose_from_stream(stream, window, quantum) if stream.can_catch_up() else 0
        (served if taken else passed_over).append(stream)
    # Queue the skipped streams ahead of the ones just served, so that a skipped stream determines the next window.
    return window.chosen, passed_over + served


def _choose_from_stream(stream: Stream, window: _Window, quantum: int) -> int:
    """Select up to ``quantum`` of a stream's watchers for this round, and return how many were selected."""
    taken = 0
    for watcher in list(islice(stream.unsynced, SCAN_FACTOR * quantum)):
        if taken == quantum:
            break
        # If the watcher is not selected, `take` puts it back at the end of its stream's queue.
        del stream.unsynced[watcher]
        if window.take(watcher):
            taken += 1
    return taken


class _Window:
    """The range of revisions that one round reads. It starts at the first selected watcher's position."""

    __slots__ = ("_end", "_hub", "_start", "chosen")

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._start: Revision = 0
        self._end: Revision = 0
        self.chosen: list[Watcher] = []

    def take(self, watcher: Watcher) -> bool:
        """Select the watcher if it is within the window, or cancel it if its next revision has been compacted."""
        if is_complete(watcher):
            # The watcher was waiting for credit. It reads on only after its collection has been sent.
            self._hub.assign_group(watcher)
            return False
        compact_revision = self._hub.history.compact_revision
        if watcher.next_revision < compact_revision:
            cancel_compacted(self._hub, watcher, compact_revision)
            return False
        if not self.chosen:
            self._start = watcher.next_revision
            self._end = self._start + self._hub.options.sync_revisions_max
        if self._start <= watcher.next_revision < self._end:
            self.chosen.append(watcher)
            return True
        watcher.stream.unsynced[watcher] = None
        return False


def _serve(hub: Hub, chosen: list[Watcher], first: Revision) -> None:
    """Read one window of revisions, and collect each chosen watcher's matching events."""
    share_bytes = min([watcher.stream.session.gateway.share_bytes() for watcher in chosen])
    bytes_max = min(hub.options.sync_bytes_max, max(1, share_bytes // 2))
    revisions, reached = _read(hub, chosen, first, _READ_FACTOR * bytes_max)
    if reached < first:
        for watcher in chosen:
            if watcher.next_revision == first and watcher.is_in_stream:
                hub.large.begin(watcher)
        return
    group = WatcherGroup()
    for watcher in chosen:
        if watcher.next_revision <= reached and watcher.is_in_stream:
            group.add(watcher)
    hits, count = matches(group, revisions)
    if count < len(revisions):
        reached = revisions[count].revision - 1
        for watcher in [each for each in group if each.next_revision > reached]:
            group.remove(watcher)
    composer = Composer(
        hub.history,
        raft_term=hub.raft_term,
        complete_revision=reached,
        chunk_bytes_max=bytes_max,
        fragment_bytes=hub.options.fragment_bytes,
        free_bytes=hub.options.response_bytes_max,
    )
    composer.keeps_events = True
    #: The revision at which to resume each watcher that did not receive all of its events.
    stopped: dict[Watcher, Revision] = {}
    #: Watchers whose next revision is too large to send in one round.
    large: list[Watcher] = []
    #: Watchers that are owed a previous value that has been compacted.
    compacted: list[Watcher] = []
    for span, events in hits.items():
        span_composer = SpanComposer(composer, events)
        for watcher in span.watchers:
            if span_composer.has_lost_previous(watcher):
                stopped[watcher] = watcher.next_revision
                compacted.append(watcher)
                continue
            had_all_room = composer.is_unused
            chunks = span_composer.chunks(watcher)
            if not collect(hub, watcher, chunks, bytes_max):
                stopped[watcher] = watcher.next_revision
            elif span_composer.stopped_at:
                stopped[watcher] = span_composer.stopped_at
                if had_all_room and not chunks:
                    large.append(watcher)
    for watcher in group:
        watcher.next_revision = stopped.get(watcher, reached + 1)
    for watcher in compacted:
        if watcher.is_in_stream:
            cancel_compacted(hub, watcher, hub.history.compact_revision)
    for watcher in large:
        # The collection goes first, because a watcher must neither move back nor become synced during its transfer.
        if watcher.is_in_stream and flush(hub, watcher) and hub.must_catch_up(watcher):
            hub.large.begin(watcher)


def _read(
    hub: Hub, chosen: list[Watcher], first: Revision, bytes_max: int
) -> tuple[list[RevisionEvents], Revision]:
    """Read one round's revisions, starting at ``first``. Return them along with the last revision covered.

    Reading stops before a revision that is too large to read at once.
    """
    options = hub.options
    only, last = _look_up(hub, chosen, first)
    revisions: list[RevisionEvents] = []
    size = 0
    for item in hub.history.events(first, last, only):
        if not item.events:
            return revisions, item.revision - 1
        revisions.append(item)
        size += revision_bytes(item)
        if size >= min(bytes_max, options.sync_bytes_max):
            return revisions, item.revision
    return revisions, last


def _look_up(
    hub: Hub, chosen: list[Watcher], first: Revision
) -> tuple[list[ChangeID] | None, Revision]:
    """Return the changes that a round has to read, or None for all, and the last revision that it covers."""
    revisions_max, last = hub.options.sync_revisions_max, hub.history.current_revision
    window_last = min(first + revisions_max - 1, last)
    # The busiest ranges go first. Otherwise, every round could look up all the others in vain.
    ranges: dict[KeyRange, Watcher] = {}
    for each in sorted(chosen, key=attrgetter("failed_span")):
        ranges.setdefault(each.key_range, each)
    found: list[ChangeID] = []
    for done, (key_range, watcher) in enumerate(ranges.items()):
        rows_expected = len(ranges) * (1 + len(found) // max(done, 1))
        while last - first >= max(revisions_max, _LOOKUP_GAIN_MIN * rows_expected):
            changes = hub.history.changes(key_range, first, last, LOOKUP_MAX)
            if changes is not None:
                found += changes
                break
            watcher.failed_span = last - first + 1
            # A shorter span of revisions may have few enough changes.
            last = (first + last) // 2
        else:
            return None, window_last
    only = sorted(set(found))
    if len(only) > revisions_max:
        last = min(last, only[revisions_max - 1][0])
    return [change for change in only if change[0] <= last], last
