"""Builds operations and events by hand, for testing the checkers."""

from __future__ import annotations

from tests.robustness.history import Operation, Outcome
from zetcd.messages.base import Message
from zetcd.messages.kv import Event, EventType, KeyValue, ResponseHeader

A, B = b"r/a", b"r/b"


def header(revision: int) -> ResponseHeader:
    return ResponseHeader(revision, 1)


def done(
    request: Message,
    response: Message,
    at: float,
    *,
    client: int = 1,
    member: str = "node0",
    took: float = 0.5,
) -> Operation:
    return Operation(client, request, at, member, at + took, Outcome.OK, response)


def kv(key: bytes, value: bytes, revision: int, lease: int = 0) -> KeyValue:
    """Build a KeyValue for a newly created key, or for key A, which is written at revisions 2 to 4."""
    created = 2 if key == A else revision
    return KeyValue(key, created, revision, revision - created + 1, value, lease)


def written(key: bytes, value: bytes, revision: int, lease: int = 0) -> Event:
    return Event(EventType.PUT, kv(key, value, revision, lease))
