"""Defines the frame format of the native client protocol (`docs/reference/protocol.md`).

Apart from the routing id, each ZeroMQ message contains a single frame, which consists of a fixed 16-byte header and a
MessagePack body.

    0       1       2       3       4               12              16
    +-------+-------+-------+-------+---------------+---------------+------
    | magic | major | type  | flags | request id    | deadline (ms) | body
    +-------+-------+-------+-------+---------------+---------------+------
"""

from __future__ import annotations

import struct
from enum import IntEnum
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.messages.auth import AuthChange, AuthQuery, AuthResponse
from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.browse import BrowseRequest, BrowseResponse
from zetcd.messages.cluster import (
    AlarmRequest,
    AlarmResponse,
    DefragmentRequest,
    DefragmentResponse,
    DowngradeRequest,
    DowngradeResponse,
    HashKVRequest,
    HashKVResponse,
    HealthRequest,
    HealthResponse,
    MemberAddRequest,
    MemberAddResponse,
    MemberListRequest,
    MemberListResponse,
    MemberPromoteRequest,
    MemberPromoteResponse,
    MemberRemoveRequest,
    MemberRemoveResponse,
    MemberUpdateRequest,
    MemberUpdateResponse,
    MoveLeaderRequest,
    MoveLeaderResponse,
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.limits import (
    LimitListRequest,
    LimitListResponse,
    LimitSetRequest,
    LimitSetResponse,
)
from zetcd.messages.top import TopRequest, TopResponse
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCloseRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
)

#: The first byte of every frame, an ASCII "Z".
MAGIC: Final = 0x5A
#: The major protocol version. It changes only when a new version cannot interoperate with older ones.
MAJOR: Final = 1
_HEADER: Final = struct.Struct(">BBBBQI")
#: The size of the frame header, in bytes.
HEADER_BYTES: Final = _HEADER.size
#: A watch stream's initial flow-control credit, as a number of messages and a number of body bytes.
WATCH_CREDIT_INITIAL: Final = (1024, 4 * 1024 * 1024)
#: The feature name that a server advertises if it supports ``need_leader`` in `WatchCreateRequest`.
NEED_LEADER: Final = "need-leader"
#: The feature name that a server advertises if it supports ``write_rate`` in `zetcd.messages.limits.Limit`.
WRITE_RATE: Final = "write-rate"
#: The feature name that a server advertises if it supports the ``request_keys``, ``response_bytes`` and ``connections``
#: limits.
BUDGETS: Final = "budgets"
#: The feature name that a server advertises if all members support `FenceRequest`. Clients that request this feature
#: receive a ``fence_secret``.
FENCE: Final = "fence"
#: The feature name that a client lists in `ClientHello` to receive REDIRECT frames.
REDIRECT: Final = "redirect"
#: Listed among the features in `Welcome` while the member has no leader.
LEADERLESS: Final = "leaderless"


class FrameType(IntEnum):
    """The frame type, which determines the format of the body and which side may send the frame."""

    #: client → server: the first frame of a session. The body is a `ClientHello`.
    HELLO = 1
    #: server → client: accepts the session. The body is a `Welcome`.
    WELCOME = 2
    #: client → server: a request. The body is one of the `UnaryRequest` types.
    REQ = 3
    #: server → client: the response that completes a request. The body is one of the `UnaryResponse` types.
    RES = 4
    #: server → client: one part of a `RangeResponse`. It is followed by any remaining parts and a final RES frame.
    PARTIAL = 5
    #: server → client: reports that a request has failed, or that the whole session has failed if the request id is 0.
    #: The body is an `ErrorBody`.
    ERR = 6
    #: client → server: indicates that the client no longer needs the response. A write that has already been proposed
    #: still takes effect. This frame has no body.
    CANCEL = 7
    #: Carries a `WatchRequest` from the client or a `WatchResponse` from the server. The request id field identifies
    #: the watch stream.
    WATCH = 8
    #: client → server: grants flow-control credit to a watch stream. The body is a `WatchCredit`.
    CREDIT = 9
    #: A keepalive. Each side sends it to avoid being silent for longer than one ping interval. This frame has no body.
    PING = 10
    #: The reply to a PING, with the same request id. This frame has no body.
    PONG = 11
    #: Closes the session. The body is a `GoAway` when sent by the server, and is empty when sent by the client.
    GOAWAY = 12
    #: server → client: the member has long had no leader, so the client should look for one that has. The session
    #: continues. This frame has no body.
    REDIRECT = 13


class FrameHeader(NamedTuple):
    """The fixed-size header at the start of every frame."""

    type: int
    flags: int
    request_id: int
    #: How much longer the client is willing to wait, in milliseconds, or 0 to use the server's own timeout.
    deadline_ms: int


def pack_frame(frame_type: int, request_id: int, body: bytes = b"", deadline_ms: int = 0) -> bytes:
    """Serialize a frame to bytes."""
    return _HEADER.pack(MAGIC, MAJOR, frame_type, 0, request_id, deadline_ms) + body


def unpack_header(frame: bytes | memoryview) -> FrameHeader:
    """Parse and return the header of ``frame``.

    Raises:
        ValueError: the frame is too short, or has the wrong magic byte or major version.
    """
    if len(frame) < HEADER_BYTES:
        message = f"frame is {len(frame)} bytes long, shorter than the {HEADER_BYTES}-byte header"
        raise ValueError(message)
    magic, major, frame_type, flags, request_id, deadline_ms = _HEADER.unpack_from(frame)
    if magic != MAGIC:
        message = f"frame starts with {magic:#04x}, expected {MAGIC:#04x}"
        raise ValueError(message)
    if major != MAJOR:
        message = (
            f"protocol major version {major} is not supported; this server supports version {MAJOR}"
        )
        raise ValueError(message)
    return FrameHeader(frame_type, flags, request_id, deadline_ms)


class ClientHello(ConfidentialMessage, frozen=True, tag=120):
    """Opens a session."""

    #: The minor protocol versions that the client supports, in ascending order.
    minors: tuple[int, ...] = (0,)
    features: tuple[str, ...] = ()
    #: A free-form client identifier used in logs, such as ``zetcdctl/0.1.0``.
    client: str = ""
    #: The authentication token, or empty if the client does not have one.
    token: str = ""


class Welcome(ConfidentialMessage, frozen=True, tag=121):
    """Accepts a session and specifies the limits that the client must stay within."""

    minor: int
    features: tuple[str, ...]
    cluster_id: int
    member_id: NodeID
    member_name: str
    session_id: int
    server_version: str
    request_bytes_max: int
    txn_ops_max: int
    requests_inflight_max: int
    ping_interval_ms: int
    #: How long the session can be idle before either side considers it dead.
    dead_after_ms: int
    #: The secret that identifies this session in a `FenceRequest`, or empty if the session's writes cannot be fenced.
    fence_secret: bytes = b""


class ErrorBody(Message, frozen=True, tag=122):
    """Describes why a request failed. This message is sent to clients and is also used between actors."""

    #: The stable error number defined in `zetcd.errors`, or 0 if the error is not listed there.
    number: int
    #: The gRPC status code.
    code: int
    #: The error message, worded exactly as in etcd.
    text: str
    #: A `zetcd.errors.RetryClass` value that indicates whether the request can be retried.
    retry: int
    detail: str = ""


class GoAway(Message, frozen=True, tag=123):
    """Closes a session because the member is shutting down or the client has stopped sending or reading."""

    reason: str
    #: How long the client should wait before reconnecting, in milliseconds. The client should add jitter to this delay.
    reconnect_after_ms: int = 0
    #: The server has not read, and will never read, any request whose id is greater than or equal to this value. A
    #: value of 0 means that the server did not report an id.
    first_unread_id: int = 0


UnaryRequest = (
    RangeRequest
    | PutRequest
    | PutTTLRequest
    | DeleteRangeRequest
    | TxnRequest
    | CompactionRequest
    | LeaseGrantRequest
    | LeaseRevokeRequest
    | LeaseKeepAliveRequest
    | LeaseTimeToLiveRequest
    | LeaseLeasesRequest
    | MemberListRequest
    | StatusRequest
    | HashKVRequest
    | MoveLeaderRequest
    | AlarmRequest
    | MemberAddRequest
    | MemberRemoveRequest
    | MemberUpdateRequest
    | MemberPromoteRequest
    | DowngradeRequest
    | DefragmentRequest
    | SnapshotReadRequest
    | AuthChange
    | AuthQuery
    | LimitSetRequest
    | LimitListRequest
    | TopRequest
    | HealthRequest
    | FenceRequest
    | BrowseRequest
)

UnaryResponse = (
    RangeResponse
    | PutResponse
    | PutTTLResponse
    | DeleteRangeResponse
    | TxnResponse
    | CompactionResponse
    | LeaseGrantResponse
    | LeaseRevokeResponse
    | LeaseKeepAliveResponse
    | LeaseTimeToLiveResponse
    | LeaseLeasesResponse
    | MemberListResponse
    | StatusResponse
    | HashKVResponse
    | MoveLeaderResponse
    | AlarmResponse
    | MemberAddResponse
    | MemberRemoveResponse
    | MemberUpdateResponse
    | MemberPromoteResponse
    | DowngradeResponse
    | DefragmentResponse
    | SnapshotReadResponse
    | AuthResponse
    | LimitSetResponse
    | LimitListResponse
    | TopResponse
    | HealthResponse
    | FenceResponse
    | BrowseResponse
)

WatchRequest = WatchCreateRequest | WatchCancelRequest | WatchProgressRequest | WatchCloseRequest

__all__ = [
    "BUDGETS",
    "FENCE",
    "HEADER_BYTES",
    "MAGIC",
    "MAJOR",
    "NEED_LEADER",
    "WATCH_CREDIT_INITIAL",
    "WRITE_RATE",
    "ClientHello",
    "ErrorBody",
    "FrameHeader",
    "FrameType",
    "GoAway",
    "UnaryRequest",
    "UnaryResponse",
    "WatchCredit",
    "WatchRequest",
    "Welcome",
    "pack_frame",
    "unpack_header",
]
