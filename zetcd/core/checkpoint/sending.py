"""Schedules the checkpoint chunks to send to each receiver. This module performs no file or network I/O.

A checkpoint transfer competes with log writes for the disk and with heartbeats for the network, and must not delay
either. Chunk requests are therefore rate-limited by a *token bucket*. The bucket fills at the configured rate, up to
one second's worth of tokens, and each chunk consumes one token per byte. Receivers are served round-robin.

    rate 4 MiB/s, chunks of 1 MiB, two receivers with requests A1 A2 A3 and B1

    0.00 s   A1 B1 A2 A3 are sent, because the bucket was full
    0.25 s   enough tokens for one more chunk

A receiver is dropped and its file is closed when it has been idle for a while, or when the same member reconnects.
Members reconnect whenever they stop receiving data, so their dead connections would otherwise exhaust the sender's
limits.

The sender must never queue more requests than its limits allow. Receivers retry any request that gets no response.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.common.token_bucket import TokenBucket
from zetcd.messages.snapshot import SnapshotRequest


@dataclass(frozen=True, slots=True, kw_only=True)
class SendingOptions:
    """The sender's transfer limits."""

    #: The combined rate limit across all receivers.
    bytes_per_second: int
    #: Maximum chunk size, even if a receiver requests more.
    chunk_bytes: int
    #: Maximum number of concurrent receivers.
    receivers_max: int
    #: Maximum number of queued requests per receiver.
    requests_max: int
    #: A receiver is dropped after this many seconds without a request.
    idle_seconds: float


class DueRequest(NamedTuple):
    """A request that is ready to be served."""

    #: Routing id of the receiver.
    receiver: bytes
    request: SnapshotRequest
    #: Maximum number of bytes to send.
    length_max: int


class _ReceiverQueue:
    """The queued requests from one receiver."""

    __slots__ = ("last_contact", "node_id", "requests")

    def __init__(self, node_id: NodeID) -> None:
        self.node_id = node_id
        self.last_contact = 0.0
        self.requests: deque[SnapshotRequest] = deque()


class Sender:
    """Schedules the chunks that one member sends to all its receivers.

    Invariant: every receiver with queued requests appears exactly once in ``_round_robin``.
    """

    def __init__(self, options: SendingOptions, now: float) -> None:
        self._options = options
        self._receivers: dict[bytes, _ReceiverQueue] = {}
        self._round_robin: deque[bytes] = deque()
        #: Receivers that were dropped because the same member reconnected. They are returned by the next call to
        #: `take_idle`.
        self._replaced: list[bytes] = []
        # The bucket must be able to hold at least one chunk, no matter how low the rate is.
        rate = options.bytes_per_second
        self._bucket = TokenBucket(rate, max(rate, options.chunk_bytes), now)
        self._bucket.tokens = float(rate)

    def step(self, receiver: bytes, request: SnapshotRequest, now: float) -> None:
        """Queue a request. Requests that exceed the limits are dropped, and the receiver will retry them."""
        waiting = self._receivers.get(receiver)
        if waiting is None:
            self._forget_connections_of(request.node_id)
            if len(self._receivers) >= self._options.receivers_max:
                return
            waiting = self._receivers[receiver] = _ReceiverQueue(request.node_id)
        waiting.last_contact = now
        if len(waiting.requests) >= self._options.requests_max:
            return
        if not waiting.requests:
            self._round_robin.append(receiver)
        waiting.requests.append(request)

    def _forget_connections_of(self, node_id: NodeID) -> None:
        for receiver, waiting in list(self._receivers.items()):
            if waiting.node_id == node_id:
                self.forget(receiver)
                self._replaced.append(receiver)

    def ready(self, now: float) -> list[DueRequest]:
        """Return the requests that can be served now, in order."""
        due: list[DueRequest] = []
        while self._round_robin:
            receiver = self._round_robin[0]
            requests = self._receivers[receiver].requests
            length = max(1, min(requests[0].length_max, self._options.chunk_bytes))
            if not self._bucket.spend(length, now):
                break
            due.append(DueRequest(receiver, requests.popleft(), length))
            self._round_robin.popleft()
            if requests:
                self._round_robin.append(receiver)
        return due

    def take_idle(self, now: float) -> list[bytes]:
        """Remove and return the receivers that have gone idle or were replaced by a new connection."""
        replaced, self._replaced = self._replaced, []
        idle = [
            receiver
            for receiver, waiting in self._receivers.items()
            if not waiting.requests and now - waiting.last_contact >= self._options.idle_seconds
        ]
        for receiver in idle:
            del self._receivers[receiver]
        return replaced + idle

    def forget(self, receiver: bytes) -> None:
        """Remove a receiver that has disconnected."""
        waiting = self._receivers.pop(receiver, None)
        if waiting is not None and waiting.requests:
            self._round_robin.remove(receiver)

    def wake_at(self) -> float:
        """Return the time at which to call `ready` or `take_idle` next, or infinity if nothing is pending."""
        if self._round_robin:
            request = self._receivers[self._round_robin[0]].requests[0]
            length = max(1, min(request.length_max, self._options.chunk_bytes))
            return self._bucket.available_at(length)
        heard = [waiting.last_contact for waiting in self._receivers.values()]
        return min(heard) + self._options.idle_seconds if heard else float("inf")

    @property
    def receivers_count(self) -> int:
        """The number of receivers currently being served."""
        return len(self._receivers)

    def check(self) -> None:
        """Assert the invariant."""
        asking = [key for key, waiting in self._receivers.items() if waiting.requests]
        assert sorted(asking) == sorted(self._round_robin)
