"""Defines the messages that tell the gateways about a stalled store or disk."""

from __future__ import annotations

from zetcd.messages.base import Message


class StepAside(Message, frozen=True, tag=330):
    """raft → gateways and apply, on each change: indicates whether clients should be sent to other members.

    A restarted raft actor initially assumes that the member can keep its clients.
    """

    #: A human-readable explanation of why this member cannot serve clients, or empty if clients can remain connected.
    reason: str


class SyncStall(Message, frozen=True, tag=331):
    """raft → gateways, on each change: indicates whether health probes should report a stalled disk."""

    #: The result of `zetcd.health.serving.sync_stall`.
    reason: str
