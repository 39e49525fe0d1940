"""Serves native protocol watch streams. Clients grant credit themselves, and a rejected request closes its stream.

All clients share one socket, so backpressure cannot be applied to an individual client. Instead, requests are queued
per stream. Responses are queued in this module and sent in small batches whenever the client's pipe has space.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from zetcd.common.scalars import WatchID
from zetcd.core.watch.budget import SHARE_BYTES_MIN
from zetcd.errors import BadFrame, ClientTooSlow, NoLeader, ZetcdError
from zetcd.gateway.admission.checks import check_request
from zetcd.gateway.native.replies import error_frame
from zetcd.gateway.native.session import OUTBOX_BYTES_MAX, OUTBOX_FRAMES_MAX, Session
from zetcd.gateway.watches.body import WatchBody
from zetcd.gateway.watches.pacing import WAITING_BYTES_MAX
from zetcd.gateway.watches.session import Stream, WatchSession
from zetcd.gateway.watches.watches import Watches
from zetcd.messages.client import FrameType, WatchRequest, pack_frame
from zetcd.messages.watch import WatchCloseRequest, WatchCreateRequest, WatchCredit

_WATCH: Final = int(FrameType.WATCH)
#: Maximum number of frames and bytes sent to a client per event loop iteration. Even if the pipe is full, a batch of
#: this size fits in the session's outbox along with other responses.
_ITERATION_FRAMES_MAX: Final = OUTBOX_FRAMES_MAX // 2
_ITERATION_BYTES_MAX: Final = OUTBOX_BYTES_MAX // 4
#: Maximum total size of queued frames across all clients. When this is exceeded, the session with the largest backlog
#: is closed.
FRAME_BYTES_MAX: Final = 2 * WAITING_BYTES_MAX
#: The memory overhead of each queued frame, in bytes.
_FRAME_OVERHEAD_BYTES: Final = 48
#: The id of the PING that follows watch responses. The ids of other PINGs are 0, or at least a million.
WATCH_PING: Final = 1

#: A callback that closes a session and sends the reason to the client.
CloseSession = Callable[[Session, str], None]
#: A callback that resets the connection with the given routing id.
Disconnect = Callable[[bytes], None]
#: A callback that returns the size of the kernel's output queue for the given routing id.
SocketBytes = Callable[[bytes], int]


class _Client(WatchSession):
    """The watch streams that belong to a single session."""

    def __init__(self, owner: WatchFrames, session: Session) -> None:
        super().__init__(session.session_id, session, 0, session.session_id)
        self._owner = owner
        self.session = session
        #: The queued response frames and ERR frames, in order.
        self.frames: deque[bytes] = deque()
        self.frame_bytes = 0
        self._unread_bytes = 0
        #: The part of the unread bytes that precedes the unanswered PING, or 0 if there is none.
        self._pinged_bytes = 0

    def send(self, stream: Stream, body: WatchBody, encoded: bytes) -> None:
        """Wrap the encoded response in a frame, and queue it."""
        self._unread_bytes += len(encoded)
        self._owner.enqueue(self, pack_frame(_WATCH, stream.stream_id, encoded))

    def backlog_bytes(self) -> int:
        """Return the size of the responses queued for the client."""
        return self.frame_bytes + self.session.outbox_bytes

    def unread_bytes(self) -> int:
        """Return the size of the unconfirmed responses, and ask for a confirmation. ZeroMQ does not show its queues."""
        if self._unread_bytes and not self._pinged_bytes:
            self._pinged_bytes = self._unread_bytes
            self._owner.enqueue(self, pack_frame(FrameType.PING, WATCH_PING))
        return self._unread_bytes

    def socket_bytes(self) -> int:
        ask = self._owner.socket_bytes
        return 0 if ask is None else ask(self.session.routing_id)

    def confirm(self) -> None:
        self._unread_bytes -= self._pinged_bytes
        self._pinged_bytes = 0

    def holds_budget(self) -> bool:
        return self._pinged_bytes > 0 and self._unread_bytes > SHARE_BYTES_MIN

    def shed(self, error: ZetcdError) -> None:
        self._owner.discard_unread(self.session)
        self.fail(error)

    def refuse(self, stream: Stream, error: ZetcdError) -> bool:
        """Close the stream because one of its requests was rejected."""
        self._owner.end_stream(self.session, stream.stream_id, error)
        return True

    def revoke(self, stream: Stream, watch_id: WatchID, error: ZetcdError) -> None:
        """Close the stream because one of its watchers was revoked."""
        self.refuse(stream, error)

    def interrupt(self) -> None:
        """Close the session because the watch actor restarted partway through a revision."""
        self._owner.close_session(
            self.session, "the watch actor restarted in the middle of a revision"
        )

    def fail(self, error: ZetcdError) -> None:
        """Close the session, giving ``error`` as the reason."""
        self._owner.close_session(self.session, str(error))


class WatchFrames:
    """Manages the watch streams for all of a native gateway's sessions."""

    def __init__(
        self,
        watches: Watches,
        close_session: CloseSession,
        disconnect: Disconnect | None = None,
        socket_bytes: SocketBytes | None = None,
    ) -> None:
        self.socket_bytes = socket_bytes
        self._disconnect = disconnect
        self._watches = watches
        self.close_session = close_session
        #: Clients that have used a watch stream, keyed by session id.
        self._clients: dict[int, _Client] = {}
        #: Clients that have frames waiting to be sent.
        self._sending: dict[_Client, None] = {}
        self.waiting_bytes = 0

    def _client_of(self, session: Session) -> _Client:
        client = self._clients.get(session.session_id)
        if client is None:
            client = self._clients[session.session_id] = _Client(self, session)
        return client

    def sessions(self) -> list[Session]:
        """Return the sessions that have an open stream."""
        return [client.session for client in self._clients.values() if client.streams]

    def send_positions(self, session: Session, frames: list[tuple[bytes, bytes]]) -> None:
        """Append the frames that tell a session where to resume its watches. The session must be closed next."""
        client = self._clients.get(session.session_id)
        if client is not None:
            self._watches.send_positions(client)
            if client.frames:
                self._take_client_frames(client, frames)

    def discard_unread(self, session: Session) -> None:
        """Free the memory of a stalled session before it is closed, because the budget will hand it out again."""
        client = self._clients.get(session.session_id)
        if client is not None and client.holds_budget() and self._disconnect is not None:
            self._disconnect(session.routing_id)

    def session_closed(self, session: Session) -> None:
        """Remove the session's streams from both the gateway and the watch actor."""
        client = self._clients.pop(session.session_id, None)
        if client is not None:
            self._watches.close(client)
            self._sending.pop(client, None)
            self.waiting_bytes -= client.frame_bytes

    # --- client → watch ---------------------------------------------------------------------------

    def request(
        self, session: Session, stream_id: int, request: WatchRequest | WatchCredit
    ) -> None:
        """Handle a request or a credit grant. Both are ignored until a create request has opened the stream.

        Raises:
            ZetcdError: the request is invalid. The caller must close the stream.
        """
        client, watches = self._client_of(session), self._watches
        stream = client.streams.get(stream_id)
        if stream is None and isinstance(request, WatchCredit):
            return
        if request.stream_id != stream_id:
            raise BadFrame(
                f"the request has stream id {request.stream_id}, but its frame is for stream {stream_id}"
            )
        check_request(request)
        if stream is None:
            if isinstance(request, WatchCreateRequest):
                watches.request(watches.open_stream(client, stream_id), request)
        elif isinstance(request, WatchCredit):
            watches.grant(stream, request.messages, request.bytes)
        elif isinstance(request, WatchCloseRequest):
            watches.close_stream(stream)
        else:
            watches.request(stream, request)

    def confirm(self, session: Session) -> None:
        """Handle the reply to a `WATCH_PING`."""
        self._client_of(session).confirm()

    def end_stream(self, session: Session, stream_id: int, error: ZetcdError) -> None:
        """Send ERR for a stream, and close the stream if it is open."""
        client = self._client_of(session)
        stream = client.streams.get(stream_id)
        if stream is not None:
            self._watches.close_stream(stream)
        self.enqueue(client, error_frame(stream_id, error))

    def end_leaderless(self) -> None:
        """Close all streams that require a leader."""
        for client in self._clients.values():
            for stream in [each for each in client.streams.values() if _needs_leader(each)]:
                self.end_stream(client.session, stream.stream_id, NoLeader())

    # --- watch → client ---------------------------------------------------------------------------

    def enqueue(self, client: _Client, frame: bytes) -> None:
        """Queue a frame to be sent by a later call to `take`."""
        size = len(frame) + _FRAME_OVERHEAD_BYTES
        client.frames.append(frame)
        client.frame_bytes += size
        self.waiting_bytes += size
        self._sending[client] = None

    def take(self, frames: list[tuple[bytes, bytes]]) -> None:
        """Append the next batch of (routing id, frame) pairs to ``frames``, skipping clients whose pipes are full."""
        if not self._sending:
            return
        for client in list(self._sending):
            if not client.session.outbox:
                self._take_client_frames(client, frames)
        while self.waiting_bytes > FRAME_BYTES_MAX:
            slowest = max(self._sending, key=lambda each: each.frame_bytes)
            error = ClientTooSlow(
                f"more than {FRAME_BYTES_MAX} bytes of events are waiting to be sent"
            )
            self._watches.refusals["slow-clients"] += 1
            slowest.fail(error)

    def _take_client_frames(self, client: _Client, frames: list[tuple[bytes, bytes]]) -> None:
        waiting = client.frames
        routing_id = client.session.routing_id
        size = 0
        for _ in range(min(len(waiting), _ITERATION_FRAMES_MAX)):
            frame = waiting.popleft()
            frames.append((routing_id, frame))
            size += len(frame) + _FRAME_OVERHEAD_BYTES
            if size >= _ITERATION_BYTES_MAX:
                break
        client.frame_bytes -= size
        self.waiting_bytes -= size
        if not waiting:
            del self._sending[client]

    @property
    def can_send(self) -> bool:
        """Whether `take` has any frames to send."""
        return bool(self._sending) and not all(each.session.outbox for each in self._sending)


def _needs_leader(stream: Stream) -> bool:
    requests = [*(each.request for each in stream.all_watchers()), *stream.batch, *stream.arrived]
    return any(isinstance(each, WatchCreateRequest) and each.need_leader for each in requests)
