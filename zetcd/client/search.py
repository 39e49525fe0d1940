"""Looks for a member that has a leader, on a second connection, while the session's own member has none.

See docs/reference/protocol.md, "Leaving a live member". Nothing here blocks, and the session's timer drives each step.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from zetcd.client.connection import hello_frame
from zetcd.client.membership import Membership
from zetcd.client.responses import DECODE_FAILURES, decode_welcome
from zetcd.messages.client import HEADER_BYTES, LEADERLESS, FrameType, unpack_header

if TYPE_CHECKING:
    from zetcd.client.link import Link


def _has_leader(frame: bytes, endpoint: str, members: Membership) -> bool:
    """Return whether the answer to HELLO comes from a member that accepts the client and has a leader."""
    try:
        if unpack_header(frame).type != FrameType.WELCOME:
            return False
        welcome = decode_welcome(frame[HEADER_BYTES:])
    except DECODE_FAILURES:
        return False
    return LEADERLESS not in welcome.features and members.admits(endpoint, welcome)


class LeaderSearch:
    """Greets the other endpoints in turn, through a link of its own."""

    def __init__(self, link: Link) -> None:
        self.link = link
        #: The endpoints that are left, of which the first is being asked.
        self._endpoints: deque[str] = deque()
        self._deadline = 0.0
        self._connections_count = 0

    def step(self, current: str, members: Membership, now: float) -> str | None:
        """Begin or continue a search for a better endpoint than ``current``.

        Return that endpoint, "" if there is none, or None while the search goes on.
        """
        link = self.link
        if not self._endpoints:
            preferred, spares, *_ = members.endpoints
            position = preferred.index(current) if current in preferred else 0
            endpoints = preferred[position:] + preferred[:position] + spares
            self._endpoints.extend([each for each in endpoints if each != current])
        else:
            loss, frames = link.disconnect_reason(), link.receive()
            if not (frames or loss or now >= self._deadline):
                return None
            link.disconnect()
            asked = self._endpoints.popleft()
            if frames and _has_leader(frames[0], asked, members):
                self.stop()
                return asked
        if not self._endpoints:
            return ""
        self._connections_count += 1
        self._deadline = now + link.options.connect_timeout
        link.open(self._connections_count, self._endpoints[0])
        link.send([hello_frame(link.options.client)])
        return None

    def stop(self) -> None:
        self._endpoints.clear()
        self.link.disconnect()
