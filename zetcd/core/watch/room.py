"""Asks a gateway to drop stalled clients while sessions that keep up lack room in its `Budget`."""

from __future__ import annotations

from typing import Final

from zetcd.core.watch.hub import Hub
from zetcd.messages.watch_feed import WatchRoomWanted

_INTERVAL_SECONDS: Final = 0.25
#: A shortage is left to end by itself while it shrinks by this part of the budget in each interval.
_PROGRESS_DIVISOR: Final = 32


class RoomRequests:
    """Measures each gateway's shortage at intervals, for as long as there is one."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._due_at = 0.0

    def due_at(self) -> float:
        is_short = any(each.lacking or each.wanted_bytes for each in self._hub.gateways.values())
        return self._due_at if is_short else float("inf")

    def take(self, now: float) -> list[tuple[int, WatchRoomWanted]]:
        """Return the requests that are due, each with its gateway's number."""
        requests: list[tuple[int, WatchRoomWanted]] = []
        if now < self.due_at():
            return requests
        self._due_at = now + _INTERVAL_SECONDS
        for number, gateway in self._hub.gateways.items():
            before = gateway.wanted_bytes
            wanted = gateway.measure_shortage()
            if before and not wanted:
                # It is the turn of the slower sessions again.
                self._hub.woken.update(gateway.crowded_out)
            elif before and before - wanted < gateway.budget.bytes_max // _PROGRESS_DIVISOR:
                requests.append((number, WatchRoomWanted(wanted)))
        return requests
