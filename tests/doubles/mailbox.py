"""Mailboxes in memory; implements `zetcd.runtime.mailbox.Mailbox`."""

from __future__ import annotations

from collections import deque

from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import Hello
from zetcd.runtime.mailbox import Address, Received


class MemoryMailbox:
    """A mailbox in memory, for tests and simulation: the same promises, delivered by a `MemoryPost`."""

    def __init__(self, post: MemoryPost, address: Address, incarnation: int) -> None:
        """Register with ``post`` under ``address``."""
        self.address = address
        self.incarnation = incarnation
        self._post = post
        self.has_more = False
        self._known: dict[Address, int] = {}
        self.inbox: deque[tuple[Address, int, int, Message]] = deque()
        post.register(self)

    def send(self, to: Address, message: Message) -> bool:
        """Send in order; False if the receiver has not said `Hello`."""
        known = self._known.get(to, 0)
        if known == 0:
            return False
        self._post.deliver(self, to, known, message)
        return True

    def send_encoded(self, to: Address, body: bytes) -> bool:
        """Send an encoded message; decoded again, so that tests see what the wire would carry."""
        return self.send(to, self._post.decoder.decode(body))

    def greet(self, to: Address) -> None:
        """Say `Hello`, as every actor does when it starts."""
        self._post.deliver(self, to, self._known.get(to, 0), Hello())

    def receive(self, limit: int) -> list[Received]:
        """Return at most ``limit`` messages."""
        received: list[Received] = []
        while self.inbox and len(received) < limit:
            sender, incarnation, meant_for, message = self.inbox.popleft()
            known = self._known.get(sender, 0)
            if incarnation < known:
                continue
            if incarnation > known:
                self._known[sender] = incarnation
                self.greet(sender)
                received.append(Received(sender, incarnation, Hello()))
            if meant_for == self.incarnation and type(message) is not Hello:
                received.append(Received(sender, incarnation, message))
        self.has_more = bool(self.inbox)
        return received

    def flush(self) -> None:
        """Do nothing: memory always takes a message."""

    def backlog(self, to: Address) -> int:
        """Return 0: nothing waits in memory."""
        return 0

    def has_backlog(self) -> bool:
        """Return False: nothing waits in memory."""
        return False

    def incarnation_of(self, neighbour: Address) -> int:
        """Return an actor's incarnation; 0 if it has not said `Hello` or is no neighbour."""
        return self._known.get(neighbour, 0)


class MemoryPost:
    """Delivers between the `MemoryMailbox`es of one node."""

    def __init__(self, decoder: UnionDecoder) -> None:
        """Start without mailboxes; ``decoder`` decodes any message of the node."""
        self.decoder = decoder
        self._boxes: dict[Address, MemoryMailbox] = {}

    def register(self, mailbox: MemoryMailbox) -> None:
        """Put ``mailbox`` in the place of an earlier incarnation."""
        self._boxes[mailbox.address] = mailbox

    def remove(self, address: Address) -> None:
        """Forget an actor that died; what is sent to it is lost."""
        del self._boxes[address]

    def deliver(self, sender: MemoryMailbox, to: Address, meant_for: int, message: Message) -> None:
        """Append to the receiver's inbox, if it lives."""
        box = self._boxes.get(to)
        if box is not None:
            box.inbox.append((sender.address, sender.incarnation, meant_for, message))
