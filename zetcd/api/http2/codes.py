"""HTTP/2 error codes, and the exceptions for connection errors and stream errors."""

from __future__ import annotations

from enum import IntEnum
from typing import Final, NamedTuple

from zetcd.errors import Code


class ErrorCode(IntEnum):
    """Error codes used in RST_STREAM and GOAWAY frames (RFC 9113 §7)."""

    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    SETTINGS_TIMEOUT = 4
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    CONNECT_ERROR = 10
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12
    HTTP_1_1_REQUIRED = 13


class ConnectionFault(Exception):
    """Raised when a protocol violation by the peer requires closing the connection with GOAWAY."""

    def __init__(self, code: ErrorCode, reason: str) -> None:
        super().__init__(reason)
        self.code = code
        self.reason = reason


class StreamFault(Exception):
    """Raised when a protocol violation by the peer requires resetting one stream with RST_STREAM.

    The connection stays open.
    """

    def __init__(self, stream_id: int, code: ErrorCode) -> None:
        super().__init__(f"stream {stream_id}: {code.name}")
        self.stream_id = stream_id
        self.code = code


class GrpcStatus(NamedTuple):
    """The final status of a gRPC call."""

    code: Code
    #: The human-readable status message. Some clients also match on this text to identify errors.
    message: str = ""
    #: Serialized ``google.rpc.Status`` for ``grpc-status-details-bin``, or empty if there is none.
    details: bytes = b""
    #: Advice for the user, sent in the ``zetcd-hint`` trailer when ``message`` must match etcd's text exactly.
    hint: str = ""


OK: Final = GrpcStatus(Code.OK)
