"""Translates between the previous release and the current code within one simulation.

A message between members is encoded by one version and decoded by the other, as it would be on the wire. The actors of
one member all have the same version, so their messages stay as they are, and are only copied for the invariants.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum
from functools import cache
from importlib import import_module
from typing import Any

import msgspec

from tests.doubles.mailbox import MemoryMailbox
from tests.simulation.gateways import GatewayMailbox
from tests.simulation.released_modules import PACKAGE, released_module
from tests.simulation.snapshot_network import SimulatedFetcher, SimulatedListener
from zetcd import errors
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.snapshot import SnapshotRequest
from zetcd.runtime.mailbox import Address
from zetcd.runtime.peers.snapshot_socket import IncomingRequest, SnapshotReply

#: An object from the previous release, whose types are not available to the type checker.
Released = Any


@cache
def _other(kind: type) -> Released:
    """Return the class of the same name in the other version, or None if there is none."""
    package, _, name = kind.__module__.partition(".")
    try:
        module = import_module(f"zetcd.{name}") if package == PACKAGE else released_module(name)
    except ModuleNotFoundError:
        return None
    return getattr(module, kind.__name__, None)


def counterpart(message: Message) -> Released:
    """Convert a message between members to the other version by encoding and then decoding it."""
    return msgspec.msgpack.decode(encode(message), type=_other(type(message)))


def converted(value: Released, package: str) -> Released:
    """Return ``value`` in the classes of ``package``, with the fields that both versions have."""
    kind = type(value)
    if kind is tuple:
        return tuple(converted(each, package) for each in value)
    source = kind.__module__.partition(".")[0]
    if source == package or source not in ("zetcd", PACKAGE) or (other := _other(kind)) is None:
        return value
    if isinstance(value, Enum):
        return other(value.value)
    names = "_fields" if isinstance(value, tuple) else "__struct_fields__"
    shared = (each for each in getattr(kind, names) if each in getattr(other, names))
    return other(**{each: converted(getattr(value, each), package) for each in shared})


@contextmanager
def todays_errors() -> Iterator[None]:
    """Re-raise errors from the previous release as the current error class with the same name."""
    try:
        yield
    except released_module("errors").ZetcdError as error:
        raise getattr(errors, type(error).__name__)(str(error)) from error


class ReleasedMailbox:
    """Adapts a mailbox for use by an actor of the previous release."""

    def __init__(self, mailbox: MemoryMailbox) -> None:
        """Wrap ``mailbox``."""
        self._mailbox = mailbox
        self.address = converted(mailbox.address, PACKAGE)

    def __getattr__(self, name: str) -> Released:
        return getattr(self._mailbox, name)

    def send_encoded(self, to: Address, body: bytes) -> bool:
        message = released_module(f"actors.{to.role.name.lower()}_actor").INBOX.decode(body)
        if isinstance(self._mailbox, GatewayMailbox):
            self._mailbox.note_sent(converted(message, "zetcd"))
        return self._mailbox.send(to, message)

    def receive(self, limit: int) -> list[Released]:
        received = self._mailbox.receive(limit)
        if isinstance(self._mailbox, GatewayMailbox):
            for each in received:
                if type(each.message).__module__.startswith(PACKAGE):
                    self._mailbox.note_received(converted(each.message, "zetcd"))
        return [converted(each, PACKAGE) for each in received]


class ReleasedListener(SimulatedListener):
    """The snapshot listener for a snapshot actor of the previous release."""

    def receive(self, limit: int) -> list[IncomingRequest]:
        return [each._replace(request=counterpart(each.request)) for each in super().receive(limit)]

    def send(self, receiver: bytes, answer: SnapshotReply) -> bool:
        return super().send(receiver, counterpart(answer))


class ReleasedFetcher(SimulatedFetcher):
    """The snapshot fetcher for a snapshot actor of the previous release."""

    def send(self, request: SnapshotRequest) -> bool:
        return super().send(counterpart(request))

    def receive(self, limit: int) -> list[SnapshotReply]:
        return [counterpart(each) for each in super().receive(limit)]
