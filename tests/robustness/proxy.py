"""Simulates the network between members, using one TCP proxy per member that parses peer frames.

Each member advertises the address of its proxy, so all peer traffic passes through the proxies. The header of the first
message on a connection identifies the sender. From then on, the settings of the link (sender → receiver) determine what
happens to each message. Whole messages are dropped, delayed, duplicated or reordered, like datagrams. A cut link
delivers nothing.
"""

from __future__ import annotations

import asyncio
import random
import struct
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from tests.robustness.loop_thread import LoopThread
from zetcd.common.scalars import NodeID
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.raft import ForwardProposal, PeerMessage
from zetcd.runtime.peers.links import KIND_RAFT

#: The size of the greeting that each side sends at the start of a ZMTP 3 connection.
_GREETING_BYTES: Final = 64
_LONG, _COMMAND = 2, 4
#: The peer message header: magic, major version, kind, reserved, cluster, sender, receiver.
_PEER_HEADER: Final = struct.Struct(">BBBBQQQ")
_DECODER: Final = UnionDecoder(PeerMessage)
_CHUNK_BYTES: Final = 256 * 1024
#: How long a reordered message is held back so that later messages overtake it, in seconds.
_OVERTAKEN_SECONDS: Final = 0.03


#: A handler for one connection.
_Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@dataclass(slots=True)
class Link:
    """Fault settings and counters for the messages that one member sends to another."""

    is_cut: bool = False
    #: Per-message probabilities, from 0 to 1.
    drop: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    #: The per-message probability that the connection is closed.
    close: float = 0.0
    #: Each message is delayed by a random time within mean ± spread, in seconds. Message order is preserved.
    delay: float = 0.0
    delay_spread: float = 0.0
    #: The bandwidth limit per connection, or 0 for no limit.
    bytes_per_second: float = 0.0
    #: The number of messages that were forwarded, and the number that were affected by a fault.
    passed: int = 0
    hurt: int = 0

    def heal(self) -> None:
        """Clear all fault settings without resetting the counters."""
        self.is_cut = False
        self.drop = self.duplicate = self.reorder = self.close = 0.0
        self.delay = self.delay_spread = self.bytes_per_second = 0.0


class Place(NamedTuple):
    """A member's identity and network addresses."""

    name: str
    member_id: NodeID
    #: The address that other members connect to.
    proxy_host: str
    proxy_port: int
    #: The port on which the member itself listens.
    peer_port: int


class Network:
    """Runs the proxies for all members in a separate thread."""

    def __init__(self, places: list[Place], seed: int) -> None:
        """Start a proxy for each member."""
        self._places = places
        self._rng = random.Random(seed)
        self._names = {place.member_id: place.name for place in places}
        self._links = {
            (one.name, other.name): Link() for one in places for other in places if one != other
        }
        self._thread = LoopThread("network")
        self._servers: list[asyncio.Server] = []
        self._thread.call(self._listen())

    async def _listen(self) -> None:
        for place in self._places:
            self._servers.append(
                await asyncio.start_server(self._serving(place), place.proxy_host, place.proxy_port)
            )

    def close(self) -> None:
        """Close every connection and stop listening."""

        def shut() -> None:
            for server in self._servers:
                server.close()

        self._thread.do(shut)
        self._thread.close()

    # --- control --------------------------------------------------------------------------------

    def link(self, sender: str, receiver: str) -> Link:
        """Return the one-way link from one member to another."""
        return self._links[sender, receiver]

    def links(self) -> Iterator[Link]:
        """Yield all links."""
        yield from self._links.values()

    def both(self, one: str, other: str) -> tuple[Link, Link]:
        """Return the links in both directions between two members."""
        return self._links[one, other], self._links[other, one]

    def around(self, name: str) -> Iterator[Link]:
        """Yield all links to and from a member."""
        yield from (link for ends, link in self._links.items() if name in ends)

    def heal(self) -> None:
        """Clear the faults on all links."""
        for link in self._links.values():
            link.heal()

    @property
    def hurt(self) -> int:
        """The number of messages affected by faults so far."""
        return sum(link.hurt for link in self._links.values())

    # --- connections ----------------------------------------------------------------------------

    def _serving(self, place: Place) -> _Serve:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                onward = await asyncio.open_connection("127.0.0.1", place.peer_port)
            except OSError:
                writer.close()
                return
            pump = _Pump(self, place.name, reader, onward[1])
            tasks = [
                asyncio.ensure_future(pump.run()),
                asyncio.ensure_future(_copy(onward[0], writer, pump)),
            ]
            try:
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for task in tasks:
                    task.cancel()
                writer.close()
                onward[1].close()

        return serve

    def link_of(self, message: bytes, receiver: str) -> Link | None:
        """Return the link that a peer message belongs to, or None if it is not a peer message."""
        if len(message) < _PEER_HEADER.size:
            return None
        sender = self._names.get(_PEER_HEADER.unpack_from(message)[5], "")
        return self._links.get((sender, receiver))

    def chance(self, share: float) -> bool:
        return share > 0 and self._rng.random() < share

    def delay_of(self, link: Link) -> float:
        return max(0.0, link.delay + self._rng.uniform(-1, 1) * link.delay_spread)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, pump: _Pump) -> None:
    """Forward the receiver's handshake and keepalive traffic back to the sender."""
    while chunk := await reader.read(_CHUNK_BYTES):
        if not pump.is_cut:
            writer.write(chunk)
            await writer.drain()


def _is_forwarded_proposal(message: bytes) -> bool:
    """Return whether a message is a forwarded proposal, which must not be duplicated.

    In a real cluster, neither TCP nor any other layer between members duplicates these messages.
    """
    kind, body = _PEER_HEADER.unpack_from(message)[2], message[_PEER_HEADER.size :]
    return kind == KIND_RAFT and isinstance(_DECODER.decode(body), ForwardProposal)


class _Pump:
    """Forwards the sender-to-receiver half of a connection."""

    def __init__(
        self,
        network: Network,
        receiver: str,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self._network = network
        self._receiver = receiver
        self._reader = reader
        self._writer = writer
        self._link: Link | None = None
        #: The delivery time of the previous message, used to keep delayed messages in order.
        self._due = 0.0

    @property
    def is_cut(self) -> bool:
        return self._link is not None and self._link.is_cut

    async def run(self) -> None:
        """Forward frames until either side disconnects or a link fault closes the connection."""
        try:
            left = _GREETING_BYTES
            while left:
                chunk = await self._reader.read(left)
                if not chunk:
                    return
                self._writer.write(chunk)
                left -= len(chunk)
            while await self._forward():
                await self._writer.drain()
        except (asyncio.IncompleteReadError, ConnectionError):
            return

    async def _forward(self) -> bool:
        """Forward one frame. Return False if the connection should be closed."""
        flags = (await self._reader.readexactly(1))[0]
        size = await self._reader.readexactly(8 if flags & _LONG else 1)
        body = await self._reader.readexactly(int.from_bytes(size, "big"))
        frame = bytes([flags]) + size + body
        if flags & _COMMAND:
            if not self.is_cut:
                self._writer.write(frame)
            return True
        self._link = link = self._network.link_of(body, self._receiver) or self._link
        if link is None:
            self._writer.write(frame)
            return True
        if link.bytes_per_second:
            # Apply backpressure to the sender, as a slow link would, instead of buffering in the proxy.
            link.hurt += 1
            await asyncio.sleep(len(frame) / link.bytes_per_second)
        return self._pass(frame, body, link)

    def _pass(self, frame: bytes, message: bytes, link: Link) -> bool:
        """Apply the link's faults to a message. Return False if the connection should be closed."""
        chance = self._network.chance
        if chance(link.close):
            link.hurt += 1
            return False
        if link.is_cut or chance(link.drop):
            link.hurt += 1
            return True
        link.passed += 1
        is_twice = chance(link.duplicate) and not _is_forwarded_proposal(message)
        for _ in range(1 + is_twice):
            self._send(frame, link)
        return True

    def _send(self, frame: bytes, link: Link) -> None:
        now = asyncio.get_running_loop().time()
        if self._network.chance(link.reorder):
            # Let later messages overtake this one.
            self._later(frame, now + _OVERTAKEN_SECONDS, link)
            return
        due = max(self._due, now + self._network.delay_of(link))
        if due <= now:
            self._writer.write(frame)
            return
        self._due = due
        self._later(frame, due, link)

    def _later(self, frame: bytes, due: float, link: Link) -> None:
        link.hurt += 1

        def write() -> None:
            if not self._writer.is_closing():
                self._writer.write(frame)

        asyncio.get_running_loop().call_at(due, write)
