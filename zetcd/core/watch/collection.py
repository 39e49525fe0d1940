"""Collects the events that a watcher finds in several catch-up rounds, so that they share one response.

etcd sends up to 1,000 missed revisions in one response, however many other writes lie between them. Programs therefore
take the header of that response as the point to resume from.

Only an unsynced watcher has a collection, so no progress notification can overtake one. If the stream cannot take a
collection that is due, the collection waits. Once half of the memory for collections is in use, it is dropped instead,
and the watcher reads its events again later. That leaves room for the watchers whose clients are reading.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.common.scalars import Revision
from zetcd.core.watch.response import EVENT_OVERHEAD_BYTES, Chunk, chunk_of
from zetcd.core.watch.watcher import Watcher

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub


class Collection:
    """The unsent events of one watcher, from ``first_revision`` up to the watcher's position."""

    __slots__ = (
        "bytes_max",
        "chunks",
        "first_revision",
        "last_revision",
        "memory",
        "revisions_count",
        "size",
    )

    def __init__(self, first_revision: Revision, last_revision: Revision) -> None:
        self.first_revision = first_revision
        #: The collection is sent once the watcher has passed this revision, so that new writes cannot hold it back.
        self.last_revision = last_revision
        self.chunks: list[Chunk] = []
        self.revisions_count = 0
        self.size = 0
        #: The largest response size that any of its rounds aimed for.
        self.bytes_max = 0
        #: The bytes that count toward `WatchOptions.collected_bytes_max`.
        self.memory = 0


def collect(hub: Hub, watcher: Watcher, chunks: tuple[Chunk, ...], bytes_max: int = 0) -> bool:
    """Advance a watcher past ``chunks``, and send each response that fills up. Return False if one is blocked."""
    revisions_max = hub.options.sync_revisions_max
    bytes_max = bytes_max or hub.options.sync_bytes_max
    overflow_bytes = bytes_max
    small_bytes = watcher.stream.session.gateway.small_bytes()
    if bytes_max <= small_bytes and not watcher.is_shortened:
        # A small catch-up stays whole. If this one outgrows that size, `flush` starts it again with short responses.
        overflow_bytes = hub.options.sync_bytes_max
        bytes_max = min(small_bytes + 1, overflow_bytes)
    for chunk in chunks:
        held = watcher.collection
        would_overflow = held is not None and (
            held.revisions_count + chunk.revisions_count > revisions_max
            or held.size + chunk.size > overflow_bytes
        )
        if would_overflow and not flush(hub, watcher):
            return False
        held = _add(hub, watcher, chunk)
        held.bytes_max = max(held.bytes_max, bytes_max)
        is_due = (
            is_complete(watcher)
            or held.revisions_count >= revisions_max
            or held.size >= bytes_max
            or hub.collected_bytes > hub.options.collected_bytes_max
        )
        if is_due and not flush(hub, watcher):
            return False
    return True


def _add(hub: Hub, watcher: Watcher, chunk: Chunk) -> Collection:
    held = watcher.collection
    if held is None:
        held = watcher.collection = Collection(watcher.next_revision, hub.history.current_revision)
    held.chunks.append(chunk)
    held.revisions_count += chunk.revisions_count
    held.size += chunk.size
    # A chunk holds its events twice: joined, and as separate objects.
    memory = 2 * chunk.size + EVENT_OVERHEAD_BYTES * len(chunk.events)
    held.memory += memory
    hub.collected_bytes += memory
    watcher.next_revision = chunk.revision + 1
    return held


def flush(hub: Hub, watcher: Watcher) -> bool:
    """Send a watcher's collection, if it has one. Return False if the stream is blocked."""
    held, stream = watcher.collection, watcher.stream
    if held is None:
        return True
    # If the session's share has shrunk, the events are read again for shorter responses. A transfer cannot move back.
    can_move_back = stream.transfer is None or stream.transfer.watcher is not watcher
    gateway = stream.session.gateway
    bytes_max = max(gateway.share_bytes(), gateway.small_bytes())
    is_too_long = can_move_back and min(held.size, held.bytes_max) > bytes_max
    watcher.is_shortened |= is_too_long
    if is_too_long or stream.is_mid_revision or not stream.has_credit(held.size, watcher.fan_out):
        if is_too_long or hub.collected_bytes > hub.options.collected_bytes_max // 2:
            release(hub, watcher)
            watcher.next_revision = held.first_revision
        return False
    release(hub, watcher)
    chunk, revision = held.chunks[0], watcher.next_revision - 1
    if chunk.revision != revision:
        events = [event for each in held.chunks for event in each.events]
        chunk = chunk_of(hub.header(revision), events, watcher.variant, hub.options.fragment_bytes)
    stream.send(watcher.watch_id, chunk, hub.options.delivery_bytes_max)
    watcher.had_events = True
    return True


def release(hub: Hub, watcher: Watcher) -> None:
    """Free the memory of a watcher's collection, if it has one."""
    if watcher.collection is not None:
        hub.collected_bytes -= watcher.collection.memory
        watcher.collection = None


def is_complete(watcher: Watcher) -> bool:
    """Return whether a watcher has a collection that only remains to be sent."""
    held = watcher.collection
    return held is not None and watcher.next_revision > held.last_revision
