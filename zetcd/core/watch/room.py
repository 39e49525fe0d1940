"""Finds room for the sessions that wait for other clients in a gateway's `Budget`.

Nobody knows whether a waiting client will read quickly. If many began to wait together, they are taken for the rest of
the crowd that has filled the budget, and wait their turn. Any other session gets a pass for the budget's margin.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from zetcd.core.watch.hub import Hub
from zetcd.core.watch.stream import GatewayState, Stream
from zetcd.messages.watch_feed import WatchRoomWanted

_INTERVAL_SECONDS: Final = 0.25
#: A shortage is left to end by itself while it shrinks by this part of the budget in each interval.
_PROGRESS_DIVISOR: Final = 32
#: A session gets a pass after this wait, which gives a crowd the time to show itself.
_PASS_SECONDS: Final = 1.0
#: After this wait, a session either belongs to a crowd for good, or has clients dropped if the margin is full.
_OVERDUE_SECONDS: Final = 3.0
#: Sessions that began to wait within this time may form a crowd.
_CROWD_SECONDS: Final = 5.0
#: This many sessions are no crowd, however large their responses are.
_FEW_COUNT: Final = 4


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
            before, had_live_shortage = gateway.wanted_bytes, gateway.has_live_shortage
            wanted = gateway.measure_shortage()
            is_overdue = self._give_passes(gateway, now) >= _OVERDUE_SECONDS
            if had_live_shortage and not gateway.has_live_shortage:
                # It is the turn of the slower sessions again.
                self._hub.woken.update(gateway.crowded_out)
            progress_min = gateway.budget.bytes_max // _PROGRESS_DIVISOR
            if is_overdue or (before and wanted and before - wanted < progress_min):
                requests.append((number, WatchRoomWanted(wanted, is_overdue)))
        return requests

    def _give_passes(self, gateway: GatewayState, now: float) -> float:
        """Give passes to the sessions that are not part of a crowd, and return the longest of their waits."""
        longest, outside = 0.0, _outside_crowds(gateway, now)
        for stream, shortage in gateway.lacking.items():
            seconds = now - shortage.since
            if stream not in outside:
                shortage.is_in_crowd = seconds >= _OVERDUE_SECONDS
            elif seconds >= _PASS_SECONDS and not shortage.is_in_crowd:
                stream.session.has_pass = True
                self._hub.retry_crowded_out(stream)
                longest = max(longest, seconds)
        return 0.0 if gateway.budget.has_margin() else longest


def _outside_crowds(gateway: GatewayState, now: float) -> set[Stream]:
    """Return the recent waiters that fit into the margin, together with all whose responses are not much larger."""
    margin_bytes = gateway.budget.margin_bytes()
    magnitudes: dict[Stream, int] = {}
    totals: Counter[int] = Counter()
    for stream, shortage in gateway.lacking.items():
        shortage.since = min(shortage.since, now)
        if now - shortage.since <= _CROWD_SECONDS:
            size = min(shortage.size, margin_bytes // _FEW_COUNT)
            magnitudes[stream] = size.bit_length()
            totals[size.bit_length()] += size
    fitting = {
        magnitude
        for magnitude in totals
        if sum(size for each, size in totals.items() if each <= magnitude + 1) <= margin_bytes
    }
    return {stream for stream, magnitude in magnitudes.items() if magnitude in fitting}
