"""Runs the real gateway actors and cores of both protocols on in-memory ports for a simulated member."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from types import ModuleType
from typing import Final

from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.simulation.invariants.invariant import Invariants
from tests.simulation.world import World
from zetcd.actors import apply_actor, raft_actor, snapshot_actor, watch_actor
from zetcd.actors.actor import APPLY, RAFT, SNAPSHOT, WATCH
from zetcd.actors.gateway.node_side import GatewayActor, gateway_options
from zetcd.actors.gateway_actor import NativeGatewayActor
from zetcd.actors.run import ActorContext
from zetcd.common.defects import Defects
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.native.gateway import NativeGateway
from zetcd.gateway.options import GatewayOptions
from zetcd.messages.base import Message
from zetcd.messages.node import ApplyResults, Propose, ReadIndex, ReadIndexResult
from zetcd.runtime.client_socket import ClientFrame, SendResult
from zetcd.runtime.mailbox import Address, ReceivedMessage

#: The latency from a gateway to its clients.
_LATENCY_SECONDS: Final = 0.0002
_INBOXES: Final = {
    RAFT: raft_actor.INBOX,
    APPLY: apply_actor.INBOX,
    WATCH: watch_actor.INBOX,
    SNAPSHOT: snapshot_actor.INBOX,
}

#: A callback for data received on a connection. It is called with None when the other side disconnects.
Receiver = Callable[[bytes | None], None]


class Port:
    """The in-memory client port of one gateway process. Each connection delivers data in order."""

    def __init__(self, world: World, wake: Callable[[], None]) -> None:
        """Create a port that calls ``wake`` to schedule the gateway when data arrives."""
        self._world = world
        self._wake = wake
        self._clients: dict[int, Receiver] = {}
        self._last_number = 0
        #: Data that the gateway has not read yet, tagged with its connection number.
        self.unread: deque[tuple[int, bytes | None]] = deque()

    def connect(self, client: Receiver) -> Receiver:
        """Open a connection, and return the function that the client calls to send data."""
        self._last_number += 1
        self._clients[self._last_number] = client
        return partial(self._arrive, self._last_number)

    def _arrive(self, number: int, content: bytes | None) -> None:
        if number in self._clients:
            if content is None:
                del self._clients[number]
            self.unread.append((number, content))
            self._wake()

    def send(self, number: int, content: bytes | None) -> bool:
        """Send data to a client. Return False if the client has disconnected."""
        client = self._clients.get(number)
        if client is not None:
            self._world.after(_LATENCY_SECONDS, partial(client, content))
        return client is not None

    def close(self) -> None:
        """Close all connections, as the kernel does when a process exits."""
        for number in self._clients:
            self.send(number, None)
        self._clients.clear()


class GatewayMailbox(MemoryMailbox):
    """A mailbox that reports acknowledged batches and confirmed read indexes to the invariant checkers."""

    def __init__(
        self,
        post: MemoryPost,
        address: Address,
        incarnation: int,
        world: World,
        invariants: Invariants,
    ) -> None:
        super().__init__(post, address, incarnation)
        self._world = world
        self._invariants = invariants
        self._batches: dict[int, bytes] = {}
        #: The simulation step at which each read index request was last sent.
        self._asked: dict[int, int] = {}

    def send_encoded(self, to: Address, body: bytes) -> bool:
        message = _INBOXES[to].decode(body)
        self.note_sent(message)
        return self.send(to, message)

    def note_sent(self, message: Message) -> None:
        if type(message) is Propose:
            self._batches[message.batch_id] = message.data
        elif type(message) is ReadIndex:
            self._asked[message.request_id] = self._world.step

    def receive(self, limit: int) -> list[ReceivedMessage]:
        received = super().receive(limit)
        for _, _, message in received:
            self.note_received(message)
        return received

    def note_received(self, message: Message) -> None:
        if type(message) is ApplyResults and message.batch_id in self._batches:
            self._invariants.acknowledged(self._batches.pop(message.batch_id))
        elif type(message) is ReadIndexResult and not message.error:
            self._invariants.read_confirmed(self._asked.get(message.request_id, 0), message.index)


class NativeSocket:
    """A `ClientSocket` backed by an in-memory port."""

    def __init__(self, port: Port) -> None:
        self._port = port
        self._closed: list[bytes] = []

    def receive(self, limit: int) -> list[ClientFrame]:
        frames, unread = [], self._port.unread
        while unread and len(frames) < limit:
            number, frame = unread.popleft()
            if frame is None:
                self._closed.append(number.to_bytes(5))
            else:
                frames.append(ClientFrame(number.to_bytes(5), frame))
        return frames

    def send(self, routing_id: bytes, frame: bytes) -> SendResult:
        is_sent = self._port.send(int.from_bytes(routing_id), frame)
        return SendResult.SENT if is_sent else SendResult.GONE

    def take_closed(self) -> list[bytes]:
        closed, self._closed = self._closed, []
        return closed

    @property
    def has_closed(self) -> bool:
        return bool(self._closed)

    def close(self, linger_ms: int = 0) -> None:
        """Do nothing, because the port is closed when the process exits."""


class _EtcdActor(GatewayActor[EtcdGateway]):
    """Moves bytes between a port and the gRPC transport, as the event loop of the real process does."""

    def __init__(self, setting: ActorContext, core: EtcdGateway, port: Port) -> None:
        super().__init__(setting, core, lambda _token: "")
        self._port = port
        #: Mappings from the port's connection numbers to the transport's, and vice versa.
        self._inner: dict[int, int] = {}
        self._outer: dict[int, int] = {}

    def origin_of(self, request_id: int, credentials: object) -> tuple[str, str]:
        return "grpc", ""

    def advance(self, now: float) -> None:
        transport = self._core.transport
        while self._serves_clients and self._port.unread:
            self._take(*self._port.unread.popleft(), now)
        due = transport.next_timer()
        if due is not None and due <= now:
            transport.handle_timer(now)
        if transport.has_events:
            self._core.step_calls(transport.take_events(), now)
        super().advance(now)

    def _take(self, number: int, content: bytes | None, now: float) -> None:
        transport = self._core.transport
        if number not in self._inner:
            self._inner[number] = transport.connect(now)
            self._outer[self._inner[number]] = number
        if content is None:
            transport.lost(self._inner[number])
        else:
            transport.receive(self._inner[number], content, now)

    def perform(self, now: float) -> None:
        ready, transport = self._core.ready(now), self._core.transport
        self.send_to_node(ready.to_raft, ready.to_apply, ready.to_watch, now)
        for number, content, is_last in transport.take_output() if transport.has_output else ():
            self._port.send(self._outer[number], content)
            if is_last:
                self._port.send(self._outer[number], None)

    def wait_seconds(self, now: float) -> float:
        transport = self._core.transport
        if transport.has_events or transport.has_output:
            return 0.0
        due = transport.next_timer() or float("inf")
        return min(super().wait_seconds(now), max(0.0, due - now))


def _options(setting: ActorContext) -> GatewayOptions:
    """Return the production gateway options, with time and randomness made deterministic.

    With these options, any unexpected exception fails the run.
    """
    config, mailbox = setting.config, setting.mailbox
    return replace(
        gateway_options(config, mailbox.address, mailbox.incarnation),
        fence_key=b"%d" % config.start_id,
        wall_seconds=lambda: int(setting.clock.now()),
        defects=Defects(),
    )


def native_gateway(setting: ActorContext, port: Port) -> NativeGatewayActor:
    """Create a gateway for the native protocol."""
    core = NativeGateway(_options(setting), setting.clock.now())
    return NativeGatewayActor(setting, core, NativeSocket(port))


def etcd_gateway(setting: ActorContext, port: Port) -> GatewayActor[EtcdGateway]:
    """Create a gateway for the etcd API."""
    return _EtcdActor(setting, EtcdGateway(_options(setting)), port)


def without_lmdb(
    turn: Callable[[], None], module: ModuleType, open_store: Callable[..., object]
) -> Callable[[], None]:
    """Wrap an actor's loop function so that ``module`` calls ``open_store`` instead of opening LMDB."""

    def simulated_turn() -> None:
        real, module.open_member_store = module.open_member_store, open_store
        try:
            turn()
        finally:
            module.open_member_store = real

    return simulated_turn
