"""Defines the steps to run against both stores: unary calls, keep-alive streams and watch dialogues."""

from __future__ import annotations

from dataclasses import dataclass, field

from google.protobuf.message import Message

from tests.integration.etcd_api.stubs import Metadata
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

#: Base for placeholder lease ids. Server-assigned ids differ between the two stores, so a request refers to such a
#: lease by this value plus an offset.
CHOSEN_LEASES = 1 << 40


@dataclass(frozen=True)
class Call:
    """A unary call, with one request and one response."""

    method: str
    request: Message
    metadata: Metadata = ()

    @property
    def requests(self) -> int:
        """Return the number of requests in this step."""
        return 1


@dataclass(frozen=True)
class RawCall:
    """A call that sends raw, possibly malformed bytes to a path that may not exist."""

    path: str
    data: bytes

    requests = 1


@dataclass(frozen=True)
class KeepAlives:
    """A sequence of keep-alive requests on one stream. The responses arrive in order."""

    leases: tuple[int, ...]

    @property
    def requests(self) -> int:
        """Return the number of requests in this step."""
        return len(self.leases)


@dataclass(frozen=True)
class StreamedRange:
    """A RangeStream call. Its chunks are merged, because each store may split the result differently."""

    request: pb.RangeRequest

    requests = 1


@dataclass(frozen=True)
class SnapshotCall:
    """A call that downloads a whole snapshot. Only the structure of the response can be compared."""

    requests = 1


@dataclass(frozen=True)
class Create:
    """Create a watcher and wait for the response to the create request."""

    request: pb.WatchCreateRequest
    #: Whether to also wait for the watcher to be canceled because its start revision has been compacted.
    is_cancelled: bool = False


@dataclass(frozen=True)
class Cancel:
    """Cancel a watcher and wait for the confirmation."""

    watch_id: int


@dataclass(frozen=True)
class Ignored:
    """A watch request that gets no response."""

    request: pb.WatchRequest


@dataclass(frozen=True)
class Barrier:
    """Send progress requests until one gets a response, which shows that all events have arrived."""


@dataclass(frozen=True)
class Dialogue:
    """A sequence of actions on one watch stream, interleaved with calls that write keys."""

    actions: tuple[Create | Cancel | Ignored | Barrier | Call, ...] = ()
    metadata: Metadata = field(default=())

    @property
    def requests(self) -> int:
        """Return the number of requests in this step."""
        return len(self.actions)


Step = Call | RawCall | KeepAlives | StreamedRange | SnapshotCall | Dialogue
