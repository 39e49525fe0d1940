"""Request and response types for etcd API calls that have no struct in the native protocol."""

from __future__ import annotations

from zetcd.common.scalars import LeaseID, Revision
from zetcd.messages.base import Message
from zetcd.messages.kv import Event, KeyValue, ResponseHeader


class Claim(Message, frozen=True):
    """A Lock request, or a Campaign request if a value is set.

    If no lease is specified, the server grants one.
    """

    name: bytes
    lease: LeaseID
    value: bytes | None = None


class Claimed(Message, frozen=True):
    """The response to `Claim`."""

    header: ResponseHeader
    key: bytes
    #: The key's create revision. Only Campaign returns it.
    revision: Revision = 0


class Unlock(Message, frozen=True):
    key: bytes


class Resign(Message, frozen=True):
    key: bytes
    revision: Revision


class Proclaim(Message, frozen=True):
    key: bytes
    revision: Revision
    lease: LeaseID
    value: bytes


class Leader(Message, frozen=True):
    name: bytes


class Observe(Message, frozen=True):
    """A request to observe an election for a limited time."""

    name: bytes
    seconds: float


class Leaders(Message, frozen=True):
    """The response to `Leader` and `Observe`, listing each leader with the revision at which it was seen.

    The header is taken from the first message.
    """

    header: ResponseHeader
    leaders: tuple[tuple[Revision, KeyValue], ...]


class Done(Message, frozen=True):
    """A response that has only a header."""

    header: ResponseHeader


class Saved(Message, frozen=True):
    """A complete snapshot. The header contains the revision of the latest record."""

    header: ResponseHeader
    #: The records under the workload's prefix, in ascending order.
    events: tuple[Event, ...]


def queue_of(name: bytes) -> tuple[bytes, bytes]:
    """Return the key range of the wait queue for a lock or election."""
    return name + b"/", name + b"0"
