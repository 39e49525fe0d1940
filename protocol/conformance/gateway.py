"""A fake gateway that is scripted by a dialogue.

It implements ZMTP 3.0 over TCP by hand, so that it can drop the connection at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from typing import Final

from protocol.conformance.messages import CREDIT, Frame, encode, pack_frame, unpack_frame

_GREETING: Final = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32)
_READY: Final = b"\x05READY\x0bSocket-Type" + struct.pack(">I", 6) + b"ROUTER"
_MORE, _LONG, _COMMAND = 1, 2, 4
#: The ZMTP-level heartbeat command, and the number of frames between heartbeats during a flood.
_HEARTBEAT: Final = b"\x04PING\0\0"
_HEARTBEAT_FRAMES: Final = 50
_STALL_SECONDS: Final = 2.0
#: An upper bound on the event loop iterations that asyncio needs between accepting a connection and calling its
#: handler.
_ACCEPT_TURNS: Final = 8


class Broken(Exception):
    """Raised when the client violates the protocol."""


class Connection:
    """A client connection, which carries a session once the dialogue has accepted it."""

    def __init__(
        self, gateway: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.gateway = gateway
        self._reader = reader
        self._writer = writer
        #: Received frames that are waiting for the dialogue to consume them. None means that the client disconnected.
        self.frames: asyncio.Queue[Frame | None] = asyncio.Queue()
        self.pongs: asyncio.Queue[int | None] = asyncio.Queue()
        #: The requests for the member list, which a client sends of its own accord. None means that it disconnected.
        self.lists: asyncio.Queue[Frame | None] = asyncio.Queue()
        self.frames_taken = 0
        #: The ids of the requests that the client has canceled.
        self.canceled: set[int] = set()
        self._has_canceled = asyncio.Event()
        self.is_silent = False
        #: Whether the session has a fence secret, in which case its request ids must be increasing.
        self.is_fenced = False
        self._last_request_id = 0
        #: The body of an ERR frame to send in response to every request. If empty, the dialogue provides the responses.
        self.refusal = b""
        #: The sequence number of the latest response and the remaining credit for each stream.
        self.sequences: dict[int, int] = {}
        self.credit: dict[int, list[int]] = {}
        self._granted = asyncio.Event()

    async def shake_hands(self) -> None:
        """Perform the ZMTP handshake, rejecting anything that a real zetcd gateway would reject."""
        self._writer.write(_GREETING)
        greeting = await self._reader.readexactly(64)
        if greeting[12:32].rstrip(b"\0") != b"NULL":
            raise Broken(f"the mechanism is {greeting[12:32]!r}")
        self._write(_READY, _COMMAND)
        flags, ready = await self._read()
        if not flags & _COMMAND or b"DEALER" not in ready:
            raise Broken("the socket is no DEALER")
        identity = ready.partition(b"Identity")[2]
        if identity and struct.unpack(">I", identity[:4]) != (0,):
            raise Broken("the client has set a routing id")

    async def listen(self) -> None:
        """Read frames until the connection is closed, responding to PING frames and tracking credit."""
        while True:
            flags, body = await self._read()
            if flags & _COMMAND:
                continue
            if flags & _MORE:
                raise Broken("a message has several frames")
            self._take(unpack_frame(body))

    def _take(self, frame: Frame) -> None:
        self.frames_taken += 1
        if frame.kind == "REQ":
            if self.is_fenced and frame.request_id <= self._last_request_id:
                raise Broken(f"request {frame.request_id} follows {self._last_request_id}")
            self._last_request_id = frame.request_id
        if frame.kind == "PING":
            if not self.is_silent:
                self.send("PONG", frame.request_id)
        elif frame.kind == "CREDIT":
            credit = self.credit[frame.request_id]
            credit[0] += frame.fields["messages"]
            credit[1] += frame.fields["bytes"]
            self._granted.set()
        elif frame.kind == "PONG":
            self.pongs.put_nowait(frame.request_id)
        elif frame.message == "MemberListRequest":
            self.lists.put_nowait(frame)
        elif frame.kind == "REQ" and self.refusal:
            self.send("ERR", frame.request_id, self.refusal)
        elif frame.kind == "CANCEL":
            self.canceled.add(frame.request_id)
            self._has_canceled.set()
        else:
            self.frames.put_nowait(frame)

    def send(self, kind: str, request_id: int, body: bytes = b"") -> None:
        """Send a frame."""
        self._write(pack_frame(kind, request_id, body), 0)

    def send_raw(self, frame: bytes, times: int = 1) -> None:
        """Send arbitrary bytes as a ZMTP frame."""
        self.send_bytes(_framed(frame, 0) * times)

    def send_bytes(self, data: bytes) -> None:
        """Send raw bytes without ZMTP framing."""
        if not self._writer.is_closing():
            self._writer.write(data)

    async def flood(self, frames: list[bytes]) -> None:
        """Send the frames repeatedly, as fast as the client reads them, until it disconnects."""
        wave = b"".join(_framed(frame, 0) for frame in frames) * 1000
        with contextlib.suppress(ConnectionError):
            while not self._writer.is_closing():
                self.send_bytes(wave)
                await self._writer.drain()
                await asyncio.sleep(0)

    async def flood_and_reset(self, frames: list[bytes], times: int) -> None:
        """Send the frames the given number of times, interleaved with heartbeats, and then reset the connection."""
        wave = b"".join(_framed(frame, 0) for frame in frames) * _HEARTBEAT_FRAMES
        with contextlib.suppress(OSError):
            own = self._writer.get_extra_info("socket")
            own.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            # Keep the send buffer small, because a reset discards any data that the kernel has not sent yet.
            own.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 17)
            self.send_bytes((wave + _framed(_HEARTBEAT, _COMMAND)) * (times // _HEARTBEAT_FRAMES))
            # Use a timeout, because a client whose queue is full may never read again.
            await asyncio.wait_for(self._writer.drain(), _STALL_SECONDS)
        self.cut()

    def respond(self, stream: int, fields: dict[str, object]) -> int:
        """Send a response on a watch stream and return the size of its body.

        The response gets the next sequence number unless `fields` specifies one.
        """
        self.sequences[stream] = self.sequences.get(stream, 0) + 1
        body = encode("WatchResponse", {"sequence": self.sequences[stream], **fields})
        credit = self.credit.setdefault(stream, list(CREDIT))
        credit[0] -= 1
        credit[1] -= len(body)
        self.send("WATCH", stream, body)
        return len(body)

    def has_credit(self, stream: int) -> bool:
        """Return whether a stream has enough credit for another response."""
        return min(self.credit[stream]) > 0

    async def wait_credit(self, stream: int) -> None:
        """Wait until a stream has enough credit for another response."""
        while not self.has_credit(stream):
            self._granted.clear()
            await self._granted.wait()

    async def wait_canceled(self, request_id: int) -> None:
        """Wait until the client has canceled the given request."""
        while request_id not in self.canceled:
            self._has_canceled.clear()
            await self._has_canceled.wait()

    def cut(self) -> None:
        """Abort the connection without warning."""
        self._writer.transport.abort()

    async def _read(self) -> tuple[int, bytes]:
        flags = (await self._reader.readexactly(1))[0]
        size = await self._reader.readexactly(8 if flags & _LONG else 1)
        return flags, await self._reader.readexactly(int.from_bytes(size, "big"))

    def _write(self, body: bytes, flags: int) -> None:
        self.send_bytes(_framed(body, flags))


def _framed(body: bytes, flags: int) -> bytes:
    is_long = len(body) > 255
    return bytes([flags | _LONG * is_long]) + len(body).to_bytes(8 if is_long else 1, "big") + body


class Gateways:
    """The members of a scripted cluster, each listening on a local port."""

    def __init__(self) -> None:
        self.endpoints: list[str] = []
        #: Connections that no dialogue has accepted yet.
        self.connections: asyncio.Queue[Connection] = asyncio.Queue()
        #: A description of the client's protocol violation, if any.
        self.failure = ""
        self._servers: list[asyncio.Server] = []
        self._open: dict[Connection, asyncio.Task[None] | None] = {}
        self._has_grown = asyncio.Event()

    async def start(self, count: int, host: str = "127.0.0.1") -> None:
        """Start `count` gateways, each on its own port."""
        for number in range(count):
            server = await asyncio.start_server(
                lambda reader, writer, number=number: self._serve(number, reader, writer),
                socket.gethostbyname(host),
                0,
            )
            self._servers.append(server)
            self.endpoints.append(f"tcp://{host}:{server.sockets[0].getsockname()[1]}")

    async def _serve(
        self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        connection = Connection(number, reader, writer)
        self._open[connection] = asyncio.current_task()
        self._has_grown.set()
        try:
            await connection.shake_hands()
            self.connections.put_nowait(connection)
            await connection.listen()
        except asyncio.IncompleteReadError, ConnectionError:
            return  # The client disconnected.
        except (Broken, ValueError, KeyError) as error:
            self.failure = f"{type(error).__name__}: {error}"
        finally:
            connection.frames.put_nowait(None)
            connection.pongs.put_nowait(None)
            connection.lists.put_nowait(None)
            connection.cut()

    def _successors(self, connection: Connection) -> list[Connection]:
        made = list(self._open)
        return made[made.index(connection) + 1 :]

    def has_moved_from(self, connection: Connection) -> bool:
        """Return whether the client has tried another member since it opened this connection."""
        return any(each.gateway != connection.gateway for each in self._successors(connection))

    async def wait_successor(self, connection: Connection) -> None:
        """Wait until the client has opened a newer connection."""
        while not self._successors(connection):
            self._has_grown.clear()
            await self._has_grown.wait()

    async def stop(self) -> None:
        """Close all connections and stop listening."""
        # Stop accepting first, because closing an asyncio server leaks any connection that has been accepted but not
        # yet passed to the handler.
        for server in self._servers:
            asyncio.get_running_loop().remove_reader(server.sockets[0])
        for _ in range(_ACCEPT_TURNS):
            await asyncio.sleep(0)
        for server in self._servers:
            server.close()
        for connection in self._open:
            connection.cut()
        await asyncio.gather(*filter(None, self._open.values()))
