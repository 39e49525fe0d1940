"""Implements membership changes. Each change affects one member and is replicated through the log (thesis §4).

On each member, membership changes take effect in log order when their entries are *committed and sent to the apply
actor*. In the thesis, they take effect when they are appended. The difference is safe for the following reasons:

* If two memberships differ by one voter, their majorities always overlap (thesis §4.1, Figure 4.3).
* A leader proposes a change only after the previous change has been committed and sent to the apply actor, and after an
  entry from its own term has been committed. A member's configuration therefore differs by at most one change *from the
  one being committed*.
* Entries that follow a change are never committed under the old membership (`replication.maybe_commit`).
* A member that has a change in its log always knows that the previous change is committed, even after a restart. This
  is because the commit index arrives in the same message as the entry, and `persistence` writes the two together. In
  addition, no member campaigns until it has applied the changes that it knows are committed.

The apply actor executes the same entries and stores the resulting membership. The apply actor and the Raft core both
use `next_conf_state`.
"""

from __future__ import annotations

from bisect import insort
from typing import TYPE_CHECKING, Final

from zetcd.core.raft import quorum, read_only, replication
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.raft import ConfChange, ConfChangeType, ConfState, EntryType, LogEntry

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from zetcd.common.scalars import Index, NodeID
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.cluster import Member

#: ``decode_conf_change(bytes) -> ConfChange``.
decode_conf_change = decoder_of(ConfChange).decode

#: The types of change that alter the set of voters, and therefore the quorum.
_VOTER_CHANGES: Final = frozenset({ConfChangeType.ADD_NODE, ConfChangeType.REMOVE_NODE})


def bootstrap_entries(members: Sequence[Member]) -> tuple[LogEntry, ...]:
    """Return the initial log entries for a new cluster. They are identical on every member.

    The entries are considered committed from the start, so they must be written with
    ``HardState(term=1, vote=0, commit=count)``.

    Args:
        members: the initial members, in any order.
    """
    entries = []
    for index, member in enumerate(sorted(members, key=lambda member: member.id), 1):
        kind = ConfChangeType.ADD_LEARNER if member.is_learner else ConfChangeType.ADD_NODE
        change = ConfChange(kind, member.id, encode(member))
        entries.append(LogEntry(EntryType.CONF_CHANGE, 1, index, encode(change)))
    return tuple(entries)


def next_conf_state(conf: ConfState, change: ConfChange) -> ConfState:
    """Return the membership that results from applying ``change``.

    This function accepts any change, so that all members reach the same result regardless of what was proposed. An
    invalid change, such as removing the last voter or demoting a voter, has no effect.
    """
    node = change.node_id
    voters = list(conf.voters)
    learners = list(conf.learners)
    if node == 0 or change.type == ConfChangeType.UPDATE_NODE:
        return conf
    if change.type == ConfChangeType.REMOVE_NODE:
        if voters == [node]:
            return conf
        return ConfState(_without(voters, node), _without(learners, node))
    if node in voters:
        return conf
    if change.type == ConfChangeType.ADD_NODE:
        insort(voters, node)
        return ConfState(tuple(voters), _without(learners, node))
    if node not in learners:
        insort(learners, node)
    return ConfState(conf.voters, tuple(learners))


def _without(nodes: list[NodeID], node: NodeID) -> tuple[NodeID, ...]:
    """Return ``nodes`` without ``node``."""
    return tuple(other for other in nodes if other != node)


def refusal(r: Raft, changes: Sequence[bytes]) -> RefusalReason | None:
    """Return the reason for rejecting these membership changes, or None if the leader can accept them."""
    if len(changes) > 1 or r.pending_conf_index > r.log.applying:
        return RefusalReason.CONF_CHANGE_PENDING
    try:
        change = decode_conf_change(changes[0])
    except DECODE_ERRORS:
        return RefusalReason.CONF_CHANGE_INVALID
    if change.node_id == 0:
        return RefusalReason.CONF_CHANGE_INVALID
    is_last_voter = r.conf.voters == (change.node_id,)
    if is_last_voter and change.type == ConfChangeType.REMOVE_NODE:
        return RefusalReason.CONF_CHANGE_INVALID
    if _would_lose_quorum(r, change):
        return RefusalReason.TOO_FEW_VOTERS
    return None


def _would_lose_quorum(r: Raft, change: ConfChange) -> bool:
    """Return whether ``change`` would leave too few members that are able to vote.

    A new voter cannot vote until this leader has admitted it (`recovery`). In the meantime, the other voters must be
    able to elect a leader without the new voter. They must therefore be reachable and must have acknowledged entries to
    this leader. A two-voter cluster is exempt, provided that no other voter change is in progress.

    Only a leader can admit a log, so a removal must also leave a majority that is known to be admitted. Otherwise, the
    cluster might never elect a leader again, even with all members running. A member that has been silent for an
    election timeout does not count, because it may have lost its disk since it was admitted.
    """
    conf, progress = r.conf, r.progress
    peers = [
        peer for peer, each in progress.items() if each.match_index and not each.recovering_log_id
    ]
    admitted = {r.node_id, *peers}
    counting = {r.node_id, *(peer for peer in peers if progress[peer].recent_active)}
    voters = next_conf_state(conf, change).voters
    removes_vote = 2 < len(voters) < len(conf.voters) and change.node_id in admitted
    since = r.fitness.now - r.options.election_ticks
    heard = {r.node_id, *(peer for peer in peers if progress[peer].heard_at >= since)}
    if removes_vote and not quorum.has_majority(voters, heard):
        return True
    if change.type == ConfChangeType.ADD_NODE and len(voters) > max(2, len(conf.voters)):
        return not quorum.has_majority(voters, counting)
    is_own_end = change.type == ConfChangeType.REMOVE_NODE and change.node_id == r.node_id
    return is_own_end and not set(voters) & counting


def has_unapplied_change(r: Raft) -> bool:
    """Return whether a committed membership change may still be waiting to be applied."""
    return _has_change(r, r.log.committed, lambda _: True)


def uncommitted_changes(r: Raft) -> list[LogEntry]:
    """Return the membership changes in the log that are not known to be committed."""
    log = r.log
    low = max(log.committed + 1, r.conf_index + 1, log.tail.first_index)
    entries = log.tail.slice(low, log.last_index + 1) if low <= log.last_index else []
    return [entry for entry in entries if entry.type == EntryType.CONF_CHANGE]


def remaining_voter_pair(r: Raft) -> tuple[NodeID, ...]:
    """Return the remaining voters if an uncommitted removal would leave exactly two, or else an empty tuple."""
    for entry in uncommitted_changes(r):
        voters = next_conf_state(r.conf, decode_conf_change(entry.data)).voters
        if len(voters) == 2 < len(r.conf.voters):
            return voters
    return ()


def has_pending_voter_change(r: Raft, recovering_voter: NodeID) -> bool:
    """Return whether an unapplied entry may add or remove a voter other than ``recovering_voter``."""
    return _has_change(
        r,
        r.log.last_index,
        lambda change: change.type in _VOTER_CHANGES and change.node_id != recovering_voter,
    )


def _has_change(r: Raft, through: Index, matters: Callable[[ConfChange], bool]) -> bool:
    """Return whether the unapplied entries up to ``through`` may include a change that satisfies ``matters``."""
    log = r.log
    low = log.applying + 1
    if low > through:
        return False
    if low < log.tail.first_index:
        # The entries are not in memory, so assume that they include a membership change until the apply actor has
        # caught up.
        return True
    return any(
        entry.type == EntryType.CONF_CHANGE and matters(decode_conf_change(entry.data))
        for entry in log.tail.slice(low, through + 1)
    )


def apply_change(r: Raft, entry: LogEntry) -> None:
    """Apply a committed membership change, unless the membership already reflects it."""
    if entry.index <= r.conf_index:
        return
    # Send the commit index now instead of waiting for the next append. After the change, the leader may step down or
    # stop contacting a removed peer, so this is the last chance to notify every peer.
    for progress in r.progress.values():
        progress.is_commit_update_due = True
    replication.send_appends(r)
    r.conf_index = entry.index
    change = decode_conf_change(entry.data)
    switch_to(r, next_conf_state(r.conf, change))
    if r.open_changes:
        r.open_changes = [index for index in r.open_changes if index > entry.index]
        replication.maybe_commit(r)


def switch_to(r: Raft, conf: ConfState) -> None:
    """Replace the current membership with ``conf``."""
    if conf == r.conf:
        return
    r.conf = conf
    r.trace_event(f"members are {_format_ids(conf.voters)}, learners {_format_ids(conf.learners)}")
    if not r.is_leader:
        return
    if not r.is_voter:
        # A leader that was removed steps down once the change is committed (thesis §4.2.2).
        r.become_follower(r.term, 0)
        return
    _sync_progress(r)


def _format_ids(nodes: Sequence[NodeID]) -> str:
    """Format member ids for a trace message."""
    return "(" + " ".join(f"{node:x}" for node in nodes) + ")"


def _sync_progress(r: Raft) -> None:
    """Update the leader's replication state to match the new membership."""
    conf = r.conf
    old = r.progress
    r.progress = {}
    for peer in sorted((*conf.voters, *conf.learners)):
        if peer == r.node_id:
            continue
        is_learner = peer in conf.learners
        progress = old.get(peer)
        if progress is None:
            progress = r.new_progress(is_learner=is_learner)
            # The new peer has not had a chance to respond yet, so treat it as active in the next quorum check.
            progress.recent_active = True
        progress.is_learner = is_learner
        r.progress[peer] = progress
    if r.transferee not in conf.voters:
        r.transferee = 0
    # Pending commits and reads may now have a quorum, because the quorum may be smaller or a slow member may have been
    # removed.
    replication.maybe_commit(r)
    read_only.maybe_finish_round(r)
