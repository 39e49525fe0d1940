"""Computes the effect of a membership change on the member table.

Raft (`zetcd.core.raft.membership.next_conf_state`) determines the set of voters after a change, but it deals only with
member ids. The member table follows Raft's decision, so a change that Raft ignores has no effect here either.
`zetcd.core.membership` decides which changes may be proposed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from zetcd.common.scalars import NodeID
from zetcd.messages.cluster import Member
from zetcd.messages.codec import decoder_of
from zetcd.messages.raft import ConfChange, ConfChangeType, ConfState

_MEMBER_DECODER: Final = decoder_of(Member)


def changed_member(
    members: Mapping[NodeID, Member], change: ConfChange, after: ConfState
) -> Member | None:
    """Return the member's row after the change, or None if the member is not in the resulting table.

    A member keeps its published attributes when it is promoted or its peer URLs are updated.

    Args:
        members: The member table before the change.
        change: A membership change that affects a single member.
        after: The membership after the change, as computed by Raft.
    """
    node_id = change.node_id
    if node_id not in after.voters and node_id not in after.learners:
        return None
    known = members.get(node_id)
    given = _MEMBER_DECODER.decode(change.context) if change.context else None
    if change.type is ConfChangeType.REMOVE_NODE:
        return known
    if change.type is ConfChangeType.UPDATE_NODE:
        if known is None or given is None:
            return known
        return replace(known, peer_urls=given.peer_urls)
    is_learner = node_id in after.learners
    if known is not None:
        return replace(known, is_learner=is_learner)
    if given is None:
        return Member(node_id, is_learner=is_learner)
    return replace(given, id=node_id, is_learner=is_learner)
