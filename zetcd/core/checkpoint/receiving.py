"""Logic for fetching a checkpoint from a peer in chunks. This module performs no file or network I/O.

The receiver drives the transfer by requesting each chunk. This lets it set the pace, retry lost requests, and resume an
interrupted transfer where it left off. A few requests are always in flight. Because a connection delivers messages in
order, any chunk other than the next expected one is discarded (go-back-N)::

    received        0 ──────────► 3 MiB                    requested, pending  ──► 5 MiB        total 9 MiB
    chunk at        3 MiB: write it, request another       4 MiB: discard it, it will be resent

Only complete chunks count as progress, so the chunk size adapts to the link speed. The size starts small, doubles as
long as chunks arrive quickly, and shrinks when they are late. This way, each chunk arrives well within the timeout even
on a slow link. An overloaded member also delays chunks, but they then arrive in bursts. On a slow link, they are evenly
spaced.

Partially received data is useful only if the rest comes from the same file. Every chunk therefore carries the file's
digest, and the transfer restarts if the digest changes. The completed file is verified against that digest, which
detects both corrupt chunks and corrupt data left by an earlier attempt.

The receiver must never interpret the data that it receives. Validity is determined by the digest alone.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.messages.raft import InstallSnapshot
from zetcd.messages.snapshot import SnapshotChunk, SnapshotRefused, SnapshotRequest

#: Size of the first chunk. Transferring this much takes two round trips during TCP slow start, or one second at 256
#: kbit/s.
_FIRST_CHUNK_BYTES: Final = 32 * 1024
_CHUNK_BYTES_MIN: Final = 4 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class ReceivingOptions:
    """The receiver's identity and transfer limits."""

    cluster_id: int
    node_id: NodeID
    #: Maximum size of a chunk.
    chunk_bytes: int
    #: Maximum number of requests in flight.
    requests_inflight_max: int
    #: How many seconds to wait for a usable chunk before reconnecting. To allow for handshakes, the timeout is doubled
    #: for the first new connection, tripled for the second, and so on.
    retry_seconds: float
    #: The transfer fails after this many consecutive reconnections make no progress.
    retries_max: int


class PartialCheckpoint(NamedTuple):
    """A partial checkpoint left behind by an earlier attempt."""

    #: Digest of the whole file.
    digest: bytes
    length: int


#: The initial state, before any data has been received.
NO_PARTIAL = PartialCheckpoint(b"", 0)


class ReceivedChunk(NamedTuple):
    """A chunk to append to the partial file."""

    digest: bytes
    offset: int
    body: bytes


class ReceiverReady(NamedTuple):
    """The actions that have become due since the last call. Connecting and restarting must come first."""

    #: Whether to drop the old connection and reconnect.
    is_connecting: bool = False
    #: Whether to truncate the file because the data received so far cannot be used.
    is_restarting: bool = False
    #: Chunks to append, in order.
    received: tuple[ReceivedChunk, ...] = ()
    #: Requests to send.
    requests: tuple[SnapshotRequest, ...] = ()
    #: The digest to verify the file against. Set only when the file is complete.
    complete: bytes = b""
    #: The reason the transfer failed, or an empty string if it has not failed.
    error: str = ""


class Receiver:
    """The receiving side of one transfer.

    Invariant: ``held.length <= asked``, and all bytes between those two offsets have been requested on the current
    connection.
    """

    def __init__(
        self, options: ReceivingOptions, offer: InstallSnapshot, held: PartialCheckpoint, now: float
    ) -> None:
        """Start fetching the checkpoint in ``offer``, resuming from the partial download described by ``held``."""
        self.offer = offer
        self.held = held
        #: Total file size in bytes, or 0 if it is not known yet.
        self.length_total = 0
        self._options = options
        #: The maximum chunk size, which is the smaller of this member's limit and the sender's.
        self._chunk_bytes_max = options.chunk_bytes
        self._chunk_bytes = min(_FIRST_CHUNK_BYTES, options.chunk_bytes)
        self._requested_bytes = held.length
        #: Maps the offset of each outstanding request to its length and send time.
        self._inflight: dict[int, tuple[int, float]] = {}
        #: Recent chunk transfer times in seconds per byte, each measured from the arrival of the previous chunk.
        self._seconds_per_byte: deque[float] = deque(maxlen=options.requests_inflight_max)
        self._arrived_at = now
        self._retries = 0
        self._had_mismatch = False
        self._next_retry = now
        self._is_connecting = False
        self._is_restarting = False
        self._received: list[ReceivedChunk] = []
        self._is_finished = False
        self._complete = b""
        self._error = ""

    # --- input -----------------------------------------------------------------------------------

    def step(self, message: SnapshotChunk | SnapshotRefused, now: float) -> None:
        """Handle a response from the sender. Responses that belong to another transfer are ignored."""
        snapshot = self.offer.snapshot
        if self._is_finished or (message.index, message.term) != (snapshot.index, snapshot.term):
            return
        if isinstance(message, SnapshotRefused):
            self._fail(f"refused: {message.reason}")
        else:
            self._chunk(message, now)

    def _chunk(self, chunk: SnapshotChunk, now: float) -> None:
        if self.held.digest not in (b"", chunk.digest):
            # This chunk is from a different file than the data received so far, so start over.
            self._restart()
            self._next_retry = now
            return
        if chunk.offset != self.held.length or not chunk.digest:
            return
        end = chunk.offset + len(chunk.body)
        if end > chunk.length_total or (not chunk.body and end < chunk.length_total):
            self._fail(
                f"received an invalid chunk of {len(chunk.body)} bytes at offset {chunk.offset}"
            )
            return
        self.length_total = chunk.length_total
        self.held = PartialCheckpoint(chunk.digest, end)
        self._adapt(chunk, now)
        self._retries = 0
        self._next_retry = now + self._options.retry_seconds
        if chunk.body:
            self._received.append(ReceivedChunk(chunk.digest, chunk.offset, chunk.body))
        if end == chunk.length_total:
            self._is_finished = True
            self._complete = chunk.digest

    def _adapt(self, chunk: SnapshotChunk, now: float) -> None:
        """Adjust the chunk size based on this chunk's transfer time and the sender's size limit."""
        length = len(chunk.body)
        wanted, asked_at = self._inflight.pop(chunk.offset, (0, now))
        if length != wanted:
            # The offsets of the other outstanding requests no longer line up with this chunk, so request the data
            # again.
            self._rewind_requests()
        if length < wanted and self.held.length < self.length_total:
            self._chunk_bytes_max = length
        self._seconds_per_byte.append((now - self._arrived_at) / max(1, length))
        self._arrived_at = now
        seconds = min(now - asked_at, self._window_seconds(length))
        if seconds < self._options.retry_seconds / 2:
            self._resize(max(self._chunk_bytes, 2 * length))
        elif seconds > self._options.retry_seconds:
            self._resize(length // 2)
        else:
            self._resize(self._chunk_bytes)

    def _window_seconds(self, chunk_bytes: int) -> float:
        """Estimate how long it takes to transfer a full window of chunks.

        The estimate uses the median, so that pauses between bursts do not affect it.
        """
        median = sorted(self._seconds_per_byte)[len(self._seconds_per_byte) // 2]
        return median * chunk_bytes * self._options.requests_inflight_max

    def _resize(self, chunk_bytes: int) -> None:
        self._chunk_bytes = min(max(chunk_bytes, _CHUNK_BYTES_MIN), self._chunk_bytes_max)

    def _rewind_requests(self) -> None:
        self._requested_bytes = self.held.length
        self._inflight.clear()

    def on_digest_mismatch(self, now: float) -> None:
        """Handle a digest mismatch in the completed file by restarting the transfer, at most once.

        The first mismatch may be caused by corruption on this member. A second mismatch means that the sender's file is
        corrupt. The leader may have created a newer checkpoint in the meantime, and fetching the corrupt file again
        would only delay fetching the newer one.
        """
        self._complete = b""
        self._restart()
        if self._had_mismatch:
            self._fail("the content does not match the digest reported by the sender")
            return
        self._had_mismatch = True
        self._is_finished = False
        self._next_retry = now

    def _restart(self) -> None:
        self.held = NO_PARTIAL
        self.length_total = 0
        self._received.clear()
        self._is_restarting = True

    def _fail(self, error: str) -> None:
        self._is_finished = True
        self._error = error

    # --- event loop ------------------------------------------------------------------------------

    def ready(self, now: float) -> ReceiverReady:
        """Return the actions that have become due since the last call."""
        if not self._is_finished and now >= self._next_retry:
            self._connect(now)
        ready = ReceiverReady(
            is_connecting=self._is_connecting,
            is_restarting=self._is_restarting,
            received=tuple(self._received),
            requests=() if self._is_finished else tuple(self._requests(now)),
            complete=self._complete,
            error=self._error,
        )
        self._is_connecting = self._is_restarting = False
        self._received.clear()
        self._complete = b""
        self._error = ""
        return ready

    def _connect(self, now: float) -> None:
        if self._retries > self._options.retries_max:
            self._fail("the sender is not responding")
            return
        self._retries += 1
        self._next_retry = now + (1 + self._retries) * self._options.retry_seconds
        self._is_connecting = True
        self._seconds_per_byte.clear()
        self._resize(min(self._chunk_bytes, _FIRST_CHUNK_BYTES))
        self._rewind_requests()

    def _requests(self, now: float) -> list[SnapshotRequest]:
        """Return enough requests to fill the window, or just one if the file size is not known yet."""
        options, snapshot = self._options, self.offer.snapshot
        end = self.length_total or self.held.length + self._chunk_bytes
        requests: list[SnapshotRequest] = []
        while self._requested_bytes < end and len(self._inflight) < options.requests_inflight_max:
            length = min(self._chunk_bytes, end - self._requested_bytes)
            requests.append(
                SnapshotRequest(
                    cluster_id=options.cluster_id,
                    node_id=options.node_id,
                    index=snapshot.index,
                    term=snapshot.term,
                    offset=self._requested_bytes,
                    length_max=length,
                )
            )
            self._inflight[self._requested_bytes] = (length, now)
            self._requested_bytes += length
        return requests

    def wake_at(self) -> float:
        return float("inf") if self._is_finished else self._next_retry

    def check(self) -> None:
        """Assert the invariant."""
        assert self.held.length <= self._requested_bytes
        assert (self.held.digest == b"") == (self.held.length == 0 and not self.length_total)
