"""Prevents a member that may have lost its log from voting until it is safe to do so.

A member that loses its disk restarts with its old id and an empty log, and has no record of the votes it cast or the
entries it acknowledged. If it were allowed to vote, it could help elect a leader that is missing those entries. Every
new log therefore gets a random *log id* and starts out *recovering*. A recovering member accepts entries from a leader,
but does not campaign, vote, acknowledge entries or confirm reads. Messages carry the log id as ``log_id`` and the
recovering state as ``is_recovering``. Recovery completes in one of the following two ways; see
"Why a new log is safe" in docs/internals/consensus.md for the argument.

Bootstrapping
    During bootstrap, the log contains only the list of initial members (the *founders*). The member queries every other
    founder, and counts toward the quorum once *all* of them have accepted its log. A founder that is still recovering
    accepts any log, because it has not made any promises yet. Before it first votes, a founder persists the log ids of
    all founders, and from then on it accepts only those ids::

        founder 1 (log id a)                       founder 2 (log id b)
        FounderQuery log_id=a  ────────────────────►
                             ◄──────────────────── FounderResponse log_id=b accepted=a

    A log restored from a backup can be accepted only during bootstrap, and only by founders that were restored from the
    same data. An index and a term are not enough to distinguish two backups, so a leader could otherwise replicate its
    entries on top of a different store.

Admission by a leader
    ::

        leader of term 7                           recovering member (log id a)
        Heartbeat            ────────────────────►
                             ◄──────────────────── HeartbeatResp log_id=a
        resets the member's progress, appends an empty entry at 42; a majority of the others has it
                             ◄──────────────────── HeartbeatResp log_id=a agreed_index=42
        supersedes the member's older logs (`old_logs`), appends another at 43; a majority of the others has it
        Heartbeat admitted_log_id=a admitted_index=43 ──►
                                                   has persisted entry 43 of term 7; now counts toward quorums

    In a two-member cluster, neither member can normally win an election without the other's vote. If one member is
    recovering, however, the other can elect itself (`may_lead_alone`). That member was part of every quorum, so it has
    every entry that was ever committed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from zetcd.core.raft import history, membership, old_logs, proposal, quorum
from zetcd.core.raft.progress import ProgressState
from zetcd.messages.raft import BOOTSTRAP_TERM, AppendResp, EntryType, FounderQuery, FounderResponse

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import Heartbeat, HeartbeatResp


class RecoveryResponses:
    """Tracks the recovery-related responses received from other members."""

    __slots__ = ("admitted_index", "founders", "has_queried", "recovering_voter")

    def __init__(self) -> None:
        self.has_queried = False
        #: One entry for each founder that has responded. The value is the founder's log id, or 0 if the founder
        #: rejected this member's log.
        self.founders: dict[NodeID, int] = {}
        #: The voter that declined to vote in this election because it is recovering, or 0 if there is none.
        self.recovering_voter: NodeID = 0
        #: The index at which the current leader admitted this log, or 0 if the log has not been admitted in this term.
        self.admitted_index: Index = 0


class RecoveryStatus(NamedTuple):
    """The status of a new log that does not count toward the quorum yet."""

    #: Whether the other founders can admit this log. If false, only a leader can admit it.
    is_bootstrapping: bool
    #: The founders that have not accepted this log yet. Empty unless the member is bootstrapping a cluster.
    missing: tuple[NodeID, ...]
    #: The founders that rejected this log because they have recorded an older log for this member. This is a subset of
    #: ``missing``.
    refusing: tuple[NodeID, ...]
    #: Revision of the backup from which the log was restored, or 0 if it was not restored.
    restored_revision: int = 0


def recovery_status(r: Raft) -> RecoveryStatus | None:
    """Return the recovery status of this member's log, or None if it already counts toward the quorum."""
    if not r.log_identity.is_recovering:
        return None
    if not is_bootstrapping(r):
        return RecoveryStatus(is_bootstrapping=False, missing=(), refusing=())
    missing, responses = missing_founders(r), r.recovery_responses.founders
    refusing = tuple(each for each in missing if each in responses)
    return RecoveryStatus(
        is_bootstrapping=True,
        missing=missing,
        refusing=refusing,
        restored_revision=r.log_identity.restored_revision,
    )


# --- bootstrapping ------------------------------------------------------------------------------


def is_bootstrapping(r: Raft) -> bool:
    """Return whether this member is waiting to bootstrap a cluster.

    This is true only if the member is recovering, has only the initial member list in its log, and is not known to
    belong to an existing cluster history.
    """
    log = r.log
    return (
        r.log_identity.is_recovering
        and log.last_term == BOOTSTRAP_TERM
        and log.applying == log.committed == log.last_index
        and r.is_voter
        and not r.histories.id
        and r.histories.state.older is None
        and not r.histories.state.is_outdated
    )


def missing_founders(r: Raft) -> tuple[NodeID, ...]:
    """Return the other founders that have not accepted this member's log yet."""
    responses = r.recovery_responses.founders
    return tuple(each for each in r.conf.voters if each != r.node_id and not responses.get(each))


def query_founders(r: Raft) -> None:
    """Query every founder that has not accepted this log yet, unless there is already a leader."""
    if not is_bootstrapping(r) or r.leader:
        return
    r.recovery_responses.has_queried = True
    for founder in missing_founders(r):
        r.messages.append(_query(r, founder))
    _bootstrap_if_accepted(r)


def _query(r: Raft, founder: NodeID) -> FounderQuery:
    digest = r.histories.state.history.digest if r.log_identity.restored_revision else b""
    return FounderQuery(
        r.node_id,
        founder,
        0,
        log_id=r.log_identity.id,
        restored_revision=r.log_identity.restored_revision,
        digest=digest,
    )


def _has_same_initial_state(r: Raft, m: FounderQuery) -> bool:
    """Return whether the sender's log starts from the same store contents as this member's log.

    A member that 0.2.0 restored has no digest, and reports only the revision.
    """
    digest = r.histories.state.history.digest
    is_same = not digest or not m.digest or m.digest == digest
    return is_same and m.restored_revision == r.log_identity.restored_revision


def query_founders_early(r: Raft) -> None:
    """Query the founders as soon as they are known, because the first election has to wait for their responses."""
    if r.log_identity.is_recovering and not r.recovery_responses.has_queried:
        query_founders(r)


def handle_founder_query(r: Raft, m: FounderQuery) -> None:
    """Respond to another founder, indicating whether its log is accepted for bootstrapping the cluster."""
    is_open = is_bootstrapping(r)
    if r.log_identity.is_recovering and not is_open:
        return
    is_open = is_open and _has_same_initial_state(r, m)
    is_accepted = is_open or dict(r.log_identity.founders).get(m.sender) == m.log_id
    r.messages.append(
        FounderResponse(r.node_id, m.sender, 0, r.log_identity.id, m.log_id if is_accepted else 0)
    )
    if is_open and r.recovery_responses.founders.get(m.sender) != m.log_id:
        # The sender has just started or has restarted with a different log, so any earlier query to it was lost.
        r.recovery_responses.founders.pop(m.sender, None)
        r.messages.append(_query(r, m.sender))


def handle_founder_response(r: Raft, m: FounderResponse) -> None:
    """Record a founder's response. This log counts toward the quorum once all founders have accepted it."""
    if is_bootstrapping(r) and m.accepted_log_id in (0, r.log_identity.id):
        r.recovery_responses.founders[m.sender] = m.log_id if m.accepted_log_id else 0
        _bootstrap_if_accepted(r)


def _bootstrap_if_accepted(r: Raft) -> None:
    if missing_founders(r):
        return
    founders = tuple(sorted(r.recovery_responses.founders.items()))
    r.log_identity = replace(r.log_identity, is_recovering=False, founders=founders)
    history.bootstrap(r)
    old_logs.count_since(r, r.log.committed)
    r.trace_event("founds the cluster")
    _schedule_first_campaign(r)


def _schedule_first_campaign(r: Raft) -> None:
    """Schedule the first campaign early, since there is no previous leader to wait for.

    The founders campaign at staggered times.
    """
    if r.options.initial_election_elapsed:
        turns = 1 + 2 * r.conf.voters.index(r.node_id)
        r.election_elapsed = r.election_timeout - turns * r.options.heartbeat_ticks
    else:
        r.election_elapsed = 0


# --- admission: the leader's side ---------------------------------------------------------------


def record_log_id(r: Raft, m: HeartbeatResp, progress: Progress) -> Progress:
    """Mark a peer as recovering and return its progress. The progress is reset whenever the log id changes."""
    if m.log_id != progress.recovering_log_id:
        progress = r.new_progress(is_learner=progress.is_learner)
        progress.recovering_log_id = m.log_id
        r.progress[m.sender] = progress
        r.trace_event(f"admits the new log of {m.sender:x}")
        proposal.append_entries(r, ((EntryType.NORMAL, b""),))
        progress.admission_index = r.log.last_index
    return progress


def record_rejection(m: AppendResp, progress: Progress) -> None:
    """Reset a recovering peer's match index if the peer rejects that index.

    Such a rejection means that the peer's log was replaced.

    The peer's lost disk may have been reattached, or a message about that disk may have been delayed. Resetting the
    match index is safe because it never counted toward a quorum.
    """
    if progress.recovering_log_id and 0 < progress.match_index == m.index:
        if progress.state is ProgressState.REPLICATE:
            progress.become_probe()
        progress.match_index = 0


def supersede_if_due(r: Raft, peer: NodeID, progress: Progress) -> None:
    """Mark the peer's older logs as superseded once its new log has caught up and is ready for admission.

    The older logs must not be superseded any sooner, because the old disk could be reattached. The cluster might need
    that disk while the new log is catching up or while other members are down.
    """
    has_caught_up = progress.match_index >= progress.admission_index
    if (
        not progress.are_old_logs_superseded
        and has_caught_up
        and _is_admission_durable(r, peer, progress)
    ):
        old_logs.record_admission(r, peer, progress.admission_index)
        proposal.append_entries(r, ((EntryType.NORMAL, b""),))
        progress.admission_index = r.log.last_index
        progress.are_old_logs_superseded = True


def admission(r: Raft, peer: NodeID, progress: Progress) -> tuple[int, Index]:
    """Return the log id and index to send in a heartbeat to admit ``peer``, or (0, 0) if no admission is due."""
    if (
        progress.recovering_log_id
        and progress.are_old_logs_superseded
        and _is_admission_durable(r, peer, progress)
    ):
        return progress.recovering_log_id, progress.admission_index
    return 0, 0


def _is_admission_durable(r: Raft, peer: NodeID, progress: Progress) -> bool:
    """Return whether a majority of the *other* voters have persisted the admission entry for ``peer``.

    With an even number of voters, admitting a log requires one fewer voter than committing an entry does. With two
    voters, the leader alone is enough.
    """
    indexes = [counted_index(r, voter) for voter in r.conf.voters if voter != peer]
    return quorum.committed_index(indexes) >= progress.admission_index


def counted_index(r: Raft, voter: NodeID) -> Index:
    """Return a voter's durable index for use in quorum calculations, or 0 if the voter is recovering."""
    if voter == r.node_id:
        return r.log.durable
    progress = r.progress[voter]
    return 0 if progress.recovering_log_id else progress.match_index


# --- admission: the recovering member's side ----------------------------------------------------


def handle_admission(r: Raft, m: Heartbeat) -> None:
    """Finish recovery if the leader has admitted this log and the admission entry has been persisted locally.

    The leader keeps resending the admission until the member acknowledges the admission entry or a later one, because
    an acknowledgment of an earlier entry could have come from the lost log.
    """
    log = r.log
    # If the admission entry has been compacted, check the snapshot's term instead. A log that contains an entry from
    # the leader's term also contains all earlier entries.
    index = max(m.admitted_index, log.snapshot_index)
    if (
        m.admitted_log_id == r.log_identity.id
        and log.durable >= m.admitted_index
        and log.term_at(index) == m.term
        and r.persistence.snapshot_index == 0
        and not membership.has_unapplied_change(r)
        and not old_logs.would_be_outdated(r, m.admitted_index)
    ):
        r.recovery_responses.admitted_index = m.admitted_index
        if r.log_identity.is_recovering:
            r.log_identity = replace(r.log_identity, is_recovering=False)
            old_logs.count_since(r, m.admitted_index)
            r.trace_event("is admitted with its new log")


def is_treated_as_recovering(r: Raft, m: Heartbeat) -> bool:
    """Return whether the leader still treats this member as recovering even though it has been admitted.

    A delayed response, sent before this log was admitted, can cause the leader to restart the admission process. The
    leader ignores this member's acknowledgments until that process finishes, so the member must report its progress as
    if it were still recovering.
    """
    return (
        m.admitted_log_id != 0
        and m.admitted_log_id == r.log_identity.id
        and r.log.durable < m.admitted_index
    )


def agreed_index(r: Raft) -> Index:
    """Return the index up to which this recovering member has persisted the leader's entries."""
    return min(max(r.log.agreed, r.log.committed), r.log.durable)


# --- two-member clusters ------------------------------------------------------------------------


def may_lead_alone(r: Raft) -> bool:
    """Return whether this member can win an election alone because the only other voter is recovering.

    In a two-member cluster, every committed entry was written to both disks, so it is in this member's log. This
    reasoning is valid only if the log reflects the current membership. The log must contain the latest membership
    change, and must not contain a pending change that may have been committed.
    """
    others = [each for each in r.conf.voters if each != r.node_id]
    return (
        others == [r.recovery_responses.recovering_voter]
        and r.log.committed >= r.conf_index
        and not membership.has_pending_voter_change(r, r.recovery_responses.recovering_voter)
    )
