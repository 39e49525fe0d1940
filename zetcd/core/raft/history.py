"""Prevents Raft messages from being exchanged between members with different cluster histories.

Raft assumes that if two logs have an entry with the same index and term, they are identical up to that entry. This is
true only within one *history*, meaning the sequence of changes that starts when a cluster is bootstrapped, restored,
imported or forcibly recreated. Different histories can have the same cluster id and member ids.

Message stamps
    Every message is stamped with the sender's history id, or with its log id if the history has no id yet. If the stamp
    matches the receiver's history id, the message is processed. Otherwise, the message is held until the two members
    have exchanged a `Greeting`, and is processed only if `_is_same_history` returns True.

Assigning the history id
    The leader assigns the history id once *every* member has responded with a log id in the current term, and records
    those log ids in the history. This happens within milliseconds of bootstrapping a cluster or upgrading
    one of 0.1.0 or 0.2.0. The other members learn the id from a greeting. Until the id is assigned, a history is
    identified by its founders' log ids.

Conflicts
    Members with different histories normally ignore each other. However, if a member bootstrapped an empty cluster
    while still listed as a member in an older history, the bootstrap was probably accidental, so the member stops
    (`must_stop`). If a member discovers such an older history while its log is still empty, it does not bootstrap.

See "Histories" in docs/internals/consensus.md for the rationale and limitations.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from zetcd.core.raft import old_logs
from zetcd.messages.raft import (
    BOOTSTRAP_TERM,
    Append,
    AppendResp,
    FounderQuery,
    FounderResponse,
    Greeting,
    Heartbeat,
    HeartbeatResp,
    History,
    HistoryOrigin,
    InstallSnapshot,
    StorageAppendResp,
)

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID, Ticks
    from zetcd.core.raft.options import RaftOptions, RaftStart
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import LogIdentity, PeerMessage, StampedMessage


#: Message types that are not stamped with a history id, because they follow their own rules or are internal to the
#: member.
UNSTAMPED: Final = frozenset({FounderQuery, FounderResponse, Greeting, StorageAppendResp})
#: Maximum number of senders to track. The limit is larger than any real cluster.
_SENDERS_MAX: Final = 64
#: A member from another history is no longer tracked once it has been silent for this many election timeouts.
_FOREIGN_TIMEOUTS: Final = 10


class ForeignMember:
    """A member from a different cluster history that has recently contacted this member."""

    __slots__ = ("first_tick", "greeting", "last_tick")

    def __init__(self, greeting: Greeting, now: Ticks) -> None:
        self.greeting = greeting
        self.first_tick = now
        self.last_tick = now


class HistoryTracker:
    """Tracks this member's cluster history and the histories reported by other members."""

    __slots__ = (
        "accepted",
        "foreign",
        "id",
        "next_greeting",
        "now",
        "peer_log_ids",
        "pending_messages",
        "stamp",
        "state",
    )

    def __init__(self, options: RaftOptions, start: RaftStart) -> None:
        """Load the stored cluster history.

        A history that was bootstrapped by version 0.2.0 is identified by its founders' log ids.
        """
        state = start.history
        log_identity = start.log_identity
        node_id = options.node_id
        if log_identity.founders and not state.history.logs:
            logs = _bootstrap_logs(node_id, log_identity)
            state = replace(state, history=replace(state.history, logs=logs))
        #: This member's history state. It is persisted in the same way as the vote.
        self.state = state
        self.id = state.history.id
        #: The id stamped on outgoing messages. This is the history id, or the log id if no history id has been assigned
        #: yet.
        self.stamp = (self.id or log_identity.id or node_id) if options.history_id else 0
        #: Greetings from senders that use a different stamp but have been confirmed to share this member's history.
        self.accepted: dict[NodeID, Greeting] = {}
        self.foreign: dict[NodeID, ForeignMember] = {}
        #: The latest message from each sender whose greeting has not arrived yet.
        self.pending_messages: dict[NodeID, StampedMessage] = {}
        self.next_greeting: dict[NodeID, Ticks] = {}
        #: The log id of each peer that has responded in this term. The leader needs them to assign a history id.
        self.peer_log_ids: dict[NodeID, int] = {}
        self.now: Ticks = 0


def tick(r: Raft) -> None:
    """Advance by one tick. Stop tracking a member from another history once that member has gone silent."""
    known = r.histories
    known.now += 1
    if known.foreign:
        since = known.now - _FOREIGN_TIMEOUTS * r.options.election_ticks
        known.foreign = {key: each for key, each in known.foreign.items() if each.last_tick > since}


def is_empty(r: Raft) -> bool:
    """Return whether this member's log is new and does not belong to any history yet.

    Such a log contains at most the bootstrap entries.
    """
    return (
        r.log_identity.is_recovering
        and r.log.last_term <= BOOTSTRAP_TERM
        and not r.log_identity.restored_revision
        and not r.histories.id
        and not r.histories.state.is_outdated
    )


def must_stop(r: Raft) -> bool:
    """Return whether this member bootstrapped an empty cluster while still belonging to an older one."""
    state = r.histories.state
    is_founded = state.history.origin is HistoryOrigin.FOUNDED
    return state.older is not None and is_founded and not is_empty(r)


# --- messages -----------------------------------------------------------------------------------


def stamped(r: Raft, messages: list[PeerMessage]) -> tuple[PeerMessage, ...]:
    """Return ``messages`` stamped with this member's history id or log id, ready to be sent."""
    stamp = r.histories.stamp
    if not stamp:
        return tuple(messages)
    since = r.old_logs.counts_since
    return tuple(
        [
            m if type(m) in UNSTAMPED else replace(m, stamp=stamp, counts_since=since)
            for m in messages
        ]
    )


def admits(r: Raft, m: StampedMessage) -> bool:
    """Return whether the sender of ``m`` shares this member's history and is not using a superseded log.

    If the sender's history is unknown, hold the message and request a greeting.
    """
    known = r.histories
    stamp = m.stamp
    if not stamp == known.id == known.stamp and m.sender != r.node_id:
        if not _is_known(r, m.sender, stamp):
            _remember(known.pending_messages, m.sender, m)
            greet(r, m.sender)
            return False
        _record_accepted(r, m)
    if known.foreign:
        known.foreign.pop(m.sender, None)
    if 0 < m.counts_since < r.old_logs.admitted.get(m.sender, 0):
        if m.sender != r.node_id:
            greet(r, m.sender)
        return False
    return True


def _is_known(r: Raft, sender: NodeID, stamp: int) -> bool:
    greeting = r.histories.accepted.get(sender)
    if greeting is not None and stamp in (greeting.history.id, greeting.log_id):
        return True
    return (sender, stamp) in r.histories.state.history.logs and not is_empty(r)


def _record_accepted(r: Raft, m: StampedMessage) -> None:
    """Update the cluster history state after accepting a message.

    A member with an empty log adopts the leader's history. A leader records the sender's log id.
    """
    known = r.histories
    if isinstance(m, (Append, Heartbeat, InstallSnapshot)):
        if is_empty(r) and m.term >= r.term:
            greeting = known.accepted.get(m.sender)
            _adopt(r, History() if greeting is None else greeting.history)
            if greeting is not None:
                known.accepted[m.sender] = greeting
    elif r.is_leader and m.term == r.term and isinstance(m, (AppendResp, HeartbeatResp)):
        known.peer_log_ids[m.sender] = m.stamp


def greet(r: Raft, peer: NodeID) -> None:
    """Send a greeting that requests a reply, at most once per heartbeat interval."""
    known, options = r.histories, r.options
    if known.now >= known.next_greeting.get(peer, 0):
        pause = options.election_ticks if peer in known.foreign else options.heartbeat_ticks
        _remember(known.next_greeting, peer, known.now + pause)
        r.messages.append(greeting_for(r, peer, wants_answer=True))


def _remember[T](table: dict[NodeID, T], sender: NodeID, value: T) -> None:
    table[sender] = value
    if len(table) > _SENDERS_MAX:
        del table[next(iter(table))]


# --- greetings ----------------------------------------------------------------------------------


def greeting_for(r: Raft, peer: NodeID, *, wants_answer: bool = False) -> Greeting:
    """Build a greeting that describes this member's history to ``peer``."""
    return Greeting(
        r.node_id,
        peer,
        0,
        history=r.histories.state.history,
        log_id=r.log_identity.id or r.node_id,
        commit=r.log.committed,
        is_empty=is_empty(r),
        has_begun=r.log.last_term > BOOTSTRAP_TERM,
        lists_receiver=_is_member(r, peer),
        wants_response=wants_answer,
        known_logs=old_logs.known_logs(r),
    )


def _is_member(r: Raft, peer: NodeID) -> bool:
    return peer in r.conf.voters or peer in r.conf.learners


def handle_greeting(r: Raft, theirs: Greeting) -> StampedMessage | None:
    """Check whether the sender shares this member's history. If so, return any message held for that sender."""
    known, sender = r.histories, theirs.sender
    held = known.pending_messages.pop(sender, None)
    own = greeting_for(r, sender)
    if _has_new_id(own, theirs):
        _adopt(r, theirs.history)
        own = greeting_for(r, sender)
    is_dismissed = own.is_empty and theirs.has_begun and theirs.history.id in known.state.dismissed
    if is_dismissed or not _is_same_history(own, theirs):
        held = None
        record_foreign(r, theirs)
    else:
        if own.is_empty:
            _record_older_history(r, theirs)
        elif theirs.history.id and not known.id:
            _adopt(r, theirs.history)
        known.foreign.pop(sender, None)
        _remember(known.accepted, sender, theirs)
        if theirs.known_logs is not None and not own.is_empty and theirs.history.id == known.id:
            old_logs.merge_known_logs(r, theirs.known_logs)
    if theirs.wants_response:
        r.messages.append(greeting_for(r, sender))
    # Drop the deferred message if the sender's log has been replaced since the message was sent.
    is_theirs = held is not None and held.stamp in (theirs.history.id, theirs.log_id)
    return held if is_theirs else None


def _is_same_history(one: Greeting, other: Greeting) -> bool:
    """Return whether two members may exchange Raft messages. The result is the same on both members."""
    first, second = one.history, other.history
    if first.id and second.id:
        return first.id == second.id
    if one.is_empty or other.is_empty or _has_log(first, other) or _has_log(second, one):
        return True
    if _awaits_founders(one) or _awaits_founders(other):
        return not first.id and not second.id and first.digest == second.digest
    if (first.id and _has_log(second, other)) or (second.id and _has_log(first, one)):
        # One member is a founder of a history that has no id yet. The other history has an id but does not include that
        # founder's log, so the histories must be different.
        return False
    if first.logs and second.logs:
        return _share_a_log(first, second)
    # Logs created by older versions do not identify their history, so fall back to checking the member lists.
    return all(each.lists_receiver or _is_unknown(each.history) for each in (one, other))


def _has_log(history: History, member: Greeting) -> bool:
    return (member.sender, member.log_id) in history.logs


def _share_a_log(first: History, second: History) -> bool:
    return any(each in second.logs for each in first.logs)


def _awaits_founders(member: Greeting) -> bool:
    """Return whether a member was restored from a snapshot and is still waiting for the other founders."""
    return bool(member.history.digest) and not member.history.logs


def _is_unknown(history: History) -> bool:
    """Return whether a history was started by an older zetcd version and has not been assigned an id yet."""
    return not history.id and history.origin is HistoryOrigin.UPGRADED


def _has_new_id(own: Greeting, theirs: Greeting) -> bool:
    """Return whether a later leader has assigned a different id to this member's history.

    A history gets a second id only if the leader that assigned the first id failed before any other member had stored
    that id.
    """
    first, second = own.history, theirs.history
    return (
        first.id != 0
        and second.term > first.term
        and HistoryOrigin.FORCED not in (first.origin, second.origin)
        and _has_log(second, own)
        and _has_log(first, theirs)
    )


def may_remove(r: Raft, theirs: Greeting) -> bool:
    """Return whether to trust a report that this member was removed. ``theirs`` is the sender's greeting."""
    if _is_same_history(greeting_for(r, theirs.sender), theirs):
        return True
    own, other = r.histories.state.history, theirs.history
    if _is_unknown(own) or (not own.id and _share_a_log(own, other)):
        # The sender's history may have been assigned its id after this member was removed.
        return True
    return other.origin is HistoryOrigin.FORCED and other.parent == own.id


# --- foreign histories --------------------------------------------------------------------------


def record_foreign(r: Raft, theirs: Greeting) -> None:
    """Record that the sender belongs to a different cluster history.

    If this member appears to have bootstrapped by accident, also record the sender's history as the older one (see
    `must_stop`).
    """
    known, sender = r.histories, theirs.sender
    known.accepted.pop(sender, None)
    foreign = known.foreign.get(sender) or ForeignMember(theirs, known.now)
    foreign.greeting = theirs
    foreign.last_tick = known.now
    _remember(known.foreign, sender, foreign)
    own, other = known.state.history, theirs.history
    if is_empty(r):
        _record_older_history(r, theirs)
    elif (
        own.origin is HistoryOrigin.FOUNDED
        and other.began_ms < own.began_ms
        and not _share_a_log(own, other)
        and (bool(other.logs) or _is_known_non_member(r, foreign))
    ):
        _yield_to(r, theirs)


def _is_known_non_member(r: Raft, foreign: ForeignMember) -> bool:
    """Return whether the member list is recent enough to show that the sender is not a newly added member."""
    has_waited = foreign.last_tick - foreign.first_tick >= r.options.election_ticks
    return has_waited and r.is_leader and max(r.conf_index, r.pending_conf_index) <= r.log.applied


def _record_older_history(r: Raft, theirs: Greeting) -> None:
    """Prevent a member with an empty log from bootstrapping if an older cluster history exists.

    No action is needed if the sender is one of the founding members, because the sender will reject this member's
    unknown log anyway.
    """
    if not r.leader and theirs.sender not in r.conf.voters:
        _yield_to(r, theirs)


def _yield_to(r: Raft, theirs: Greeting) -> None:
    state = r.histories.state
    is_dismissed = theirs.history.id in state.dismissed
    if theirs.has_begun and theirs.lists_receiver and state.older is None and not is_dismissed:
        r.histories.state = replace(state, older=theirs)
        r.trace_event(f"is listed by the history of {theirs.sender:x}")


# --- starting a history and assigning its id ----------------------------------------------------


def _bootstrap_logs(node_id: NodeID, log_identity: LogIdentity) -> tuple[tuple[NodeID, int], ...]:
    return tuple(sorted({**dict(log_identity.founders), node_id: log_identity.id}.items()))


def bootstrap(r: Raft) -> None:
    """Start a new history with the founders that have just accepted this member's log."""
    history = r.histories.state.history
    if not r.log_identity.restored_revision:
        history = History(origin=HistoryOrigin.FOUNDED)
    logs = _bootstrap_logs(r.node_id, r.log_identity)
    _adopt(r, replace(history, began_ms=r.options.started_ms, logs=logs))


def maybe_assign_id(r: Raft) -> None:
    """On the leader, assign the history id once all members have responded.

    The responses prove that no member already has a different history id.
    """
    known = r.histories
    if not known.stamp or not all(known.peer_log_ids.get(peer) for peer in r.progress):
        return
    if r.pending_conf_index > r.log.applying:
        # The member list may be about to change.
        return
    logs = [(peer, known.peer_log_ids[peer]) for peer in r.progress]
    logs.append((r.node_id, known.stamp))
    history = known.state.history
    _adopt(r, replace(history, id=r.options.history_id, term=r.term, logs=tuple(sorted(logs))))
    r.trace_event(f"names the history {known.id:016x}")
    # Send the greetings first, because the peers drop messages with an unknown history id.
    r.messages[:0] = [greeting_for(r, peer) for peer in r.progress]


def _adopt(r: Raft, history: History) -> None:
    """Adopt ``history`` as this member's cluster history."""
    known = r.histories
    state = known.state
    older = state.older if must_stop(r) else None
    if history == state.history and older is state.older:
        return
    known.state = replace(state, history=history, older=older)
    known.id = history.id
    if known.stamp and history.id:
        known.stamp = history.id
    known.accepted = {}
