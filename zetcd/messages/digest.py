"""Messages that members use to compare their running digests (`zetcd.core.repair.divergence`)."""

from __future__ import annotations

from zetcd.common.scalars import Index, NodeID, RequestID
from zetcd.messages.base import Message


class DigestQuery(Message, frozen=True, tag=167):
    """Requests a member's digest at ``index`` (leader's snapshot actor → raft → raft on ``to`` → apply).

    The member responds with a `HashReply`, in which COMPACTED means that the digest is not available. If the query is
    lost, it is sent again.
    """

    sender: NodeID
    to: NodeID
    round_id: RequestID
    index: Index


class DigestResult(Message, frozen=True, tag=168):
    """Reports the result of a digest comparison (leader's snapshot actor → raft → raft on ``to`` → snapshot).

    The result is sent to all members because any of them could coordinate the next comparison. If the message is lost,
    the next comparison will produce the same result.
    """

    sender: NodeID
    to: NodeID
    index: Index
    #: The members whose digests agree with the majority.
    agreeing: tuple[NodeID, ...] = ()
    #: The members that must repair their stores. Each is paired with the first index at which its checkpoints can no
    #: longer be trusted.
    differing: tuple[tuple[NodeID, Index], ...] = ()
    #: Whether the digest covers the whole store (`zetcd.core.apply.running_digest`).
    is_complete: bool = False
    #: Whether the comparison passed, meaning that the digest covers the whole store and is the same on all members.
    is_passed: bool = False

    def confirms(self, member_id: NodeID, index: Index) -> bool:
        """Return whether a majority vouches for everything that a member has applied up to ``index``."""
        return self.is_complete and member_id in self.agreeing and index <= self.index
