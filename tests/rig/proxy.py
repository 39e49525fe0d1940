"""Simulates the network between members, using TCP proxies that parse peer frames and can damage snapshots.

Each member advertises another address of its machine, at which its proxies listen on the member's own port numbers.
The header of the first message on a connection identifies the sender. From then on, the settings of the link (sender →
receiver) determine what happens to each message. Whole messages are dropped, delayed, duplicated, reordered or
damaged, like datagrams. A cut link delivers nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
import struct
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from tests.rig.cluster import Cluster
from tests.rig.faults import Fault, Incompatible
from tests.rig.loop_thread import LoopThread
from tests.rig.node import Node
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
#: Snapshots are damaged within this many bytes of the start of a stream.
_HURT_WITHIN_BYTES: Final = 96 * 1024

_Ends = tuple[asyncio.StreamReader, asyncio.StreamWriter]
#: Returns the coroutines that forward the two directions of a connection, given its ends at the caller and the member.
_Relay = Callable[[_Ends, _Ends], list[Awaitable[None]]]


@dataclass(slots=True)
class Link:
    """Fault settings and counters for the messages that one member sends to another."""

    is_cut: bool = False
    #: Per-message probabilities, from 0 to 1.
    drop: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    #: The per-message probability that one bit of the message is flipped.
    flip: float = 0.0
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
        self.drop = self.duplicate = self.reorder = self.flip = self.close = 0.0
        self.delay = self.delay_spread = self.bytes_per_second = 0.0


class Proxies(Fault):
    """Passes all traffic between the members through proxies, which run in one thread on each member's machine."""

    def __init__(self, seed: int = 0) -> None:
        self.rng = random.Random(seed)
        self._names: dict[NodeID, str] = {}
        self._links: dict[tuple[str, str], Link] = {}
        #: The number of snapshot streams that remain to be damaged, and the number damaged so far.
        self._streams_left = self.streams_hurt = 0
        self._flips = False

    def equip(self, node: Node) -> None:
        if node.peer_scheme == "https":
            raise Incompatible("this fault needs proxies, which cannot read encrypted links")
        node.proxy_host = node.machine.addresses[1] if node.machine else "127.0.0.2"
        with node.on_machine():
            thread = self.resources.enter_context(contextlib.closing(LoopThread(node.name)))
        relays = {node.peer_port: partial(self._relay_peer, node.name)}
        if node.snapshot_port:
            relays[node.snapshot_port] = self._relay_snapshot
        for port, relay in relays.items():
            serve = partial(serve_caller, (node.host, port), relay)
            server = thread.call(asyncio.start_server(serve, node.proxy_host, port))
            self.resources.callback(thread.do, server.close)

    def prepare(self, cluster: Cluster) -> None:
        names = self._names = {node.member_id(): node.name for node in cluster.nodes}
        self._links = {ends: Link() for ends in itertools.permutations(names.values(), 2)}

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

    def isolate(self, name: str) -> None:
        """Separate a member from the other members, but not from its clients."""
        for link in self.around(name):
            link.is_cut = True

    def hurt_streams(self, count: int, *, flips: bool) -> None:
        """Truncate or flip a bit in each of the next ``count`` snapshots, at a random offset near the start."""
        self._flips, self._streams_left = flips, count

    def mend(self) -> None:
        """Clear the faults on all links and snapshots."""
        self._streams_left = 0
        for link in self._links.values():
            link.heal()

    @property
    def hurt(self) -> int:
        """The number of messages affected by faults so far."""
        return sum(link.hurt for link in self._links.values())

    # --- connections ----------------------------------------------------------------------------

    def _relay_peer(self, receiver: str, caller: _Ends, member: _Ends) -> list[Awaitable[None]]:
        # The receiver sends back only its handshake and keepalives.
        pump = _Pump(self, receiver, caller[0], member[1])
        return [pump.run(), copy_bytes(member[0], caller[1], lambda: pump.is_cut)]

    def _relay_snapshot(self, caller: _Ends, member: _Ends) -> list[Awaitable[None]]:
        return [copy_bytes(caller[0], member[1]), self._pass_snapshot(member[0], caller[1])]

    async def _pass_snapshot(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        offset = self.rng.randrange(_HURT_WITHIN_BYTES)
        while chunk := bytearray(await reader.read(_CHUNK_BYTES)):
            if self._streams_left > 0 and 0 <= offset < len(chunk):
                self._streams_left -= 1
                self.streams_hurt += 1
                if not self._flips:
                    writer.write(chunk[:offset])
                    return
                chunk[offset] ^= 1 << self.rng.randrange(8)
            offset -= len(chunk)
            writer.write(chunk)
            await writer.drain()

    def link_of(self, message: bytes, receiver: str) -> Link | None:
        """Return the link that a peer message belongs to, or None if it is not a peer message."""
        if len(message) < _PEER_HEADER.size:
            return None
        sender = self._names.get(_PEER_HEADER.unpack_from(message)[5], "")
        return self._links.get((sender, receiver))

    def chance(self, share: float) -> bool:
        return share > 0 and self.rng.random() < share

    def delay_of(self, link: Link) -> float:
        return max(0.0, link.delay + self.rng.uniform(-1, 1) * link.delay_spread)


async def serve_caller(address: tuple[str, int], relay: _Relay, *caller) -> None:
    """Connect a caller to the member at ``address``, until either direction ends."""
    with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
        stack.callback(caller[1].close)
        member = await asyncio.open_connection(*address)
        stack.callback(member[1].close)
        tasks = [asyncio.ensure_future(each) for each in relay(caller, member)]
        for task in tasks:
            stack.callback(task.cancel)
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


async def copy_bytes(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, is_cut: Callable[[], bool] = bool
) -> None:
    while chunk := await reader.read(_CHUNK_BYTES):
        if not is_cut():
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
        network: Proxies,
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
        except asyncio.IncompleteReadError, ConnectionError:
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
        if chance(link.flip):
            link.hurt += 1
            damaged = bytearray(frame)
            bit = self._network.rng.randrange(8 * len(message))
            damaged[-1 - bit // 8] ^= 1 << bit % 8
            frame = bytes(damaged)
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
