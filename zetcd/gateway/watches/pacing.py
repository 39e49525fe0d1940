"""Throttles the watch actor while a large backlog is queued for clients that are still reading.

The watch actor can fan out a large event to a thousand streams faster than the sockets can send it. The actor never has
more than ``[watch] queue-bytes-max`` of unacknowledged data in flight, so the gateway can throttle it by delaying
acknowledgments. Clients that have stopped reading cause only a brief delay, because they must not block events for
other clients.
"""

from __future__ import annotations

from typing import Final

#: The backlog size above which the watch actor is throttled. At twice this size, the slowest streams are closed.
WAITING_BYTES_MAX: Final = 128 * 1024 * 1024
#: Throttling continues only as long as clients read at least `_READ_BYTES` every `_READ_SECONDS`.
_READ_BYTES: Final = 1024 * 1024
_READ_SECONDS: Final = 1.0


class Pacing:
    """Decides whether the watch actor may send more responses."""

    def __init__(self) -> None:
        #: The peak backlog since clients last made progress, or 0 if the watch actor is not throttled.
        self._waiting_bytes = 0
        self._until = 0.0

    def can_send_more(self, waiting_bytes: int, now: float) -> bool:
        """Return whether the watch actor may keep sending, given a client backlog of ``waiting_bytes``."""
        if waiting_bytes > WAITING_BYTES_MAX:
            if not self._waiting_bytes or waiting_bytes <= self._waiting_bytes - _READ_BYTES:
                self._waiting_bytes = waiting_bytes
                self._until = now + _READ_SECONDS
            self._waiting_bytes = max(self._waiting_bytes, waiting_bytes)
            if now < self._until:
                return False
        self._waiting_bytes = 0
        return True
