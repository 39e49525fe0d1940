"""Sends very large revisions, such as the deletion of a million keys, over multiple event loop iterations.

A large revision is read from the store in parts. Its `Outline` records the smallest and largest key in each part, so
that a watcher reads only the parts that may overlap its range. A `Transfer` sends the revision to a single watcher, in
one of two modes:

    collecting   a watcher that did not ask for fragments gets one response, if that is not too large
    fragments    otherwise, marked fragments; nothing else is sent on the stream until the last one

Some clients of the etcd API take each fragment for a complete revision, and drop the others. Unless a client is
known to join them (`JoinsFragments`), it gets a larger limit for one response. Beyond that, it gets fragments if it
probably joins them, and a cancellation otherwise.

The watcher always sees the revision as atomic, and sending it uses at most two responses' worth of memory.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from zetcd.common.scalars import Revision
from zetcd.core.watch.collection import flush
from zetcd.core.watch.past_revisions import PastRevisions
from zetcd.core.watch.request import cancel_compacted, cancel_too_large
from zetcd.core.watch.response import EVENT_OVERHEAD_BYTES, PreparedEvent, event_bytes, single_chunk
from zetcd.core.watch.watcher import FROM_KEY, KeyRange, Variant, Watcher
from zetcd.messages.watch_feed import JoinsFragments

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub

#: Number of events to read or encode per event loop iteration.
_EVENTS_PER_ITERATION: Final = 8_192
#: Encoding this many bytes counts as one extra event toward `_EVENTS_PER_ITERATION`.
_BYTES_PER_EVENT: Final = 1_024
#: Maximum number of transfers that may be building an unfragmented response at the same time.
_COLLECTING_MAX: Final = 2
#: Maximum number of revisions whose `Outline` is cached.
_OUTLINES_MAX: Final = 4
#: Memory limit for the events that are cached for reuse by other watchers reading the same revision.
_SHARED_BYTES_MAX: Final = 32 * 1024 * 1024
#: Memory overhead per event, excluding the key and value.
_OBJECT_BYTES: Final = 400


class Outline:
    """An index of the parts of a large revision that have been read so far."""

    def __init__(self, revision: Revision) -> None:
        self.revision = revision
        #: The first sub-revision, smallest key and largest key of each part read so far.
        self.parts: list[tuple[int, bytes, bytes]] = []
        #: The first sub-revision of the next unread part, or None if all parts have been read.
        self.following: int | None = 0
        #: The key ranges, watch options and size limits with which this revision does not fit in a single response.
        self.too_large: set[tuple[KeyRange, Variant, int]] = set()

    def next_part(self, key_range: KeyRange, number: int) -> int | None:
        """Return the first part at or after ``number`` that may contain keys in the range, or None."""
        key, end = key_range
        for position in range(number, len(self.parts)):
            _, least, greatest = self.parts[position]
            if greatest >= key and (end == FROM_KEY or (least < end if end else least <= key)):
                return position
        return None if self.following is None else len(self.parts)


class Transfer:
    """Tracks the delivery of a large revision to a single watcher."""

    def __init__(self, watcher: Watcher, outline: Outline) -> None:
        self.watcher = watcher
        self.outline = outline
        self.is_fragmented = watcher.variant.is_fragmented
        #: The index of the part that contains the next event.
        self.part = 0
        #: The offset of the next event within the current part.
        self.offset = 0
        #: Events that have been encoded but not yet sent.
        self.events: list[bytes] = []
        self.size = 0

    def restart(self, *, is_fragmented: bool) -> None:
        """Discard the collected events, and start again at the beginning of the revision."""
        self.is_fragmented = is_fragmented
        self.part = self.offset = self.size = 0
        self.events = []


class LargeRevisions:
    """Sends large revisions to a hub's watchers.

    Each stream has at most one transfer at a time, and the watcher stays unsynced until the transfer ends.
    """

    def __init__(self) -> None:
        #: The active transfers, in round-robin order.
        self.transfers: dict[Transfer, None] = {}
        self._outlines: dict[Revision, Outline] = {}
        self._collecting: dict[Transfer, None] = {}
        #: A cache of recently read parts and their encodings, along with the cache's size in bytes.
        self._shared: dict[tuple[Revision, int], list[PreparedEvent]] = {}
        self._shared_bytes = 0

    def begin(self, watcher: Watcher) -> None:
        """Start sending a watcher its next revision, unless a transfer is already in progress on its stream."""
        revision = watcher.next_revision
        outline = self._outlines.get(revision)
        if outline is None:
            if len(self._outlines) >= _OUTLINES_MAX:
                del self._outlines[next(iter(self._outlines))]
            outline = self._outlines[revision] = Outline(revision)
        if outline.next_part(watcher.key_range, 0) is None:
            watcher.next_revision += 1
        elif watcher.stream.transfer is None:
            transfer = watcher.stream.transfer = Transfer(watcher, outline)
            self.transfers[transfer] = None

    def end(self, hub: Hub, transfer: Transfer) -> None:
        """Remove a transfer, whether or not it is complete, so that its stream can send other responses again."""
        stream = transfer.watcher.stream
        stream.transfer = None
        stream.is_mid_revision = False
        hub.woken[stream] = None
        del self.transfers[transfer]
        self._collecting.pop(transfer, None)
        if not self.transfers:
            self._shared = {}
            self._shared_bytes = 0

    def can_advance(self) -> bool:
        """Return whether any transfer can make progress."""
        return any(self._can_step(each) for each in self.transfers)

    def advance(self, hub: Hub) -> None:
        """Advance the transfers in round-robin order, up to the work limit for one event loop iteration."""
        work = 0
        for transfer in list(self.transfers):
            if work >= _EVENTS_PER_ITERATION:
                return
            if transfer in self.transfers and self._can_step(transfer):
                self.transfers[transfer] = self.transfers.pop(transfer)
                work += self._step(hub, transfer)

    def _can_step(self, transfer: Transfer) -> bool:
        stream = transfer.watcher.stream
        if not transfer.is_fragmented:
            has_place = len(self._collecting) < _COLLECTING_MAX
            if transfer in self._collecting:
                return stream.has_capacity()
            return has_place and stream.has_credit()
        if stream.is_mid_revision and not stream.session.gateway.paces_fragments:
            return stream.has_room() and stream.has_capacity()
        return stream.has_credit()

    def _step(self, hub: Hub, transfer: Transfer) -> int:
        """Process at most one part of the revision, and return the amount of work done."""
        watcher, outline = transfer.watcher, transfer.outline
        if outline.revision < hub.history.compact_revision:
            cancel_compacted(hub, watcher, hub.history.compact_revision)
            return 1
        if hub.history.current_revision < outline.revision:
            # The store is being rebuilt from the log.
            return 1
        if not transfer.is_fragmented:
            self._collecting[transfer] = None
            bytes_max = _response_bytes_max(hub, watcher)
            is_too_large = (watcher.key_range, watcher.variant, bytes_max) in outline.too_large
            if is_too_large and watcher.stream.joins_fragments is JoinsFragments.UNKNOWN:
                cancel_too_large(hub, watcher, bytes_max)
                return 1
            # Start over if the response has to be fragmented, or if other responses have used up the credit. Only a few
            # transfers can collect events at a time, so a client that has stopped reading must not tie up one of those
            # slots.
            if is_too_large or not watcher.stream.has_client_credit:
                del self._collecting[transfer]
                transfer.restart(is_fragmented=is_too_large)
                return 1
        number = outline.next_part(watcher.key_range, transfer.part)
        if number is None:
            self._finish(hub, transfer)
            return 1 + len(outline.parts) // 16
        transfer.part = number
        events = self._read(hub.history, outline, number)
        return len(events) + self._encode(hub, transfer, events) // _BYTES_PER_EVENT

    def _read(self, history: PastRevisions, outline: Outline, number: int) -> list[PreparedEvent]:
        """Return the events in a part, adding the part to the outline the first time it is read."""
        revision = outline.revision
        is_new = number == len(outline.parts)
        shared = None if is_new else self._shared.get((revision, number))
        if shared is not None:
            return shared
        first = outline.following if is_new else outline.parts[number][0]
        assert first is not None, "cannot read past the last part of the revision"
        events, following = history.part(revision, first)
        if is_new:
            keys = [event.kv.key for event in events] or [b""]
            outline.parts.append((first, min(keys), max(keys)))
            outline.following = following
        if self._shared_bytes > _SHARED_BYTES_MAX:
            self._shared = {}
            self._shared_bytes = 0
        prepared = self._shared[revision, number] = [PreparedEvent(it, revision) for it in events]
        self._shared_bytes += sum([event_bytes(event) + _OBJECT_BYTES for event in events])
        return prepared

    def _encode(self, hub: Hub, transfer: Transfer, events: list[PreparedEvent]) -> int:
        """Encode the events that match the watcher until the response is full, and return their size in bytes."""
        watcher, options = transfer.watcher, hub.options
        variant, key_range = watcher.variant, watcher.key_range
        size_max = _response_bytes_max(hub, watcher)
        if transfer.is_fragmented:
            fragment_bytes = options.fragment_bytes - 2 * EVENT_OVERHEAD_BYTES
            size_max = min(fragment_bytes, options.delivery_bytes_max)
        total, compact_revision = 0, hub.history.compact_revision
        for offset in range(transfer.offset, len(events)):
            event = events[offset]
            if not (key_range.contains(event.event.kv.key) and event.is_wanted(variant)):
                continue
            if event.is_lost_to(watcher, compact_revision):
                cancel_compacted(hub, watcher, compact_revision)
                break
            if watcher.collection is not None:
                # The earlier events go first. They may use up the credit, so this step ends here.
                is_sent = flush(hub, watcher)
                assert is_sent, "a transfer takes a step only while its stream has credit"
                break
            self._shared_bytes -= event.encoded_bytes
            body = event.encoded(variant, hub.history)
            self._shared_bytes += event.encoded_bytes
            total += len(body)
            if transfer.events and transfer.size + len(body) > size_max:
                transfer.offset = offset
                self._overflow(hub, transfer)
                break
            transfer.events.append(body)
            transfer.size += len(body)
        else:
            transfer.part += 1
            transfer.offset = 0
        if self._shared_bytes > 2 * _SHARED_BYTES_MAX:
            self._shared = {}
            self._shared_bytes = 0
        return total

    def _overflow(self, hub: Hub, transfer: Transfer) -> None:
        """Handle a response that has filled up: send it as a fragment, or leave it to the next step."""
        watcher = transfer.watcher
        if transfer.is_fragmented:
            _send(hub, transfer, is_last=False)
            watcher.stream.is_mid_revision = True
        else:
            bytes_max = _response_bytes_max(hub, watcher)
            transfer.outline.too_large.add((watcher.key_range, watcher.variant, bytes_max))
            del self._collecting[transfer]
            transfer.restart(is_fragmented=False)

    def _finish(self, hub: Hub, transfer: Transfer) -> None:
        watcher = transfer.watcher
        if transfer.events:
            _send(hub, transfer, is_last=True)
        self.end(hub, transfer)
        del watcher.stream.unsynced[watcher]
        watcher.next_revision = transfer.outline.revision + 1
        hub.assign_group(watcher)


def _response_bytes_max(hub: Hub, watcher: Watcher) -> int:
    options = hub.options
    is_joined = watcher.stream.joins_fragments is JoinsFragments.YES
    return options.response_bytes_max if is_joined else options.whole_bytes_max


def _send(hub: Hub, transfer: Transfer, *, is_last: bool) -> None:
    watcher = transfer.watcher
    chunk = single_chunk(hub.header(transfer.outline.revision), transfer.events, is_last=is_last)
    transfer.events = []
    transfer.size = 0
    watcher.stream.send(watcher.watch_id, chunk, hub.options.delivery_bytes_max)
    watcher.had_events = True
