"""Applies a back-off when reconnecting to a peer that is down or is rejecting this member.

ZeroMQ would otherwise retry immediately. It treats every connection to the local tunnel as a success, so its own
back-off never increases.
"""

from __future__ import annotations

import asyncio
from typing import Final, NamedTuple

from zetcd.runtime.peers.routes import Destination

_PAUSE_SECONDS_MIN: Final = 0.1
_PAUSE_SECONDS_MAX: Final = 1.0
#: The maximum back-off when the peer's port is closed. It is short because these retries are cheap, and because a
#: member that starts without a log waits only briefly for its peers.
_CLOSED_SECONDS_MAX: Final = 0.2
#: The maximum number of destinations to track. No real cluster reaches this limit.
_DESTINATIONS_MAX: Final = 256
#: This many refusals in a row take at least 3.5 s, which is longer than a peer refuses while it starts or stops.
_LASTING_REFUSALS: Final = 7


class _Pause(NamedTuple):
    #: The time of the next attempt, on the event loop's clock.
    not_before: float = 0.0
    seconds: float = 0.0
    #: The number of refusals since the destination's port was last closed.
    refusals: int = 0


class ReconnectBackoff:
    """Tracks the reconnect back-off for each destination."""

    def __init__(self) -> None:
        self._pauses: dict[Destination, _Pause] = {}

    def keeps_refusing(self, destination: Destination) -> bool:
        return self._pauses.get(destination, _Pause()).refusals >= _LASTING_REFUSALS

    async def wait(self, destination: Destination) -> None:
        """Wait until the back-off for the destination has elapsed."""
        not_before = self._pauses.get(destination, _Pause()).not_before
        loop = asyncio.get_running_loop()
        # Sleep again if the timer fires early. Otherwise, `record_disconnect` would assume that another connection had
        # set the current back-off.
        while (seconds := not_before - loop.time()) > 0:  # noqa: ASYNC110 - no event, but a time
            await asyncio.sleep(min(seconds, _PAUSE_SECONDS_MAX))

    def record_disconnect(
        self, destination: Destination, *, is_refusal: bool, is_closed: bool = False
    ) -> None:
        """Update the back-off after a connection closes or fails.

        ``is_refusal`` means that the connection could not be established or was rejected by the peer.

        ``is_closed`` means that nothing is listening on the destination port.
        """
        if not is_refusal:
            self._pauses.pop(destination, None)
            return
        now = asyncio.get_running_loop().time()
        last = self._pauses.get(destination, _Pause())
        if now < last.not_before:
            # Another connection has just been refused, and has already set the back-off.
            return
        self._pauses.pop(destination, None)
        longest = _CLOSED_SECONDS_MAX if is_closed else _PAUSE_SECONDS_MAX
        pause = min(max(_PAUSE_SECONDS_MIN, 2 * last.seconds), longest)
        if len(self._pauses) >= _DESTINATIONS_MAX:
            del self._pauses[next(iter(self._pauses))]
        self._pauses[destination] = _Pause(
            now + pause, pause, 0 if is_closed else last.refusals + 1
        )
