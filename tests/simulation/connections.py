"""The client side of simulated connections, which encodes calls as native frames or gRPC bytes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from google.protobuf.message import Message as ProtoMessage
from msgspec.structs import replace

from tests.simulation.node import SimulatedNode
from tests.simulation.processes import ETCD_GATEWAY, GATEWAY
from zetcd.api import protobuf
from zetcd.client.grpc import connection as grpc
from zetcd.client.grpc.translation import METHODS, WATCH, error_body
from zetcd.common.varint import bytes_field, number_field
from zetcd.errors import Code, NotConnected, UnknownOutcome, ZetcdError, from_wire
from zetcd.messages.base import Message
from zetcd.messages.client import (
    FENCE,
    HEADER_BYTES,
    ClientHello,
    ErrorBody,
    FrameType,
    UnaryResponse,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCloseRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
    WatchResponse,
)
from zetcd.runtime.mailbox import Address

_BODIES: Final = UnionDecoder(UnaryResponse | ErrorBody | Welcome | WatchResponse)
#: Field numbers in etcd's WatchRequest.
_CREATE, _CANCEL, _PROGRESS = 1, 2, 3


class EtcdRequest(NamedTuple):
    """A call that exists only in the etcd API. Its result is the list of response messages."""

    path: str
    message: ProtoMessage
    response: type[ProtoMessage]
    #: Whether the server keeps the stream open indefinitely. If so, the first message is used as the result.
    is_endless: bool = False


Request = Message | EtcdRequest
Answer = Message | list[ProtoMessage] | ZetcdError
#: A callback that receives the result of a call. For a watch, it receives each response, followed by the error that
#: terminates the watch.
Listener = Callable[[Answer], None]


def _error(body: ErrorBody) -> ZetcdError:
    return from_wire(body.number, body.code, body.text, body.retry, body.detail)


class Connection:
    """Base class for connections to a gateway. Subclasses implement the protocol."""

    gateway: Address

    def __init__(self, node: SimulatedNode) -> None:
        self.node = node
        #: Whether the member runs the previous release. Changing releases ends the connection.
        self._world = node.world
        port = node.ports.get(self.gateway)
        self._to_port = None if port is None else port.connect(self._arrive)
        self._listeners: dict[int, Listener] = {}
        self._stalled_until = -1.0

    @property
    def is_open(self) -> bool:
        return self._to_port is not None

    def call(self, request: Request, listener: Listener) -> int:
        """Send a request, or open a watch; return the id of the call."""
        if not self.is_open:
            self._world.after(0.0, partial(listener, NotConnected()))
            return 0
        call_id = self._begin(request)
        self._listeners[call_id] = listener
        return call_id

    def abandon(self, call_id: int) -> None:
        """Cancel a call and notify the gateway."""
        if self._listeners.pop(call_id, None) is not None:
            self._cancel(call_id)

    def stall(self, seconds: float) -> None:
        """Hold back the client's outgoing data for the given time."""
        self._stalled_until = max(self._stalled_until, self._world.now + seconds)

    def close(self) -> None:
        """Close the connection and fail all pending calls."""
        self._write(None)
        self._to_port = None
        listeners, self._listeners = self._listeners, {}
        for listener in listeners.values():
            listener(UnknownOutcome("the connection has ended"))

    def _write(self, content: bytes | None) -> None:
        if self._to_port is None:
            return
        if self._stalled_until < self._world.now:
            self._to_port(content)
        else:
            self._world.at(self._stalled_until, partial(self._to_port, content))

    def _arrive(self, content: bytes | None) -> None:
        if content is None:
            self.close()
        elif self._to_port is not None:
            self._receive(content)

    def _tell(self, call_id: int, answer: Answer) -> None:
        listener = self._listeners.get(call_id)
        if listener is not None:
            if type(answer) is not WatchResponse:
                del self._listeners[call_id]
            listener(answer)

    def _begin(self, request: Request) -> int:
        raise NotImplementedError

    def _cancel(self, call_id: int) -> None:
        raise NotImplementedError

    def _receive(self, content: bytes) -> None:
        raise NotImplementedError

    def tell_watch(self, request: WatchCancelRequest | WatchProgressRequest | WatchCredit) -> None:
        """Send a control message on the watch stream identified by ``request.stream_id``."""
        raise NotImplementedError


class NativeConnection(Connection):
    """A native protocol session."""

    gateway = GATEWAY

    def __init__(self, node: SimulatedNode) -> None:
        super().__init__(node)
        self.welcome: Welcome | None = None
        self._last_id = 0
        self._watches: set[int] = set()
        self._write(pack_frame(FrameType.HELLO, 0, encode(ClientHello(features=(FENCE,)))))

    def _begin(self, request: Request) -> int:
        self._last_id += 1
        kind = FrameType.REQ
        if type(request) is WatchCreateRequest:
            kind, request = FrameType.WATCH, replace(request, stream_id=self._last_id)
            self._watches.add(self._last_id)
        self._write(pack_frame(kind, self._last_id, encode(request)))
        return self._last_id

    def _cancel(self, call_id: int) -> None:
        if call_id in self._watches:
            self._write(pack_frame(FrameType.WATCH, call_id, encode(WatchCloseRequest(call_id))))
        else:
            self._write(pack_frame(FrameType.CANCEL, call_id))

    def tell_watch(self, request: WatchCancelRequest | WatchProgressRequest | WatchCredit) -> None:
        kind = FrameType.CREDIT if type(request) is WatchCredit else FrameType.WATCH
        if request.stream_id in self._listeners:
            self._write(pack_frame(kind, request.stream_id, encode(request)))

    def _receive(self, content: bytes) -> None:
        kind, _, call_id, _ = unpack_header(content)
        if kind == FrameType.PING:
            self._write(pack_frame(FrameType.PONG, call_id))
        elif kind == FrameType.GOAWAY or (kind == FrameType.ERR and not call_id):
            self.close()
        elif kind == FrameType.WELCOME:
            self.welcome = _BODIES.decode(content[HEADER_BYTES:])
        else:
            body = _BODIES.decode(content[HEADER_BYTES:])
            self._tell(call_id, _error(body) if type(body) is ErrorBody else body)


class GrpcConnection(Connection):
    """A connection to the etcd API."""

    gateway = ETCD_GATEWAY

    def __init__(self, node: SimulatedNode) -> None:
        super().__init__(node)
        self._http = grpc.Connection(authority=node.name, scheme="http", agent="simulation")
        #: Each call's request and the response messages received so far.
        self._calls: dict[int, tuple[Request, list[bytes]]] = {}
        self._is_leaving = False

    @property
    def is_open(self) -> bool:
        return super().is_open and not self._is_leaving

    def _begin(self, request: Request) -> int:
        if type(request) is EtcdRequest:
            call_id = self._http.call(request.path, request.message.SerializeToString(), {})
        elif type(request) is WatchCreateRequest:
            message = bytes_field(_CREATE, protobuf.encode(request))
            call_id = self._http.call(WATCH, message, {}, ends=False)
        else:
            call_id = self._http.call(METHODS[type(request)][0], protobuf.encode(request), {})
        self._calls[call_id] = (request, [])
        self._flush()
        return call_id

    def _cancel(self, call_id: int) -> None:
        self._http.cancel(call_id)
        self._flush()

    def tell_watch(self, request: WatchCancelRequest | WatchProgressRequest | WatchCredit) -> None:
        if type(request) is WatchCancelRequest:
            self._http.send(
                request.stream_id, bytes_field(_CANCEL, number_field(1, request.watch_id))
            )
        elif type(request) is WatchProgressRequest:
            self._http.send(request.stream_id, bytes_field(_PROGRESS, b""))
        self._flush()

    def _flush(self) -> None:
        if self._http.output:
            self._write(bytes(self._http.output))
            self._http.output.clear()

    def _receive(self, content: bytes) -> None:
        for event in self._http.receive(content):
            if type(event) is grpc.MessageReceived:
                self._on_message(*event)
            elif type(event) is grpc.CallEnded:
                self._tell(event.stream_id, self._answer(event))
            elif type(event) is grpc.GoAwayReceived:
                self._is_leaving = True
        self._flush()

    def _on_message(self, call_id: int, message: bytes) -> None:
        request, messages = self._calls[call_id]
        messages.append(message)
        if type(request) is WatchCreateRequest:
            response = protobuf.decode(WatchResponse, message)
            self._tell(call_id, replace(response, sequence=len(messages)))
        elif type(request) is EtcdRequest and request.is_endless:
            self._cancel(call_id)
            self._tell(call_id, [request.response.FromString(message)])

    def _answer(self, end: grpc.CallEnded) -> Answer:
        request, messages = self._calls.pop(end.stream_id)
        if end.status.code is not Code.OK:
            return _error(error_body(end.status, is_untouched=end.is_untouched))
        if type(request) is EtcdRequest:
            return [request.response.FromString(each) for each in messages]
        if not messages or type(request) is WatchCreateRequest:
            return UnknownOutcome("the stream has ended")
        return protobuf.decode(METHODS[type(request)][1], messages[0])
