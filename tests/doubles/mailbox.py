"""An in-memory implementation of `zetcd.runtime.mailbox.Mailbox`."""

from __future__ import annotations

from collections import deque

from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import Hello
from zetcd.runtime.mailbox import Address, ReceivedMessage


class MemoryMailbox:
    """An in-memory mailbox for tests and simulation.

    It provides the same guarantees as a real mailbox. A `MemoryPost` delivers its messages.
    """

    def __init__(self, post: MemoryPost, address: Address, incarnation: int) -> None:
        """Register with ``post`` under ``address``."""
        self.address = address
        self.incarnation = incarnation
        self._post = post
        self.has_more = False
        #: The receivers whose outboxes reject messages.
        self.full: set[Address] = set()
        self._known: dict[Address, int] = {}
        self.inbox: deque[tuple[Address, int, int, Message]] = deque()
        post.register(self)

    def send(self, to: Address, message: Message) -> bool:
        """Send a message, preserving order. Return False if the receiver has not sent `Hello` yet."""
        known = self._known.get(to, 0)
        if known == 0 or to in self.full:
            return False
        self._post.deliver(self, to, known, message)
        return True

    def send_encoded(self, to: Address, body: bytes) -> bool:
        """Decode and send an encoded message, so that tests see what a real socket would carry."""
        return self.send(to, self._post.decoder.decode(body))

    def greet(self, to: Address) -> None:
        """Send `Hello`, as every actor does at startup."""
        self._post.deliver(self, to, self._known.get(to, 0), Hello())

    def receive(self, limit: int) -> list[ReceivedMessage]:
        """Return at most ``limit`` messages."""
        received: list[ReceivedMessage] = []
        while self.inbox and len(received) < limit:
            sender, incarnation, meant_for, message = self.inbox.popleft()
            known = self._known.get(sender, 0)
            if incarnation < known:
                continue
            if incarnation > known:
                self._known[sender] = incarnation
                self.greet(sender)
                received.append(ReceivedMessage(sender, incarnation, Hello()))
            if meant_for == self.incarnation and type(message) is not Hello:
                received.append(ReceivedMessage(sender, incarnation, message))
        self.has_more = bool(self.inbox)
        return received

    def flush(self) -> None:
        """Do nothing, because in-memory messages are always delivered immediately."""

    def backlog(self, to: Address) -> int:
        """Return 0, because an in-memory mailbox never queues outgoing messages."""
        return 0

    def has_backlog(self) -> bool:
        """Return False, because an in-memory mailbox never queues outgoing messages."""
        return False

    def incarnation_of(self, neighbour: Address) -> int:
        """Return an actor's incarnation, or 0 if it has not sent `Hello` or is not a neighbour."""
        return self._known.get(neighbour, 0)


class MemoryPost:
    """Delivers messages between the `MemoryMailbox` instances of one node."""

    def __init__(self, decoder: UnionDecoder) -> None:
        """Start with no mailboxes. ``decoder`` must be able to decode all of the node's message types."""
        self.decoder = decoder
        self._boxes: dict[Address, MemoryMailbox] = {}

    def register(self, mailbox: MemoryMailbox) -> None:
        """Register ``mailbox``, replacing any earlier incarnation."""
        self._boxes[mailbox.address] = mailbox

    def remove(self, address: Address) -> None:
        """Unregister a dead actor. Any further messages to it are dropped."""
        del self._boxes[address]

    def deliver(self, sender: MemoryMailbox, to: Address, meant_for: int, message: Message) -> None:
        """Append a message to the receiver's inbox, if the receiver is alive."""
        box = self._boxes.get(to)
        if box is not None:
            box.inbox.append((sender.address, sender.incarnation, meant_for, message))
