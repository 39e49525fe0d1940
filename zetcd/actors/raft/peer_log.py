"""Logs when a peer becomes reachable or unreachable, and when its clock is skewed."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping

import structlog

from zetcd.common.scalars import NodeID
from zetcd.health.verdict.network import CLOCK_NOTE_MS
from zetcd.messages.cluster import Member
from zetcd.messages.health import Distance


class PeerLog:
    """Logs one line per peer state change.

    If etcd logs the same event, the message uses etcd's wording, because that is what administrators search for.
    """

    def __init__(self, silent_seconds: float, connect_seconds: float) -> None:
        """Set the timeouts used to detect unreachable peers.

        A peer is considered unreachable if it sends nothing for ``silent_seconds``. Connecting to a peer may take up to
        ``connect_seconds``.
        """
        self._silent_seconds = silent_seconds
        self._connect_seconds = connect_seconds
        self._log = structlog.get_logger()
        #: The arrival time of each member's latest message, as of the previous check.
        self._last_contact: dict[NodeID, float] = {}
        self._active: set[NodeID] = set()
        self._skewed: set[NodeID] = set()
        #: The time at which to warn about each active peer that has no outgoing connection. Set to infinity once the
        #: warning has been logged.
        self._warn_at: dict[NodeID, float] = {}

    def check(
        self, members: Iterable[Member], last_contact: Mapping[NodeID, float], now: float
    ) -> None:
        """Log any members that have become unreachable or have become reachable again."""
        known = {each.id: each for each in members if each.id in last_contact}
        active = {each for each in known if now - last_contact[each] < self._silent_seconds}
        for each in sorted((active ^ self._active) & known.keys()):
            log = self._log.bind(member=f"{each:016x}", peer_name=known[each].name)
            if each in self._last_contact:
                log = log.bind(silent_seconds=round(now - self._last_contact[each], 1))
            if each in active:
                log.info("peer became active")
            else:
                log.warning("peer became inactive", peer_urls=known[each].peer_urls)
        self._active = active
        self._last_contact = {each: last_contact[each] for each in known}

    def check_connections(
        self, members: Iterable[Member], is_connected: Callable[[NodeID], bool], now: float
    ) -> None:
        """Warn once about each peer that `check` considers active but that this member cannot connect to."""
        before, self._warn_at = self._warn_at, {}
        for each in members:
            if each.id not in self._active or is_connected(each.id):
                continue
            self._warn_at[each.id] = before.get(each.id, now + self._connect_seconds)
            if now >= self._warn_at[each.id]:
                self._warn_at[each.id] = math.inf
                self._log.warning(
                    "peer is connected in one direction only",
                    member=f"{each.id:016x}",
                    peer_name=each.name,
                    peer_urls=each.peer_urls,
                    hint="this member is receiving messages from the peer but cannot connect to it; check "
                    "the peer's URLs and any firewall rules",
                )

    def one_way(self) -> tuple[NodeID, ...]:
        """Return the peers that `check_connections` has warned about, and that are still not connected."""
        return tuple(each for each, at in self._warn_at.items() if at == math.inf)

    def check_clocks(self, distances: Iterable[Distance]) -> None:
        """Log a peer's clock skew once. It is logged again only if the clock recovers and then drifts again."""
        before, self._skewed = self._skewed, set()
        for each in distances:
            if abs(each.clock_ahead_ms) >= CLOCK_NOTE_MS / (2 if each.id in before else 1):
                self._skewed.add(each.id)
                if each.id not in before:
                    self._log.warning(
                        "prober found high clock drift",
                        member=f"{each.id:016x}",
                        ahead_seconds=each.clock_ahead_ms / 1000,
                    )
