"""Translates messages between the released version and the current code within one simulation.

Every message is encoded by one version and decoded by the other, as it would be on the wire, so neither version ever
sees the other's objects.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from typing import Any

import msgspec

from tests.compatibility.released_modules import PACKAGE, released_module
from tests.doubles.mailbox import MemoryMailbox
from tests.simulation.gateways import NativeSocket
from tests.simulation.snapshot_network import SimulatedFetcher, SimulatedListener
from zetcd import errors
from zetcd.messages import node
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.snapshot import SnapshotRequest
from zetcd.runtime.mailbox import Address, ReceivedMessage
from zetcd.runtime.peers.snapshot_socket import IncomingRequest, SnapshotReply

#: An object from the released version, whose types are not available to the type checker.
Released = Any
_OLD_NAMES = {
    "AuthQuery": "AuthQuestion",
    "PeerActive": "AdmitterHeard",
    "CheckpointNeeded": "CheckpointWanted",
    "HashReply": "HashAnswer",
    "StoredUsage": "StoredUse",
    "MembersResponse": "MembersAnswer",
    "MetricSample": "Figure",
    "MetricsRequest": "FiguresRequest",
    "LeaderResponse": "LeaderAnswer",
    "NameResolved": "NameFound",
    "ResolveNames": "NamesWanted",
    "MetricsResponse": "NodeFigures",
    "OverviewResult": "OverviewAnswer",
    "WatchConsumed": "WatchTaken",
    "BOOTSTRAP_TERM": "FOUNDING_TERM",
    "FounderResponse": "FounderAnswer",
    "LogIdentity": "Life",
    "LocalResponse": "LocalAnswer",
    "LivenessResponse": "LivenessAnswer",
    "TopResult": "TopAnswer",
}


def counterpart(message: Message) -> Released:
    """Convert a message to the other version by encoding and then decoding it."""
    return _decoder(type(message)).decode(encode(message))


@cache
def _decoder(kind: type[Message]) -> msgspec.msgpack.Decoder[Released]:
    package, _, name = kind.__module__.partition(".")
    if kind.__name__ in node.__all__ and getattr(node, kind.__name__) is kind:
        name = "messages.node"
    module = import_module(f"zetcd.{name}") if package == PACKAGE else released_module(name)
    return msgspec.msgpack.Decoder(getattr(module, _OLD_NAMES.get(kind.__name__, kind.__name__)))


@contextmanager
def todays_errors() -> Iterator[None]:
    """Re-raise errors from the released version as the current error class with the same name."""
    try:
        yield
    except released_module("errors").ZetcdError as error:
        raise getattr(errors, type(error).__name__)(str(error)) from error


class ReleasedMailbox:
    """Adapts a mailbox that carries current message types for use by an actor from the released version."""

    def __init__(self, mailbox: MemoryMailbox) -> None:
        """Wrap ``mailbox``."""
        self._mailbox = mailbox
        self.address = mailbox.address
        self.incarnation = mailbox.incarnation
        self.flush = mailbox.flush
        self.backlog = mailbox.backlog
        self.has_backlog = mailbox.has_backlog
        self.incarnation_of = mailbox.incarnation_of
        self.send_encoded = mailbox.send_encoded

    @property
    def has_more(self) -> bool:
        return self._mailbox.has_more

    def send(self, to: Address, message: Released) -> bool:
        return self._mailbox.send(to, counterpart(message))

    def receive(self, limit: int) -> list[ReceivedMessage]:
        received = self._mailbox.receive(limit)
        return [each._replace(message=counterpart(each.message)) for each in received]


class ReleasedSocket(NativeSocket):
    """A client socket for a gateway running the released version."""

    def receive(self, limit: int) -> list[Released]:
        return [each[:2] for each in super().receive(limit)]

    def send(self, routing_id: bytes, frame: bytes) -> Released:
        results = released_module("runtime.client_socket").SendResult
        return results(super().send(routing_id, frame))


class ReleasedListener(SimulatedListener):
    """The snapshot listener for a snapshot actor running the released version."""

    def receive(self, limit: int) -> list[IncomingRequest]:
        return [each._replace(request=counterpart(each.request)) for each in super().receive(limit)]

    def send(self, receiver: bytes, answer: SnapshotReply) -> bool:
        return super().send(receiver, counterpart(answer))


class ReleasedFetcher(SimulatedFetcher):
    """The snapshot fetcher for a snapshot actor running the released version."""

    def send(self, request: SnapshotRequest) -> bool:
        return super().send(counterpart(request))

    def receive(self, limit: int) -> list[SnapshotReply]:
        return [counterpart(each) for each in super().receive(limit)]
