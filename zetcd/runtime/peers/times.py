"""Defines the timeouts for connections between members.

The timeouts scale with ``election-timeout``, which administrators tune for their network. See
"Network timeouts" in docs/internals/consensus.md for the rule that all timeouts follow.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from zetcd.config import Config

#: The minimum expected throughput. TCP achieves about twice this rate with a 300 ms round-trip time and 1% packet loss.
_BYTES_PER_SECOND_MIN: Final = 32 * 1024


@dataclass(frozen=True, slots=True)
class PeerTimeouts:
    """Peer connection timeouts, in seconds."""

    #: The base unit for all timeouts. It equals the election timeout, but is never less than one second, because TCP
    #: waits that long before retransmitting a lost SYN.
    unit: float = 1.0

    @classmethod
    def of(cls, config: Config) -> PeerTimeouts:
        """Derive the timeouts from a member's configuration."""
        return cls(max(1.0, config.election_timeout / 1000))

    @property
    def dial(self) -> float:
        """The TCP connect timeout, as in etcd. It is kept short because each new attempt resets TCP's back-off."""
        return 1 + self.unit

    @property
    def response(self) -> float:
        """How long to wait for a response on an established connection."""
        return 2 * self.unit

    @property
    def first_connect(self) -> float:
        """The time allowed for connecting to a newly started peer, including back-off and handshakes."""
        return 1 + 2 * self.unit

    @property
    def stall(self) -> float:
        """How long a connection's handshakes may take, and how long sent data may remain unacknowledged."""
        return 5 * self.unit

    @property
    def exchange(self) -> float:
        """The timeout for a round trip in which the request and the response each require a new connection."""
        return 2 * self.stall

    @property
    def backlog(self) -> float:
        """The timeout for a ping that is queued behind log entries or a snapshot."""
        return 60 * self.unit

    def delivery(self, bytes_count: int) -> float:
        """Return how long to wait for a response after a message reaches the head of the send queue."""
        return 3 * self.unit + bytes_count / _BYTES_PER_SECOND_MIN
