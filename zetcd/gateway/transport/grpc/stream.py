"""The state of one HTTP/2 stream."""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.gateway.transport.grpc.head import Head, Method

#: A placeholder `Head` for requests that are not gRPC calls.
NON_GRPC: Final = Head(Method(""), (), "")


class Stream:
    """An HTTP/2 stream, tracked from its first HEADERS frame until both sides have closed it.

    Invariants:
        - `queued_bytes` equals the total size of the chunks in `queue`, minus `sent_of_first`.
        - `is_scheduled` is true if and only if the stream is in its connection's `ready` queue.
        - `trailers` is set at most once, and nothing is queued after it.
    """

    __slots__ = (
        "assembly",
        "content_left",
        "deadline",
        "deadline_slot",
        "has_headers",
        "has_trailers",
        "head",
        "id",
        "is_announced",
        "is_held",
        "is_open",
        "is_remote_closed",
        "is_scheduled",
        "message_count",
        "message_ends",
        "non_grpc_body",
        "only_message",
        "part_left",
        "queue",
        "queued_bytes",
        "receive_window",
        "send_window",
        "sent_bytes",
        "sent_of_first",
        "started_at",
        "token",
        "trailers",
        "wants_writable",
    )

    def __init__(
        self, stream_id: int, token: int, head: Head, *, send_window: int, receive_window: int
    ) -> None:
        """Create an open stream that has received the client's headers and has not sent anything yet."""
        self.id = stream_id
        self.token = token
        self.head = head
        #: The start time of the call, as returned by the method's metrics.
        self.started_at = 0.0
        #: The number of DATA bytes that the server may still send. This can become negative if the client reduces its
        #: window size.
        self.send_window = send_window
        #: The number of DATA bytes that the client may still send.
        self.receive_window = receive_window
        #: Whether the client has closed its side of the stream.
        self.is_remote_closed = False
        #: Whether the stream is still registered with its connection.
        self.is_open = True
        #: Whether the application has been notified of the stream.
        self.is_announced = False
        #: Whether the application has paused message delivery on this stream.
        self.is_held = False
        #: Whether the response headers have been sent.
        self.has_headers = False
        #: The reassembly buffer for received messages. The last message in the buffer is incomplete.
        self.assembly: bytearray | None = None
        self.message_count = 0
        #: The call's single request message, buffered until the client ends the request.
        self.only_message: bytes | None = None
        #: The number of DATA bytes still expected according to the content-length header, or None if the header is
        #: absent.
        self.content_left: int | None = head.content_length
        #: Message data waiting to be sent in DATA frames.
        self.queue: deque[bytes] | None = None
        self.queued_bytes = 0
        #: The total number of bytes sent from the queue so far.
        self.sent_bytes = 0
        #: The values of `sent_bytes` at which the queued messages end, except for a message that is sent in parts.
        self.message_ends: deque[int] | None = None
        #: The number of bytes already sent from the first chunk in `queue`.
        self.sent_of_first = 0
        #: The number of bytes of the current message that have yet to be passed to `send_part`.
        self.part_left = 0
        #: The trailers to send after the queued output. Empty if the stream ends with a DATA frame instead.
        self.trailers = b""
        self.has_trailers = False
        self.is_scheduled = False
        #: Whether the application received FULL and is waiting for a `Writable` event.
        self.wants_writable = False
        self.deadline: float | None = None
        self.deadline_slot = 0
        #: The header block and body to send in response to a non-gRPC request.
        self.non_grpc_body: tuple[bytes, bytes] | None = None
