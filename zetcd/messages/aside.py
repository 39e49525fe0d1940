"""Defines the message that makes gateways send their clients to other members (`zetcd.health.aside`)."""

from __future__ import annotations

from zetcd.messages.base import Message


class StepAside(Message, frozen=True, tag=330):
    """raft → gateways, on each change: indicates whether clients should be sent to other members."""

    #: A human-readable explanation of why this member cannot serve clients, or empty if clients can remain connected.
    reason: str
