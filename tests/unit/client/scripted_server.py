"""A server that speaks the native protocol over a real ROUTER socket and sends scripted responses."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable
from types import TracebackType
from typing import NamedTuple, Self, cast

import zmq

from zetcd.client.requests import Request
from zetcd.messages.base import Message
from zetcd.messages.client import (
    HEADER_BYTES,
    ClientHello,
    ErrorBody,
    FrameType,
    WatchRequest,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.codec import UnionDecoder, decoder_of, encode
from zetcd.messages.kv import (
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
)
from zetcd.messages.watch import WatchCreateRequest, WatchCredit, WatchResponse
from zetcd.runtime.native_keys import NativeKeys, ZapHandler

PATIENCE_SECONDS = 10.0

_DECODERS = {
    FrameType.HELLO: decoder_of(ClientHello).decode,
    FrameType.REQ: UnionDecoder(Request).decode,
    FrameType.WATCH: UnionDecoder(WatchRequest).decode,
    FrameType.CREDIT: decoder_of(WatchCredit).decode,
}


class Received(NamedTuple):
    """A frame received from a client."""

    routing_id: bytes
    type: FrameType
    request_id: int
    deadline_ms: int
    body: Message | None


def welcome(**fields: object) -> Welcome:
    """Return a WELCOME message with defaults that are suitable for most tests."""
    values: dict[str, object] = {
        "minor": 0,
        "features": (),
        "cluster_id": 0xC1,
        "member_id": 0xA1,
        "member_name": "scripted",
        "session_id": 1,
        "server_version": "0.0",
        "request_bytes_max": 1 << 20,
        "txn_ops_max": 128,
        "requests_inflight_max": 4096,
        "ping_interval_ms": 2000,
        "dead_after_ms": 6000,
    }
    return Welcome(**{**values, **fields})  # type: ignore[arg-type]


Answer = Callable[["ScriptedServer", Received], None]


class ScriptedServer:
    """A server that responds to HELLO automatically and passes all other frames to ``answer``.

    The server runs until its context manager exits.
    """

    def __init__(
        self,
        answer: Answer | None = None,
        *,
        hello: Welcome | None = None,
        port: int = 0,
        keys: NativeKeys | None = None,
    ) -> None:
        self._answer = answer or answer_store
        self._welcome = hello or welcome()
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._socket = self._context.socket(zmq.ROUTER)
        self._socket.setsockopt(zmq.LINGER, 0)
        # A ROUTER socket drops messages once it reaches its high-water mark.
        self._socket.setsockopt(zmq.SNDHWM, 100_000)
        self._doorkeeper = None if keys is None else ZapHandler(self._context, keys, self._socket)
        self._socket.bind(f"tcp://127.0.0.1:{port or '*'}")
        self.endpoint = (
            cast(bytes, self._socket.getsockopt(zmq.LAST_ENDPOINT)).rstrip(b"\0").decode()
        )
        #: All frames received so far, for the test to inspect.
        self.received: queue.Queue[Received] = queue.Queue()
        #: The key-value data used by `answer_store`.
        self.store: dict[bytes, KeyValue] = {}
        self.revision = 1
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.stop()

    def stop(self) -> None:
        """Stop abruptly, as with kill -9, leaving the kernel to close the connections."""
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        try:
            while not self._stop.is_set():
                if self._doorkeeper is not None:
                    self._doorkeeper.handle_requests()
                if self._socket.poll(10):
                    self._step()
        finally:
            if self._doorkeeper is not None:
                self._doorkeeper.close()
            self._socket.close(0)
            self._context.term()

    def _step(self) -> None:
        routing_id, frame = self._socket.recv_multipart()
        header = unpack_header(frame)
        kind = FrameType(header.type)
        decode = _DECODERS.get(kind)
        body = None if decode is None else cast(Message, decode(frame[HEADER_BYTES:]))
        received = Received(routing_id, kind, header.request_id, header.deadline_ms, body)
        if kind is FrameType.HELLO:
            self.send(received, FrameType.WELCOME, self._welcome)
        else:
            self._answer(self, received)
        # Record the frame last, so that the response has been sent by the time a test sees the frame.
        self.received.put(received)

    def send(self, to: Received, kind: FrameType, body: Message | None = None) -> None:
        """Send a frame in response to ``to``, using the same request id. Call this only from `handle_requests`."""
        encoded = b"" if body is None else encode(body)
        self._socket.send_multipart([to.routing_id, pack_frame(kind, to.request_id, encoded)])

    def expect(self, kind: FrameType, body: type[Message] | None = None) -> Received:
        """Return the next frame that matches ``kind`` and, if given, the ``body`` type. Skip all other frames."""
        while True:
            received = self.received.get(timeout=PATIENCE_SECONDS)
            if received.type is kind and (body is None or isinstance(received.body, body)):
                return received

    def header(self) -> ResponseHeader:
        """Return a header with the store's revision."""
        return ResponseHeader(self.revision, 2)


def answer_store(server: ScriptedServer, received: Received) -> None:
    """Respond as a minimal store that supports single-key put and get, PING, and watches without events."""
    body = received.body
    if isinstance(body, PutRequest):
        server.revision += 1
        server.store[body.key] = KeyValue(body.key, server.revision, server.revision, 1, body.value)
        server.send(received, FrameType.RES, PutResponse(server.header()))
    elif isinstance(body, RangeRequest):
        found = tuple(kv for kv in (server.store.get(body.key),) if kv is not None)
        server.send(
            received, FrameType.RES, RangeResponse(server.header(), found, count=len(found))
        )
    elif isinstance(body, WatchCreateRequest):
        server.send(received, FrameType.WATCH, WatchResponse(server.header(), 1, 0, created=True))
    elif received.type is FrameType.PING:
        server.send(received, FrameType.PONG)


def never_answer(server: ScriptedServer, received: Received) -> None:
    """Ignore every frame to simulate a hung server."""


def refuse(error_number: int, code: int, text: str, retry: int) -> Answer:
    """Return a handler that rejects every request with the given error."""

    def answer(server: ScriptedServer, received: Received) -> None:
        if received.type is FrameType.REQ:
            server.send(received, FrameType.ERR, ErrorBody(error_number, code, text, retry))

    return answer
