"""Defines a client's watch streams, their request queues, and the interface that each protocol implements."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from zetcd.common.scalars import WatchID
from zetcd.errors import ZetcdError
from zetcd.gateway.pending import Credentials
from zetcd.gateway.watches.body import WatchBody
from zetcd.gateway.watches.position import StreamPosition
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchProgressRequest

Request = WatchCreateRequest | WatchCancelRequest | WatchProgressRequest
#: A queued request. Encoded requests are decoded when they reach the front of the queue.
QueuedRequest = Request | bytes

#: The memory overhead of a queued request that is still encoded.
_ENCODED_BYTES: Final = 64
#: The memory overhead of a decoded request, including a new stream in case the request opens one.
_DECODED_BYTES: Final = 512


def bytes_of(request: QueuedRequest) -> int:
    """Estimate the memory usage of a queued request."""
    if isinstance(request, bytes):
        return len(request) + _ENCODED_BYTES
    if isinstance(request, WatchCreateRequest):
        return len(request.key) + len(request.range_end) + len(request.filters) + _DECODED_BYTES
    return _ENCODED_BYTES


class Stream(StreamPosition):
    """A watch stream. Requests are processed in batches, and all requests in a batch share one read index."""

    __slots__ = (
        "arrived",
        "batch",
        "granted_bytes",
        "granted_messages",
        "held_bytes",
        "is_confirmed",
        "is_known",
        "is_open",
        "is_undecided",
        "refusal",
        "run_count",
        "run_until",
        "session",
        "watchers_count",
    )

    def __init__(self, session: WatchSession, stream_id: int) -> None:
        super().__init__(stream_id)
        self.session = session
        self.is_open = True
        #: Whether the watch actor knows about this stream, which is the case once a create request has been forwarded.
        self.is_known = False
        #: The number of watchers, including those that are being created.
        self.watchers_count = 0
        #: The current batch of requests, in reverse order.
        self.batch: list[QueuedRequest] = []
        #: The requests that arrived after the current batch began, in arrival order.
        self.arrived: list[QueuedRequest] = []
        self.held_bytes = 0
        #: Whether the current batch has received its read index or has timed out waiting for it.
        self.is_confirmed = False
        #: The number of watchers created in quick succession on this stream. `SharedReadIndex` calls such a sequence a
        #: run.
        self.run_count = 0
        #: The time at which the current run of consecutive watchers ends, unless another watcher is created before
        #: then.
        self.run_until = 0.0
        #: Whether the next create request is waiting for a read index, for authorization, or for its rejection to be
        #: sent.
        self.is_undecided = False
        #: The error for a rejected create request. It is not sent until all earlier requests have received responses.
        self.refusal: ZetcdError | None = None
        #: Flow-control credit that has not been forwarded to the watch actor yet.
        self.granted_messages = 0
        self.granted_bytes = 0

    def next_request(self) -> QueuedRequest | None:
        """Return the next request, which is the last item in ``batch``, without removing it."""
        if not self.batch:
            if not self.arrived:
                return None
            self.batch = self.arrived[::-1]
            self.arrived = []
            self.is_confirmed = False
        return self.batch[-1]


class WatchSession:
    """A client's set of watch streams. Each protocol provides a subclass that sends the responses."""

    __slots__ = (
        "call",
        "connection",
        "credentials",
        "due",
        "held_bytes",
        "session_id",
        "streams",
        "watchers_count",
    )

    def __init__(
        self, session_id: int, credentials: Credentials, call: int, connection: int
    ) -> None:
        """Create a session with no streams.

        ``call`` and ``connection`` identify the client for limits and logging. They are 0 if not applicable.
        """
        self.session_id = session_id
        self.credentials = credentials
        self.call = call
        self.connection = connection
        self.streams: dict[int, Stream] = {}
        #: The queue of streams that have a request ready to process. This is an OrderedDict because finding the first
        #: entry of a plain dict is slow after many deletions.
        self.due: OrderedDict[Stream, None] = OrderedDict()
        #: The total number of watchers across the session's streams.
        self.watchers_count = 0
        self.held_bytes = 0

    def can_skip_read_index(self) -> bool:
        """Return whether watchers created in quick succession may skip the read index; see `SharedReadIndex`."""
        return False

    def decode(self, message: bytes) -> Request | None:
        """Decode a queued request. Return None if the request is empty or caused the session to close."""
        raise NotImplementedError

    def begin_delivery(self) -> None:
        """Prepare for the responses of one delivery from the watch actor."""

    def send(self, stream: Stream, body: WatchBody, encoded: bytes) -> None:
        """Forward a response from the watch actor to the client."""
        raise NotImplementedError

    def delivered(self, messages: int, size: int) -> None:
        """Record the credit consumed by a delivery, regardless of whether its responses were sent or dropped."""

    def requests_taken(self, stream: Stream) -> None:
        """Handle the removal of requests from a stream's queue."""

    def backlog_bytes(self) -> int:
        """Return the size of the responses queued for the client."""
        return 0

    def unread_bytes(self) -> int:
        """Return an upper estimate of the responses that are still in this machine's memory."""
        return 0

    def socket_bytes(self) -> int:
        """Return the size of the socket's queue, if `unread_bytes` does not change while a response is being read."""
        return 0

    def shed(self, error: ZetcdError) -> None:
        """Terminate the session and discard its queued responses."""
        self.fail(error)

    def refuse(self, stream: Stream, error: ZetcdError) -> bool:
        """Reject a request to create a watcher.

        If the error cannot be sent until the client reads more data, return False and call `Watches.wake` later.
        """
        raise NotImplementedError

    def revoke(self, stream: Stream, watch_id: WatchID, error: ZetcdError) -> None:
        """Notify the client that a watcher is no longer authorized."""
        raise NotImplementedError

    def interrupt(self) -> None:
        """Force the client to reestablish its watches because the watch actor restarted partway through a revision."""
        raise NotImplementedError

    def fail(self, error: ZetcdError) -> None:
        """Terminate the session with an error."""
        raise NotImplementedError
