"""Events that tell the application when a call starts, receives a stream message or ends.

Call tokens are unique across all connections in a process and are never reused. Output for a call that has already
ended is discarded. The `Closed` event notifies the application that a call has ended.
"""

from __future__ import annotations

from enum import IntEnum

import msgspec

from zetcd.gateway.transport.grpc.head import Head


class CloseReason(IntEnum):
    """The reason why a call ended before the application finished it."""

    #: The client reset the stream, either because it canceled the call or because its own deadline expired.
    CANCELLED = 1
    #: The deadline expired on the server before the client canceled the call.
    DEADLINE = 2
    #: The connection was lost.
    LOST = 3
    #: The transport rejected the call because the client violated the protocol or exceeded a limit.
    REFUSED = 4


class Call(msgspec.Struct, frozen=True, gc=False):
    """A fully received request for a unary or server-streaming call."""

    token: int
    head: Head
    message: bytes
    #: The call's deadline, or None if it has none.
    deadline: float | None


class Opened(msgspec.Struct, frozen=True, gc=False):
    """A client-streaming call has started. This is followed by `StreamMessage` events and then `HalfClosed`."""

    token: int
    head: Head
    deadline: float | None


class StreamMessage(msgspec.Struct, frozen=True, gc=False):
    """A message received on a client-streaming call (see `Opened`)."""

    token: int
    message: bytes


class HalfClosed(msgspec.Struct, frozen=True, gc=False):
    """The client has sent its last message, but can still receive responses."""

    token: int


class Closed(msgspec.Struct, frozen=True, gc=False):
    """The call has ended. This event is sent once, and only if the application has not finished the call."""

    token: int
    ending: CloseReason


class Writable(msgspec.Struct, frozen=True, gc=False):
    """The stream can accept data again after `send` returned FULL."""

    token: int


Event = Call | Opened | StreamMessage | HalfClosed | Closed | Writable
