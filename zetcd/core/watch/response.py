"""Encodes events into responses, sharing the encoding among watchers that have the same options.

A `WatchResponse` is encoded as a MessagePack array whose last element is the array of events. For watchers with the
same range and options, only ``sequence`` and ``watch_id`` differ, so each body is built by concatenating four parts:

    [head: array of 10, tag, header] [sequence] [watch_id] [tail: flags, reason, events]

Concatenating the parts takes about 0.2 µs plus one copy, whereas encoding the struct takes that long for every event.
The tests verify that the result decodes to the same struct.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Final

from zetcd.common.scalars import Revision, Term
from zetcd.core.watch.past_revisions import PastRevisions
from zetcd.core.watch.watcher import Variant, Watcher
from zetcd.messages.codec import encode
from zetcd.messages.kv import Event, EventType, ResponseHeader
from zetcd.messages.watch import WatchResponse

_FIELDS: Final = WatchResponse.__struct_fields__
assert _FIELDS[:3] == ("header", "sequence", "watch_id")
assert _FIELDS[3:] == (
    "created",
    "canceled",
    "compact_revision",
    "cancel_reason",
    "fragment",
    "events",
)
_TAG: Final = WatchResponse.__struct_config__.tag
#: The MessagePack array header for a response. The array consists of the tag and nine fields.
_ARRAY: Final = bytes((0x90 | (1 + len(_FIELDS)),)) + encode(_TAG)
#: The encoded defaults for ``created``, ``canceled``, the compact revision and the cancel reason. These fields precede
#: ``fragment``.
_FLAGS: Final = encode(False) + encode(False) + encode(0) + encode("")
_LAST: Final = _FLAGS + encode(False)
_FRAGMENT: Final = _FLAGS + encode(True)
#: Maximum size of a response body excluding its events. This covers the head, two integers, the tail and the array
#: header.
_OVERHEAD_BYTES: Final = 64
#: Approximate size of an encoded event, excluding its key and value.
EVENT_OVERHEAD_BYTES: Final = 48


def array_header(length: int) -> bytes:
    """Return the MessagePack header for an array of the given length."""
    if length < 16:
        return bytes((0x90 | length,))
    if length < 1 << 16:
        return b"\xdc" + length.to_bytes(2, "big")
    return b"\xdd" + length.to_bytes(4, "big")


def event_bytes(event: Event) -> int:
    """Estimate an event's size in bytes without encoding it."""
    return len(event.kv.key) + len(event.kv.value) + EVENT_OVERHEAD_BYTES


class PreparedEvent:
    """An event from a batch, along with its encodings, which are computed lazily and shared among watchers."""

    __slots__ = ("_plain", "_with_prev", "event", "revision")

    def __init__(self, event: Event, revision: Revision) -> None:
        self.event = event
        self.revision = revision
        self._plain: bytes | None = None
        self._with_prev: bytes | None = None

    @property
    def encoded_bytes(self) -> int:
        """The total size of the cached encodings."""
        return len(self._plain or b"") + len(self._with_prev or b"")

    def is_wanted(self, variant: Variant) -> bool:
        """Return whether the event passes the filters in ``variant``."""
        if self.event.type is EventType.PUT:
            return variant.is_put_wanted
        return variant.is_delete_wanted

    def lacks_previous(self, compact_revision: Revision) -> bool:
        """Return whether the key had a previous value that can no longer be read."""
        return self.revision <= compact_revision and self._must_read_previous()

    def _must_read_previous(self) -> bool:
        event = self.event
        # Version 1 means that the key was just created, so there is no previous value to read.
        is_created = event.type is EventType.PUT and event.kv.version == 1
        return event.prev_kv is None and not is_created

    def is_lost_to(self, watcher: Watcher, compact_revision: Revision) -> bool:
        """Return whether a compaction has taken a previous value that the watcher is owed."""
        variant = watcher.variant
        return (
            variant.prev_kv
            and self.lacks_previous(compact_revision)
            and self.is_wanted(variant)
            and self.revision >= watcher.next_revision
            and not (watcher.starts_at_compaction and self.revision == watcher.start_revision)
        )

    def encoded(self, variant: Variant, history: PastRevisions) -> bytes:
        """Return the event, encoded according to the watch options in ``variant``."""
        if variant.prev_kv:
            if self._with_prev is None:
                self._with_prev = self._encode_with_prev(history)
            return self._with_prev
        if self._plain is None:
            event = self.event
            self._plain = encode(event if event.prev_kv is None else Event(event.type, event.kv))
        return self._plain

    def _encode_with_prev(self, history: PastRevisions) -> bytes:
        event = self.event
        before = self.revision - 1
        if not self._must_read_previous() or before < history.compact_revision:
            return encode(event)
        return encode(Event(event.type, event.kv, history.get_at(event.kv.key, before)))


class Chunk:
    """An encoded response that is complete except for its sequence number and watch id.

    A fragmented response has multiple bodies.

    Invariant: all events from the same revision are in the same chunk.
    """

    __slots__ = ("events", "head", "revision", "revisions_count", "size", "tails")

    def __init__(self, head: bytes, tails: tuple[bytes, ...], revision: Revision) -> None:
        """Create a chunk from its shared parts. ``revision`` is the revision reported in the response header."""
        self.head = head
        self.tails = tails
        #: After receiving this chunk, the watcher has all events up to this revision.
        self.revision = revision
        #: Approximate total size of the response bodies, in bytes.
        self.size = sum(len(tail) for tail in tails) + len(tails) * _OVERHEAD_BYTES
        #: The separate events and the number of their revisions, if the chunk may be joined with others.
        self.events: Sequence[bytes] = ()
        self.revisions_count = 0


def single_chunk(header: ResponseHeader, encoded: list[bytes], *, is_last: bool) -> Chunk:
    """Return a chunk with a single body, marking it as a fragment unless ``is_last`` is set."""
    tail = b"".join([_LAST if is_last else _FRAGMENT, array_header(len(encoded)), *encoded])
    return Chunk(_ARRAY + encode(header), (tail,), header.revision)


class Composer:
    """Builds the response chunks for one batch of events, once for each combination of watch options.

    Each composer handles a single batch. The header of the last chunk reports ``complete_revision``. The composer stops
    after encoding ``free_bytes`` bytes, so the work per event loop iteration is bounded no matter how many ranges are
    watched.
    """

    def __init__(
        self,
        history: PastRevisions,
        *,
        raft_term: Term,
        complete_revision: Revision,
        chunk_bytes_max: int,
        fragment_bytes: int,
        free_bytes: int = sys.maxsize,
    ) -> None:
        self.history = history
        self._raft_term = raft_term
        self._complete_revision = complete_revision
        self._chunk_bytes_max = chunk_bytes_max
        self._fragment_bytes = fragment_bytes
        self._free_bytes = free_bytes
        #: Whether chunks keep their separate events, so that they can be joined later.
        self.keeps_events = False
        #: True until the first event has been encoded.
        self.is_unused = True
        #: The first revision that did not fit during the latest call to `chunks`, or 0 if everything fit.
        self.stopped_at: Revision = 0

    def chunks(self, events: Sequence[PreparedEvent], variant: Variant) -> tuple[Chunk, ...]:
        """Encode ``events`` into chunks for ``variant``. The result is empty if every event is filtered out."""
        chunks: list[Chunk] = []
        encoded: list[bytes] = []
        size = 0
        revision = 0
        complete = self._complete_revision
        #: Number of events in ``encoded`` that precede the current revision.
        earlier = 0
        revisions_count = 0
        self.stopped_at = 0
        for event in events:
            if not event.is_wanted(variant):
                continue
            if event.revision != revision:
                if size >= self._chunk_bytes_max:
                    chunks.append(self._chunk(encoded, variant, revision, revisions_count))
                    encoded = []
                    size = 0
                    revisions_count = 0
                revisions_count += 1
                earlier, revision = len(encoded), event.revision
            if self._free_bytes <= 0:
                del encoded[earlier:]
                revisions_count -= 1
                self.stopped_at = revision
                complete = revision - 1
                break
            body = event.encoded(variant, self.history)
            encoded.append(body)
            size += len(body)
            self._free_bytes -= len(body)
            self.is_unused = False
        if encoded:
            chunks.append(self._chunk(encoded, variant, complete, revisions_count))
        return tuple(chunks)

    def _chunk(
        self, encoded: list[bytes], variant: Variant, revision: Revision, revisions_count: int
    ) -> Chunk:
        header = ResponseHeader(revision, self._raft_term)
        chunk = chunk_of(header, encoded, variant, self._fragment_bytes)
        if self.keeps_events:
            chunk.events = encoded
            chunk.revisions_count = revisions_count
        return chunk


def chunk_of(
    header: ResponseHeader, encoded: list[bytes], variant: Variant, fragment_bytes: int
) -> Chunk:
    """Return the chunk for a complete response, in fragments if ``variant`` asks for them."""
    parts = _fragments(encoded, fragment_bytes) if variant.is_fragmented else [encoded]
    tails = [b"".join((_FRAGMENT, array_header(len(part)), *part)) for part in parts[:-1]]
    tails.append(b"".join((_LAST, array_header(len(parts[-1])), *parts[-1])))
    return Chunk(_ARRAY + encode(header), tuple(tails), header.revision)


def _fragments(encoded: list[bytes], fragment_bytes: int) -> list[list[bytes]]:
    """Split events into fragments that fit the size limit. An oversized event gets a fragment of its own."""
    capacity = fragment_bytes - _OVERHEAD_BYTES
    parts: list[list[bytes]] = [[]]
    size = 0
    for body in encoded:
        if parts[-1] and size + len(body) > capacity:
            parts.append([])
            size = 0
        parts[-1].append(body)
        size += len(body)
    return parts
