"""Delivers messages between a node's actors in order, using bounded queues.

Messages addressed to a previous incarnation of an actor are dropped.

Every actor has one inbox. Each message is prefixed with a 12-byte envelope that identifies the sender (role, instance
and incarnation) and the incarnation of the intended receiver:

    role(1) instance(1) reserved(2) sender incarnation(4) receiver incarnation(4) | MessagePack body

Invariants
    - As long as both incarnations are running, messages between them are delivered in order and are never lost.
    - A message to or from a previous incarnation is dropped on arrival. Only `Hello` may be addressed to an unknown
      incarnation (0), because actors use it to learn each other's incarnation.
    - When a pipe is full, messages are queued in a bounded outbox. When the outbox is also full, new messages are
      rejected.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, Protocol

import zmq

from zetcd.errors import InvariantViolation
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.node import ActorRole, Hello
from zetcd.runtime.sockets.pipes import open_pipes

_ENVELOPE: Final = struct.Struct(">BBHII")
_ENVELOPE_BYTES: Final[int] = _ENVELOPE.size
_HELLO_BODY: Final = encode(Hello())
#: The maximum number of messages to queue for a receiver whose pipe is full. A receiver that exceeds this limit is
#: considered stuck.
OUTBOX_MESSAGES_MAX: Final = 20_000
#: The number of messages that a pipe can hold in each direction. Actors send few messages, because an entire batch is
#: sent as one. This limit is therefore enough to absorb a stall of several minutes.
PIPE_MESSAGES_MAX: Final = 4_096


class Address(NamedTuple):
    """The address of an actor within its node."""

    role: ActorRole
    instance: int = 0

    def __str__(self) -> str:
        """Return the actor's name, such as ``gateway-0``."""
        return f"{self.role.name.lower().replace('_', '-')}-{self.instance}"


class ReceivedMessage(NamedTuple):
    """A received message and its sender."""

    sender: Address
    #: The sender's incarnation.
    incarnation: int
    message: Message


class Mailbox(Protocol):
    """The interface through which an actor talks to its neighbours."""

    address: Address
    incarnation: int
    #: Whether the last `receive` call reached its limit. If so, there may be more messages that polling will not
    #: report.
    has_more: bool

    def send(self, to: Address, message: Message) -> bool:
        """Send a message, preserving order. Return False if the receiver is unknown or its outbox is full."""
        ...

    def send_encoded(self, to: Address, body: bytes) -> bool:
        """Send an already encoded message."""
        ...

    def receive(self, limit: int) -> list[ReceivedMessage]:
        """Return up to ``limit`` messages without blocking.

        Exactly one `Hello` is returned for each new incarnation of a neighbour.
        """
        ...

    def flush(self) -> None:
        """Try to send any messages that were queued because a pipe was full."""
        ...

    def backlog(self, to: Address) -> int:
        """Return the number of messages that are queued for ``to`` because its pipe is full."""
        ...

    def has_backlog(self) -> bool:
        """Whether any message is queued because a pipe is full. If so, call `flush` soon."""
        ...

    def incarnation_of(self, neighbour: Address) -> int:
        """Return an actor's incarnation, or 0 if it has not sent `Hello` or is not a neighbour."""
        ...


def socket_path(directory: str, address: Address) -> str:
    """Return the path of an actor's inbox socket."""
    return f"{directory}/{address}"


class _Neighbour:
    """The connection state of one neighbour."""

    __slots__ = ("address", "envelope", "incarnation", "outbox", "pipe")

    def __init__(self, address: Address, pipe: int) -> None:
        self.address = address
        self.pipe = pipe
        self.incarnation = 0
        self.envelope = b""
        self.outbox: deque[bytes] = deque()


class ZmqMailbox:
    """A mailbox over ZeroMQ PUSH/PULL pipes on ``ipc://`` sockets."""

    def __init__(
        self,
        directory: str,
        address: Address,
        incarnation: int,
        *,
        neighbours: Sequence[Address],
        decoder: UnionDecoder,
        context: zmq.Context[zmq.Socket[bytes]],
    ) -> None:
        """Bind the inbox for ``address`` in ``directory``, and send `Hello` to every neighbour.

        Args:
            directory: the node's runtime directory, mode 0700.
            address: this actor's address.
            incarnation: this process's incarnation number, which is higher than that of any earlier process on this
                node.
            neighbours: the actors that this actor exchanges messages with.
            decoder: a decoder for all message types that this actor can receive.
            context: the process's ZeroMQ context.
        """
        assert incarnation > 0
        self.address = address
        self.incarnation = incarnation
        self.has_more = False
        self._decode: Callable[[bytes | memoryview], Message] = decoder.decode
        self._pipes = open_pipes(socket_path(directory, address), PIPE_MESSAGES_MAX, context)
        self._neighbours: dict[Address, _Neighbour] = {}
        #: The running neighbours, keyed by the envelope that they use when sending to this process.
        self._senders: dict[bytes, _Neighbour] = {}
        #: Whether any outbox might contain messages.
        self._has_backlog = False
        for neighbour in neighbours:
            pipe = self._pipes.connect(socket_path(directory, neighbour))
            self._neighbours[neighbour] = _Neighbour(neighbour, pipe)
            self._greet(neighbour)

    @property
    def inbox(self) -> zmq.Socket[bytes] | int:
        """The socket or descriptor to poll for input."""
        return self._pipes.inbox

    def _envelope(self, receiver_incarnation: int) -> bytes:
        role, instance = self.address
        return _ENVELOPE.pack(role, instance, 0, self.incarnation, receiver_incarnation)

    def _greet(self, to: Address) -> None:
        neighbour = self._neighbours[to]
        self._transmit(neighbour, self._envelope(neighbour.incarnation), _HELLO_BODY)

    def send(self, to: Address, message: Message) -> bool:
        return self.send_encoded(to, encode(message))

    def send_encoded(self, to: Address, body: bytes) -> bool:
        """Send a message that is already encoded. The return value is the same as for `send`."""
        neighbour = self._neighbours[to]
        if neighbour.incarnation == 0 or len(neighbour.outbox) >= OUTBOX_MESSAGES_MAX:
            return False
        self._transmit(neighbour, neighbour.envelope, body)
        return True

    def _transmit(self, neighbour: _Neighbour, envelope: bytes, body: bytes) -> None:
        if neighbour.outbox or not self._pipes.send(neighbour.pipe, envelope, body):
            neighbour.outbox.append(envelope + body)
            self._has_backlog = True

    def flush(self) -> None:
        if not self._has_backlog:
            return
        for neighbour in self._neighbours.values():
            while neighbour.outbox and self._pipes.send(neighbour.pipe, b"", neighbour.outbox[0]):
                neighbour.outbox.popleft()
        self._has_backlog = self.has_backlog()

    def backlog(self, to: Address) -> int:
        return len(self._neighbours[to].outbox)

    def has_backlog(self) -> bool:
        return self._has_backlog and any(each.outbox for each in self._neighbours.values())

    def incarnation_of(self, neighbour: Address) -> int:
        """Return an actor's incarnation, or 0 if it has not sent `Hello` or is not a neighbour.

        If this node previously ran with more actors, log entries and peers may refer to actors that no longer exist.
        """
        known = self._neighbours.get(neighbour)
        return 0 if known is None else known.incarnation

    def receive(self, limit: int) -> list[ReceivedMessage]:
        """Return up to ``limit`` messages without blocking."""
        received: list[ReceivedMessage] = []
        frames = self._pipes.receive(limit)
        for frame in frames:
            envelope = frame[:_ENVELOPE_BYTES]
            sender = self._senders.get(envelope) or self._identify(envelope, received)
            if sender is not None:
                message = self._decode(memoryview(frame)[_ENVELOPE_BYTES:])
                if type(message) is not Hello:
                    # Bypass the `ReceivedMessage` constructor to avoid running interpreted code for every message.
                    fields = (sender.address, sender.incarnation, message)
                    received.append(tuple.__new__(ReceivedMessage, fields))
        self.has_more = len(frames) == limit
        return received

    def _identify(self, envelope: bytes, received: list[ReceivedMessage]) -> _Neighbour | None:
        """Return the sender of a message, or None if the message should be dropped.

        If the sender has a new incarnation, record it and append a `Hello` to ``received``.
        """
        role, instance, _, incarnation, meant_for = _ENVELOPE.unpack(envelope)
        sender = Address(ActorRole(role), instance)
        neighbour = self._neighbours.get(sender)
        if neighbour is None:
            message = f"{self.address} received a message from {sender}, which is not one of its neighbours"
            raise InvariantViolation(message)
        if incarnation < neighbour.incarnation:
            return None
        if incarnation > neighbour.incarnation:
            self._senders.clear()
            neighbour.incarnation = incarnation
            neighbour.envelope = self._envelope(incarnation)
            # The queued messages and the connection both belong to the previous incarnation. Anything sent on the old
            # connection would be silently lost until the disconnect is detected.
            neighbour.outbox.clear()
            self._pipes.reconnect(neighbour.pipe)
            self._greet(sender)
            received.append(ReceivedMessage(sender, incarnation, Hello()))
        if meant_for != self.incarnation:
            return None
        self._senders[envelope] = neighbour
        return neighbour

    def close(self, linger_ms: int = 0) -> None:
        """Close the pipes, dropping any messages that are not sent within ``linger_ms``."""
        self._pipes.close(linger_ms)
