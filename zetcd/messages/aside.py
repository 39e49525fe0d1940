"""What raft tells the gateways about stepping aside (`zetcd.health.aside`)."""

from __future__ import annotations

from zetcd.messages.base import Message


class StepAside(Message, frozen=True, tag=330):
    """raft → gateways, when it changes: whether to send clients to the other members."""

    #: Why this member cannot serve, for people; empty if it keeps its clients.
    reason: str
