"""Detects peers running 0.1.0 or 0.2.0, which do not include a version in their frames.

This module is needed for as long as rolling upgrades from 0.1.0 or 0.2.0 are supported.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.common.version import LOG_VERSION_LIMITS
from zetcd.messages.base import Message
from zetcd.messages.cluster import Member, PublishRequest
from zetcd.messages.node import PeerIntroduction
from zetcd.messages.raft import Heartbeat, HeartbeatResp, PreVoteResp, VoteResp

#: The MessagePack array length of each message in 0.1.0, including the tag. Release 0.2.0 added fields to these
#: messages. Neither release includes a version in its frames, so the length is used to tell them apart.
_LENGTHS_IN_0_1: Final[dict[type[Message], int]] = {
    Heartbeat: 6,
    HeartbeatResp: 8,
    PreVoteResp: 7,
    VoteResp: 7,
    PeerIntroduction: 3,
}
#: The MessagePack header byte for an empty array. For arrays of up to 15 items, the header is this value plus the
#: length.
_SHORT_ARRAY: Final = 0x90


def infer_version(message: Message, first_byte: int, known: int | None) -> int | None:
    """Infer the log version of a peer that sends unversioned frames. Return None if it is still unknown.

    Args:
        message: The message received from the peer.
        first_byte: The first byte of the encoded message.
        known: The version inferred from the peer's earlier frames, or None if unknown.
    """
    length = _LENGTHS_IN_0_1.get(type(message))
    if length is not None:
        return LOG_VERSION_LIMITS if first_byte - _SHORT_ARRAY > length else 0
    return None if known is None else min(known, LOG_VERSION_LIMITS)


def corrections(
    members: Iterable[Member], published: Callable[[NodeID], int], rolled_back: Iterable[NodeID]
) -> list[PublishRequest]:
    """Return requests to correct the published version of any member that was rolled back to 0.1.0."""
    stale = [each for each in rolled_back if published(each)]
    return [PublishRequest(each) for each in members if each.id in stale]
