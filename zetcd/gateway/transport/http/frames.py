"""Reads and writes the frames of one WebSocket through wsproto, without I/O.

Most members never serve a WebSocket, so this module is loaded for the first one (`web_socket.is_loaded`).
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import pack
from typing import Literal, NamedTuple

from wsproto.connection import Connection, ConnectionState, ConnectionType
from wsproto.events import BytesMessage, CloseConnection, Ping, Pong, TextMessage
from wsproto.frame_protocol import CloseReason, Opcode


class Received(NamedTuple):
    """A chunk of a message, a ping, the client's request to close, or its violation of the protocol."""

    kind: Literal["data", "ping", "close", "fault"]
    payload: bytes = b""
    #: The status and the reason with which to close the WebSocket.
    code: int = 0
    reason: str = ""


class Frames:
    """The server's side of a WebSocket.

    Messages are delivered in chunks as they arrive, so only incomplete headers and control frames are buffered. The
    caller finds the ends of messages in their JSON, and limits their size.
    """

    def __init__(self) -> None:
        self._machine = Connection(ConnectionType.SERVER)
        #: Whether a message has been sent in part.
        self._is_in_message = False

    def feed(self, data: bytes) -> Iterator[Received]:
        """Yield what the client has sent. The input may be split at any byte boundary."""
        self._machine.receive_data(data)
        for event in self._machine.events():
            if type(event) is TextMessage:
                yield Received("data", event.data.encode())
            elif type(event) is BytesMessage:
                yield Received("data", bytes(event.data))
            elif type(event) is Ping:
                yield Received("ping", bytes(event.payload))
            elif type(event) is CloseConnection:
                yield self._ending(event)

    def _ending(self, event: CloseConnection) -> Received:
        if self._machine.state is ConnectionState.OPEN:
            return Received("fault", code=event.code, reason=event.reason or "")
        # Echo the client's code, if it sent one, so that both sides report the same code.
        has_code = event.code != CloseReason.NO_STATUS_RCVD
        return Received("close", code=event.code if has_code else CloseReason.NORMAL_CLOSURE)

    def text(self, text: bytes, *, is_final: bool = True) -> bytes:
        """Return the frame for a message or for its next fragment.

        wsproto would copy the text six times, which triples the longest step of a large watch response.
        """
        opcode = Opcode.CONTINUATION if self._is_in_message else Opcode.TEXT
        self._is_in_message = not is_final
        first, size = is_final << 7 | opcode, len(text)
        if size < 126:
            return pack("BB", first, size) + text
        if size < 1 << 16:
            return pack(">BBH", first, 126, size) + text
        return pack(">BBQ", first, 127, size) + text

    def pong(self, payload: bytes) -> bytes:
        return self._machine.send(Pong(payload))

    def close(self, code: int, reason: str) -> bytes:
        return self._machine.send(CloseConnection(code, reason))
