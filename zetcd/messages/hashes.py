"""Messages that members use to compare hashes of their key-value history."""

from __future__ import annotations

from enum import IntEnum

from zetcd.common.scalars import NodeID, RequestID, Revision
from zetcd.messages.base import Message


class HashQuery(Message, frozen=True, tag=211):
    """Requests a hash of a member's key history (leader's snapshot actor → raft → raft on ``to`` → snapshot).

    The query is resent until a response arrives, so it can safely be lost. Duplicate queries do not cause any
    additional work.
    """

    sender: NodeID
    to: NodeID
    #: The id of the comparison round. It remains unique even if the sender restarts.
    round_id: RequestID
    #: The last revision to include in the hash.
    revision: Revision


class HashProgress(IntEnum):
    """A member's progress in processing a `HashQuery`."""

    WORKING = 0
    #: The member has not reached the requested revision yet.
    BEHIND = 1
    DONE = 2
    #: The requested revision has been compacted.
    COMPACTED = 3


class HashReply(Message, frozen=True, tag=212):
    """The response to each `HashQuery` (snapshot actor on ``sender`` → raft → raft on ``to`` → snapshot)."""

    sender: NodeID
    to: NodeID
    round_id: RequestID
    progress: HashProgress
    #: The HashKV result for the key history. It is valid only if ``progress`` is DONE.
    hash: int = 0
    #: The compact revision in effect when the hash was computed. Two hashes are comparable only if their compact
    #: revisions match.
    compact_revision: Revision = 0
    #: The hash of all users and roles.
    users_hash: int = 0
    #: The auth revision at which ``users_hash`` was computed, or 0 if that hash is not available.
    users_revision: int = 0
    #: Whether ``hash`` comes from a store that was installed from a snapshot and has not yet been verified against
    #: other members.
    is_copy: bool = False
