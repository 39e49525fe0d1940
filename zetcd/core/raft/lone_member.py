"""Builds the log entries that reduce a cluster to a single member after the others are permanently lost.

These entries are not approved by a quorum. They are written as if this member had won an election in a new term and
committed its entire log. The whole log is committed because its last entries may have been acknowledged to clients, and
no other member remains to confirm whether they were.

If the other machines still exist, the same entries add a *successor* for each of their members. A successor is a
learner with the same peer URLs and a new id, which the leader promotes once it has caught up.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.config.membership_id import member_id_of
from zetcd.core.raft.membership import decode_conf_change, next_conf_state
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.raft import (
    ConfChange,
    ConfChangeType,
    ConfState,
    EntryType,
    HardState,
    LogEntry,
    SnapshotMetadata,
)
from zetcd.messages.storage import StorageAppend


def conf_after(conf: ConfState, entries: Iterable[LogEntry]) -> ConfState:
    """Return the membership that results from applying ``entries`` to ``conf``."""
    for entry in entries:
        if entry.type == EntryType.CONF_CHANGE:
            conf = next_conf_state(conf, decode_conf_change(entry.data))
    return conf


def has_lost_applied_entries(
    conf: ConfState, node_id: NodeID, *, applied_index: Index, last_index: Index
) -> bool:
    """Return whether the only voter's store, whose membership is ``conf``, is ahead of its log.

    The only voter applies an entry only after syncing it, so the log is older than the other files. No leader can
    supply the missing entries, and the store would skip any new entries that reused their indexes. The rule does not
    apply to a recovering log, which a leader is still filling.
    """
    return conf.voters == (node_id,) and applied_index > last_index


def other_members(conf: ConfState, node_id: NodeID) -> tuple[NodeID, ...]:
    """Return the sorted ids of all members except ``node_id``."""
    return tuple(each for each in sorted((*conf.voters, *conf.learners)) if each != node_id)


def successor_id(member: Member, history_id: int) -> NodeID:
    """Return the id of a member's successor in a forced history. No other learner has such an id."""
    return member_id_of(member.peer_urls, f"successor in {history_id:016x}")


def successor(member: Member, history_id: int) -> Member:
    """Return the learner that takes the place of ``member`` in a forced history."""
    return Member(successor_id(member, history_id), "", member.peer_urls, is_learner=True)


def sole_voter_append(  # noqa: PLR0913
    conf: ConfState,
    node_id: NodeID,
    *,
    term: Term,
    last_index: Index,
    snapshot: SnapshotMetadata | None = None,
    proposal: bytes = b"",
    learners: Sequence[Member] = (),
    peer_urls: tuple[str, ...] = (),
) -> StorageAppend:
    """Build the log write that makes ``node_id`` the cluster's only voter.

    Args:
        conf: the membership at the end of the log.
        node_id: the id of the surviving member.
        term: a new term that no member has reached yet.
        last_index: the index of the last log entry.
        snapshot: a snapshot that replaces the log up to ``last_index``, or None to keep the log.
        proposal: the data for an entry to insert before the membership changes, or empty for none.
        learners: the learners to add after the other members have been removed.
        peer_urls: the surviving member's new peer URLs, or empty if it has not moved.
    """
    assert node_id in conf.voters or node_id in conf.learners, (
        "the node is not a member of the cluster"
    )
    changes = [
        ConfChange(ConfChangeType.REMOVE_NODE, each) for each in other_members(conf, node_id)
    ]
    if node_id in conf.learners:
        # Promote the learner first, because the last voter cannot be removed.
        changes.insert(0, ConfChange(ConfChangeType.ADD_NODE, node_id))
    if peer_urls:
        moved = encode(Member(node_id, peer_urls=peer_urls))
        changes.append(ConfChange(ConfChangeType.UPDATE_NODE, node_id, moved))
    changes += [ConfChange(ConfChangeType.ADD_LEARNER, each.id, encode(each)) for each in learners]
    contents = [(EntryType.NORMAL, proposal)] if proposal else []
    contents += [(EntryType.CONF_CHANGE, encode(change)) for change in changes]
    entries = tuple(
        LogEntry(kind, term, index, data)
        for index, (kind, data) in enumerate(contents, last_index + 1)
    )
    state = HardState(term=term, vote=node_id, commit=last_index + len(entries))
    return StorageAppend(entries=entries, hard_state=state, snapshot=snapshot)
