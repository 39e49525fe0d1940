"""Per-client session state for the native gateway."""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.common.keys.curve import KeyOwner
from zetcd.gateway.pending import Pending

#: Maximum number of frames to queue for a client whose pipe is full. This is sized to absorb a burst, not to
#: accommodate a stalled client.
OUTBOX_FRAMES_MAX: Final = 1_024
#: Maximum total size of a client's queued frames. A single response may exceed this limit.
OUTBOX_BYTES_MAX: Final = 4 * 1024 * 1024


class Session:
    """A client session. It lasts from HELLO until the client disconnects, times out or violates the protocol.

    Invariants
        - ``pending`` contains all open requests and no others, keyed by request id.
        - Frames are sent in the order they were produced. If ``outbox`` is not empty, new frames are appended to it.
    """

    __slots__ = (
        "address",
        "client",
        "fence_secret",
        "highest_request_id",
        "is_open",
        "last_seen",
        "lingers_until",
        "outbox",
        "outbox_bytes",
        "owner",
        "pending",
        "pinged_at",
        "redirect_at",
        "routing_id",
        "session_id",
        "stream_bytes_confirmed",
        "stream_bytes_sent",
        "stream_pings",
        "token",
        "write_id_start",
    )

    def __init__(
        self,
        routing_id: bytes,
        session_id: int,
        client: str,
        now: float,
        owner: KeyOwner | None = None,
    ) -> None:
        self.routing_id = routing_id
        self.session_id = session_id
        #: The name reported by the client. Only used for logging.
        self.client = client
        #: Owner of the key used to encrypt the connection, or None if the connection is unencrypted.
        self.owner = owner
        #: The client's address without the port, or empty if unknown.
        self.address = ""
        self.is_open = True
        #: The fencing state, which is empty unless the session's writes can be fenced.
        #: See `zetcd.gateway.writes.fencing`.
        self.fence_secret = b""
        self.write_id_start = b""
        #: The token of the logged-in user, or empty if there is none.
        self.token = ""
        #: When the last frame was received, in monotonic seconds.
        self.last_seen = now
        #: When the last unanswered PING was sent, in monotonic seconds.
        self.pinged_at = float("-inf")
        #: The earliest time for the next REDIRECT, which is never unless the client has asked for it.
        self.redirect_at = float("inf")
        #: A session that is being sent away stays open until this time, even if it has no open request.
        self.lingers_until = 0.0
        self.pending: dict[int, Pending] = {}
        #: The highest request id read so far, regardless of the request's outcome.
        self.highest_request_id = 0
        self.outbox: deque[bytes] = deque()
        self.outbox_bytes = 0
        #: Total size of the large responses sent so far.
        self.stream_bytes_sent = 0
        #: Total size of the large responses that the client has acknowledged.
        self.stream_bytes_confirmed = 0
        #: Maps each PING id to the value of `stream_bytes_sent` when that PING was sent.
        self.stream_pings: dict[int, int] = {}

    @property
    def common_name(self) -> str:
        """The user who owns the connection's key, or "" if there is none. Equivalent to a certificate's common name."""
        return "" if self.owner is None else self.owner.name

    def enqueue(self, frame: bytes) -> bool:
        """Queue a frame until the client is ready to receive it. Return False if the queue is full."""
        if self.outbox and (
            len(self.outbox) >= OUTBOX_FRAMES_MAX or self.outbox_bytes >= OUTBOX_BYTES_MAX
        ):
            return False
        self.outbox.append(frame)
        self.outbox_bytes += len(frame)
        return True
