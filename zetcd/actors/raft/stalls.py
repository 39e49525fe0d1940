"""Detects followers that are still responding to the leader but are no longer receiving its entries.

A proxy acknowledges data on the peer's behalf, so TCP does not notice when the connection behind the proxy dies. Pings
are slow to detect this because they are queued behind all pending entries. This module instead puts a timeout on the
oldest unacknowledged message. Since that message is at the head of the queue, the timeout depends only on its size. A
false positive causes a reconnect and the retransmission of some entries.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.core.raft.status import UnackedAppend
from zetcd.runtime.peers.times import PeerTimeouts


class _Wait(NamedTuple):
    append: UnackedAppend
    since: float
    #: The timeout multiplier. It doubles on each reconnect, so that delivery eventually succeeds even on the slowest
    #: link.
    timeout_factor: int


class Stalls:
    """Tracks how long the oldest unacknowledged message to each follower has been outstanding."""

    def __init__(self, times: PeerTimeouts) -> None:
        self._times = times
        self._waits: dict[NodeID, _Wait] = {}

    def overdue(self, awaited: Iterable[UnackedAppend], now: float) -> list[NodeID]:
        """Return the followers that need to be reconnected, and stop tracking any that are not in ``awaited``."""
        earlier, self._waits = self._waits, {}
        stalled: list[NodeID] = []
        for append in awaited:
            wait = earlier.get(append.peer)
            if wait is None or wait.append.match_index != append.match_index:
                wait = _Wait(append, now, 1)
            elif wait.append != append:
                wait = _Wait(append, now, wait.timeout_factor)
            elif now - wait.since >= wait.timeout_factor * self._times.delivery(append.bytes_count):
                wait = _Wait(append, now, 2 * wait.timeout_factor)
                stalled.append(append.peer)
            self._waits[append.peer] = wait
        return stalled
