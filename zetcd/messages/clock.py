"""Defines the message that gateways use to determine the cluster-wide time."""

from __future__ import annotations

from zetcd.messages.base import Message


class ClockOffset(Message, frozen=True, tag=365):
    """raft → gateways: reports the offset from this machine's clock to the median of all members' clocks.

    A restarted raft actor starts with an offset of 0.
    """

    seconds: int
