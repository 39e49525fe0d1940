"""Names the peers whose frames are dropped because their release is too old, in the log and for the verdict."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import structlog

from zetcd.common.scalars import NodeID
from zetcd.core.membership.versions import too_old
from zetcd.messages.cluster import Member

#: The maximum number of senders to track. A limit is needed because anyone can send frames.
_SENDERS_MAX: Final = 64
#: How often a refusal is logged, and how long a sender is reported after its last frame.
_INTERVAL_SECONDS: Final = 10.0


class OldPeers:
    """Tracks the senders that were recently refused."""

    def __init__(self) -> None:
        #: The arrival time of each sender's latest refused frame.
        self._refused: dict[NodeID, float] = {}
        #: The senders whose refusal has been logged in the interval that ends at `_next_warning`.
        self._logged: set[NodeID] = set()
        self._next_warning = 0.0

    def refuse(self, sender: NodeID, members: Iterable[Member], now: float) -> None:
        """Record that a frame of ``sender`` was dropped, and log that once per interval."""
        if now >= self._next_warning:
            self._next_warning = now + _INTERVAL_SECONDS
            self._logged.clear()
            self._refused = {each: self._refused[each] for each in self.current({}, now)}
        if sender not in self._refused and len(self._refused) >= _SENDERS_MAX:
            return
        self._refused[sender] = now
        if sender not in self._logged:
            self._logged.add(sender)
            structlog.get_logger().warning("rejected a peer", reason=too_old(sender, members))

    def current(self, last_contact: dict[NodeID, float], now: float) -> tuple[NodeID, ...]:
        """Return the recently refused senders, except those whose ``last_contact`` shows that they were upgraded."""
        since = now - _INTERVAL_SECONDS
        return tuple(
            each
            for each, at in sorted(self._refused.items())
            if at >= max(since, last_contact.get(each, since))
        )
