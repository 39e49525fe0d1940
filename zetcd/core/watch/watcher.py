"""Defines the per-watcher state and converts watch requests to key ranges.

A watcher must remain independent of how its events are encoded and where they are delivered.
"""

from __future__ import annotations

import sys
from enum import IntEnum
from itertools import product
from typing import TYPE_CHECKING, Final, NamedTuple

from zetcd.common.scalars import Revision, WatchID
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

if TYPE_CHECKING:
    from zetcd.core.watch.collection import Collection
    from zetcd.core.watch.response import Chunk
    from zetcd.core.watch.stream import Stream

#: The range end that means "no upper bound".
FROM_KEY = b"\0"


class KeyRange(NamedTuple):
    r"""A watched key range. An empty ``end`` selects a single key, and b"\0" selects all keys from ``key`` onward."""

    key: bytes
    end: bytes

    @property
    def is_empty(self) -> bool:
        """Whether the range is empty, meaning that no key can match it."""
        return self.end not in {b"", FROM_KEY} and self.key >= self.end

    def contains(self, key: bytes) -> bool:
        """Return whether ``key`` is in the range. `WatcherGroup.matching` must give the same result."""
        if self.end == b"":
            return key == self.key
        return key >= self.key and (self.end == FROM_KEY or key < self.end)


def watched_range(key: bytes, range_end: bytes) -> KeyRange:
    """Return the key range selected by a create request. Permission checks must also use this function.

    An empty key is treated as the smallest possible key. If the range end is also empty, the entire keyspace is
    selected.
    """
    if not key:
        return KeyRange(b"\0", range_end or FROM_KEY)
    return KeyRange(key, range_end)


class Variant(NamedTuple):
    """The watch options that affect event encoding. Watchers with the same variant share the encoded events."""

    is_put_wanted: bool
    is_delete_wanted: bool
    prev_kv: bool
    #: Whether large responses are split into fragments.
    is_fragmented: bool


_VARIANTS: Final = {Variant(*flags): Variant(*flags) for flags in product((False, True), repeat=4)}


def variant_of(request: WatchCreateRequest) -> Variant:
    """Return the shared `Variant` instance that matches the options in a create request."""
    variant = Variant(
        is_put_wanted=WatchFilter.NOPUT not in request.filters,
        is_delete_wanted=WatchFilter.NODELETE not in request.filters,
        prev_kv=request.prev_kv,
        is_fragmented=request.fragment,
    )
    return _VARIANTS[variant]


class WatcherState(IntEnum):
    """The group that a watcher currently belongs to in the hub."""

    #: The watcher has received all events up to the hub's revision, and is sent new batches directly from memory.
    SYNCED = 0
    #: The watcher has no buffered events, and will catch up from its position by reading the store.
    UNSYNCED = 1
    #: The watcher is blocked, and retains its position and one batch that could not be sent.
    VICTIM = 2


class Watcher:
    """A single watcher on a stream. Only the hub modifies its state.

    Invariants
        - SYNCED: the watcher has been sent every event up to the hub's revision, and expects events from
          ``next_revision`` onward.
        - UNSYNCED: every event before ``next_revision`` has been sent or is in ``collection``, which is None in all
          other states. Without a collection, ``next_revision`` is no higher than the hub's revision.
        - VICTIM: the watcher has been sent every event before ``pending_revision``, and ``pending`` contains the
          remaining events before ``next_revision``. ``pending`` is empty in all other states.
    """

    __slots__ = (
        "collection",
        "failed_span",
        "fan_out",
        "had_events",
        "is_shortened",
        "key_range",
        "next_revision",
        "pending",
        "pending_bytes",
        "pending_revision",
        "pending_since",
        "progress_notify",
        "start_revision",
        "starts_at_compaction",
        "state",
        "stream",
        "variant",
        "watch_id",
    )

    def __init__(
        self,
        stream: Stream,
        watch_id: WatchID,
        request: WatchCreateRequest,
        next_revision: Revision,
    ) -> None:
        """Create a watcher that receives events from ``next_revision`` onward."""
        self.stream = stream
        self.watch_id = watch_id
        self.key_range = watched_range(request.key, request.range_end)
        self.variant = variant_of(request)
        #: The requested start revision, or 0 to start at the first revision after the watcher is created.
        self.start_revision: Revision = request.start_revision
        #: Whether the watcher asked to start at a revision that was already the compact revision. As in etcd, it gets
        #: that revision's events without previous values.
        self.starts_at_compaction = False
        #: The next revision to send to the watcher.
        self.next_revision: Revision = next_revision
        self.state = WatcherState.UNSYNCED
        self.collection: Collection | None = None
        self.progress_notify = request.progress_notify
        #: Whether the watcher has been sent any events since the last progress tick.
        self.had_events = False
        #: Whether the current catch-up has proved too long for one response in a crowded `Budget`.
        self.is_shortened = False
        #: The number of revisions in the latest index lookup that found too many keys or changes in this range.
        self.failed_span = sys.maxsize
        #: The number of synced watchers on this range, at its latest live event or when they all became unsynced.
        self.fan_out = 1
        #: Chunks that could not be sent, in order.
        self.pending: tuple[Chunk, ...] = ()
        self.pending_bytes = 0
        #: The revision at which to resume if ``pending`` is dropped.
        self.pending_revision: Revision = 0
        #: The time at which the watcher was blocked and became a victim, in seconds.
        self.pending_since = 0.0

    @property
    def is_in_stream(self) -> bool:
        """Whether the watcher still belongs to its stream. Timers and lists can hold references to removed watchers."""
        return self.stream.watchers.get(self.watch_id) is self
