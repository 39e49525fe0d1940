"""Tells the gateways how far their streams have got, even if no event matches their watchers.

A quiet watcher would otherwise resume after its last event, which may have been compacted long ago. The reports are
sent in advance, because the watch actor may be blocked on the store by the time that a gateway needs them.
"""

from __future__ import annotations

from typing import Final

from zetcd.core.watch.hub import Hub
from zetcd.core.watch.stream import Stream
from zetcd.messages.watch_feed import WatchPositions

INTERVAL_SECONDS: Final = 0.25
#: Maximum number of streams to check per interval. With more streams, each one is reported less often.
STREAMS_MAX: Final = 1_024


class PositionReports:
    """Reports on a hub's streams in round-robin order."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._unchecked: list[Stream] = []
        self._due_at = 0.0

    def due_at(self) -> float:
        """Return the time at which `take` should be called next."""
        return self._due_at if self._hub.has_watchers else float("inf")

    def take(self, now: float) -> list[tuple[int, WatchPositions]]:
        """Return the reports that are due, each with the number of its gateway."""
        hub = self._hub
        if now < self.due_at():
            return []
        self._due_at = now + INTERVAL_SECONDS
        self._unchecked = self._unchecked or hub.streams()
        by_gateway: dict[int, list[tuple[int, int, int]]] = {}
        for _ in range(min(len(self._unchecked), STREAMS_MAX)):
            stream = self._unchecked.pop()
            if stream.revision <= hub.revision and _is_synced(stream):
                position = (stream.session.session_id, stream.stream_id, stream.next_sequence - 1)
                by_gateway.setdefault(stream.session.gateway.number, []).append(position)
        return [
            (number, WatchPositions(hub.revision, hub.history.compact_revision, tuple(streams)))
            for number, streams in by_gateway.items()
        ]


def _is_synced(stream: Stream) -> bool:
    """Return whether a stream is still open and has nothing left to send."""
    if stream.unsynced or stream.victims or stream.responses or stream.transfer is not None:
        return False
    return not stream.is_closed and stream.session.streams.get(stream.stream_id) is stream
