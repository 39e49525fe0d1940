"""Implements leader election, including campaigns, voting, check-quorum and leadership transfer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import (
    early_election,
    fitness,
    heartbeat,
    log_hold,
    membership,
    old_logs,
    persistence,
    priority,
    proposal,
    quorum,
    recovery,
    refill,
    replication,
    sync_probe,
    transfer,
)
from zetcd.core.raft.quorum import VoteResult
from zetcd.core.raft.transfer import Cause, Transfer
from zetcd.messages.node import Role
from zetcd.messages.raft import (
    BOOTSTRAP_TERM,
    EntryType,
    ForwardTransfer,
    PreVote,
    PreVoteResp,
    TermStart,
    Vote,
    VoteResp,
)

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID, Term, Ticks
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import TimeoutNow


# --- campaigning --------------------------------------------------------------------------------


def may_campaign(r: Raft) -> bool:
    """Return whether this member may try to become leader."""
    return (
        r.role is not Role.LEADER
        and r.is_voter
        and not r.log_identity.is_recovering
        and r.histories.state.divergence is None
        # A member that has just installed a snapshot must wait until the snapshot is durable.
        and r.persistence.snapshot_index == 0
        # The required quorum is unknown while the log contains an unapplied membership change.
        and not membership.has_unapplied_change(r)
    )


def awaits_own_vote(r: Raft) -> bool:
    """Return whether this candidate is still waiting for its own vote to be persisted.

    No vote requests are sent until the candidate's own vote is durable. Restarting the election before then would queue
    a write for a new vote, which would also be obsolete by the time it reached the disk. If writes took longer than the
    election timeout, no leader would ever be elected.
    """
    return r.role is Role.CANDIDATE and r.node_id not in r.votes


def _on_own_vote_durable(r: Raft) -> None:
    """Extend the election timeout by the time that it took to persist this candidate's own vote.

    The other voters' disks may be as slow as this member's. If the timeout expired before those voters could persist
    their votes, every election would be superseded by the next one. For the same reason, a member that has granted a
    vote does not campaign until the vote is durable (`persistence.Persistence.is_state_durable`). Campaigning would
    withdraw the vote.
    """
    r.election_elapsed = -r.election_elapsed


def _delay_campaign(r: Raft) -> None:
    """Delay the next campaign by one election timeout, because another member's log is more up to date.

    If this member campaigned first, it would vote for itself, although the member with the more up-to-date log may need
    that vote. If two members have different views of the membership, one of them may not even request the other's vote.
    Without pre-vote, they could block each other until their random timeouts happened to expire in the right order. A
    member that is missing a committed entry cannot win anyway (Raft §5.4.1). openraft uses the same delay
    (`smaller_log_timeout`), and the delay has been proposed for etcd's raft (etcd-io/raft#169). With pre-vote (thesis
    §9.6), only a potential winner increments the term, so a rejected pre-vote has no effect.

    The delay lasts only until the next campaign or term change, because the member with the more up-to-date log may be
    down or unable to reach enough voters. Preferring one candidate must not prevent the others from campaigning, which
    is why Raft §5.2 does not rank candidates.
    """
    if r.leader == 0:
        r.extra_election_ticks = r.options.election_ticks


def campaign_by_timeout(r: Raft) -> None:
    """Start an election after the election timeout has expired with no message from a leader (Raft §5.2)."""
    if not may_campaign(r):
        return
    if r.is_sole_voter and _commit_own_change(r):
        return
    if r.options.pre_vote:
        _request_pre_votes(r)
    else:
        _request_votes(r, is_transfer=False)


def campaign_early_if_due(r: Raft) -> None:
    """Request pre-votes without giving up the leader, if it is this follower's turn (see `early_election`)."""
    if early_election.take_turn(r):
        r.votes = {r.node_id: True}
        if may_campaign(r):
            _send_pre_votes(r)


def _count_early_pre_vote(r: Raft, m: PreVoteResp) -> None:
    if m.rejected or m.term != r.term + 1:
        return
    r.votes[m.sender] = True
    if _result(r) is VoteResult.WON and may_campaign(r):
        # The new term deposes the leader even if it has just come back, so no voter may ignore this request.
        _request_votes(r, is_transfer=True)


def _commit_own_change(r: Raft) -> bool:
    """If this member is the only voter, commit any pending membership change that is already durable.

    Return whether a change was committed.

    Before a crash, this member may have told the newly added voter that the change was committed. This member must
    therefore not win an election without that voter (see `_result`).
    """
    changes = membership.uncommitted_changes(r)
    return bool(changes) and changes[0].index <= r.log.durable and r.log.commit_to(changes[0].index)


def _request_pre_votes(r: Raft) -> None:
    """Request pre-votes to check whether this member could win, without incrementing the term (thesis §9.6)."""
    r.become_pre_candidate()
    _send_pre_votes(r)
    # This member's own pre-vote does not have to be persisted, so count it immediately.
    _count_pre_vote(r, r.node_id, is_granted=True)


def _send_pre_votes(r: Raft) -> None:
    log, known = r.log, old_logs.known_logs(r)
    for voter in r.conf.voters:
        if voter != r.node_id:
            r.messages.append(
                PreVote(
                    r.node_id, voter, r.term + 1, log.last_index, log.last_term, known_logs=known
                )
            )


def _is_first_election(r: Raft) -> bool:
    """Return whether no leader has written to this member's log."""
    return r.log.last_term == BOOTSTRAP_TERM


def _request_votes(r: Raft, *, is_transfer: bool) -> None:
    """Increment the term, become a candidate and request votes (Raft §5.2)."""
    # Raft needs only a higher term, so the pre-vote for the next one holds for any other.
    r.become_candidate(r.options.first_term() if _is_first_election(r) else 0)
    # Wait until the term and vote are durable before counting this member's own vote or sending any requests. See
    # `persistence`, rules 1 and 2.
    persistence.send_when_durable(r, VoteResp(r.node_id, r.node_id, r.term))
    log, known = r.log, old_logs.known_logs(r)
    for voter in r.conf.voters:
        if voter != r.node_id:
            request = Vote(
                r.node_id,
                voter,
                r.term,
                last_index=log.last_index,
                last_term=log.last_term,
                is_transfer=is_transfer,
                known_logs=known,
            )
            persistence.send_when_durable(r, request)


# --- voting -------------------------------------------------------------------------------------


def is_protected_by_lease(r: Raft, m: Vote | PreVote) -> bool:
    """Return whether to ignore a candidate because this member recently heard from the leader (thesis §4.2.3).

    The leader lease prevents a removed or temporarily partitioned member from deposing a healthy leader. It does not
    apply to the target of a leadership transfer, or while this member suspects that the leader has crashed.
    """
    return (
        r.options.check_quorum
        and r.leader != 0
        and r.election_elapsed < r.options.election_ticks
        and not (isinstance(m, Vote) and m.is_transfer)
        and not early_election.suspects_leader(r)
    )


def handle_vote(r: Raft, m: Vote) -> None:
    """Grant or reject a vote request. A member votes for at most one candidate per term (Raft §5.2, §5.4.1)."""
    if not old_logs.accepts_candidate(r, m):
        return
    # Learners also respond to vote requests, because a learner may not know yet that it has been promoted.
    is_free = r.vote == m.sender or (r.vote == 0 and r.leader == 0)
    is_up_to_date = r.log.is_up_to_date(m.last_index, m.last_term)
    if is_free and is_up_to_date and not r.log_identity.is_recovering:
        r.vote = m.sender
        r.election_elapsed = 0
        persistence.send_when_durable(r, VoteResp(r.node_id, m.sender, r.term))
    else:
        persistence.send_response(r, refuse_vote(r, m))


def refuse_vote(r: Raft, m: Vote) -> VoteResp:
    """Build a rejection for a vote request.

    If the candidate's log is more up to date, also delay this member's next campaign so that the candidate can try
    first.
    """
    if (m.last_term, m.last_index) > (r.log.last_term, r.log.last_index):
        _delay_campaign(r)
    commit, commit_term = _last_committed(r)
    return VoteResp(
        r.node_id,
        m.sender,
        r.term,
        rejected=True,
        commit=commit,
        commit_term=commit_term,
        is_recovering=r.log_identity.is_recovering,
    )


def handle_pre_vote(r: Raft, m: PreVote) -> None:
    """Tell a pre-candidate whether it would receive this member's vote, without casting it (thesis §9.6)."""
    if not old_logs.accepts_candidate(r, m):
        return
    is_free = m.term > r.term or r.vote == m.sender or (r.vote == 0 and r.leader == 0)
    if (
        is_free
        and not r.log_identity.is_recovering
        and r.log.is_up_to_date(m.last_index, m.last_term)
    ):
        r.messages.append(PreVoteResp(r.node_id, m.sender, m.term))
        early_election.record_grant(r)
    else:
        persistence.send_response(r, refuse_pre_vote(r, m))


def refuse_pre_vote(r: Raft, m: PreVote) -> PreVoteResp:
    """Build a rejection for a pre-vote request."""
    term = r.term
    if r.log_identity.is_recovering:
        # A recovering member's term may be behind. Respond with the candidate's term so that the response is not
        # ignored.
        term = max(term, m.term - 1)
    commit, commit_term = _last_committed(r)
    return PreVoteResp(
        r.node_id,
        m.sender,
        term,
        rejected=True,
        commit=commit,
        commit_term=commit_term,
        is_recovering=r.log_identity.is_recovering,
    )


def _last_committed(r: Raft) -> tuple[Index, Term]:
    """Return the index and term of the last entry known to be committed, to include in a vote rejection."""
    index = r.log.committed
    return index, r.log.term_at(index) or 0


def _learn_commit(r: Raft, m: PreVoteResp | VoteResp) -> None:
    """Adopt the commit index from a vote rejection if the local log matches at that index (Raft §5.3).

    In a cluster with two voters, one voter may know that it has been removed and must not become leader. If the removed
    voter's log is longer, the remaining voter cannot win until it learns that the removal is committed. However, there
    is no leader to tell it so. raft-rs uses the same solution, whereas etcd's raft gets stuck.
    """
    log = r.log
    if r.role is Role.LEADER or m.commit <= log.committed:
        return
    if log.term_at(m.commit) != m.commit_term:
        # Back off only after a real vote. A pre-candidate does not increment the term, so it cannot block other
        # members.
        if isinstance(m, VoteResp):
            _delay_campaign(r)
        return
    log.commit_to(m.commit)
    if r.role is not Role.FOLLOWER and membership.has_unapplied_change(r):
        # The membership has changed, so this campaign was based on the wrong set of voters.
        r.become_follower(r.term, 0)


def handle_pre_vote_resp(r: Raft, m: PreVoteResp) -> None:
    """Handle a response to a `PreVote` request."""
    _learn_commit(r, m)
    if r.suspicion.is_asking and early_election.suspects_leader(r):
        _count_early_pre_vote(r, m)
    if r.role is not Role.PRE_CANDIDATE:
        return
    _record_recovering_voter(r, m)
    # Ignore responses from an earlier pre-vote round.
    if m.rejected or m.term == r.term + 1:
        _count_pre_vote(r, m.sender, is_granted=not m.rejected)


def _count_pre_vote(r: Raft, voter: NodeID, *, is_granted: bool) -> None:
    """Record a pre-vote. Once the outcome is decided, either start the election or revert to follower."""
    r.votes.setdefault(voter, is_granted)
    result = _result(r)
    if result is VoteResult.WON:
        _request_votes(r, is_transfer=False)
    elif result is VoteResult.LOST:
        r.become_follower(r.term, 0)


def handle_vote_resp(r: Raft, m: VoteResp) -> None:
    """Handle a response to a `Vote` request, and become leader if a majority has granted its vote (Raft §5.2)."""
    _learn_commit(r, m)
    if r.role is not Role.CANDIDATE:
        return
    if m.sender == r.node_id:
        _on_own_vote_durable(r)
    _record_recovering_voter(r, m)
    r.votes.setdefault(m.sender, not m.rejected)
    result = _result(r)
    if result is VoteResult.WON:
        _become_leader(r)
    elif result is VoteResult.LOST:
        r.become_follower(r.term, 0)


def _record_recovering_voter(r: Raft, m: PreVoteResp | VoteResp) -> None:
    """Remember the voter if it rejected the request because it is still recovering."""
    if m.is_recovering:
        r.recovery_responses.recovering_voter = m.sender


def _result(r: Raft) -> VoteResult:
    """Return the election result based on the votes received so far."""
    if r.recovery_responses.recovering_voter and recovery.may_lead_alone(r):
        # The other voter's response may arrive before this member's own vote has been persisted.
        return VoteResult.WON if r.votes.get(r.node_id) else VoteResult.PENDING
    result = quorum.vote_result(r.conf.voters, r.votes)
    if result is VoteResult.WON:
        # If a pending removal would leave two voters, require votes from both. Otherwise, a voter that did not vote
        # might already know that the removal is committed, and could later win the same term on its own.
        pair = membership.remaining_voter_pair(r)
        if any(
            not r.votes.get(each) and each != r.recovery_responses.recovering_voter for each in pair
        ):
            return VoteResult.PENDING
    return result


def _become_leader(r: Raft) -> None:
    """Become leader and append an empty entry in order to commit all earlier entries (Raft §5.4.2, §8)."""
    r.become_leader()
    r.open_changes = [entry.index for entry in membership.uncommitted_changes(r)]
    # Delay automatic leadership transfers for one election timeout, so that every peer can first report whether it is
    # fit to lead.
    r.fitness.next_transfer_at = r.fitness.now + r.options.election_ticks
    r.fitness.probe_index = 0
    data = r.options.first_entry() if _is_first_election(r) else b""
    proposal.append_entries(r, ((EntryType.NORMAL, data),))
    r.term_start = TermStart(r.term, r.log.last_index, r.options.history_id)
    r.old_logs.record_index = r.log.last_index
    # Block membership changes until the new empty entry is committed, because any earlier entry could be an unapplied
    # membership change (thesis §4.1 and its correction).
    r.pending_conf_index = r.log.last_index


# --- check-quorum and leadership transfer -------------------------------------------------------


def tick_leader_period(r: Raft) -> None:
    """Once per election timeout, resend snapshot offers and check that the leader still has a quorum."""
    replication.resend_snapshot_offers(r)
    refill.offer(r)
    log_hold.release_unneeded_holds(r)
    old_logs.record_acknowledged(r)
    if r.options.check_quorum and not _is_quorum_active(r):
        # Step down, because a "no leader" error is more useful to clients than a leader that cannot commit (thesis
        # §6.2).
        r.trace_event("hears no quorum")
        r.become_follower(r.term, 0)


def abandon_overdue_transfer(r: Raft) -> None:
    """Accept proposals again if the leadership transfer has taken too long (see `transfer`)."""
    if r.transferee and transfer.is_overdue(r, is_unfit=_should_resign(r)):
        r.trace_event(f"gave up the transfer to {r.transferee:x}")
        r.transferee = 0


def _is_quorum_active(r: Raft) -> bool:
    """Return whether a quorum of voters has responded since the last call.

    If a recovering voter has responded, a majority of the other voters is sufficient, because that majority can admit
    the recovering voter to the quorum.
    """
    counting = {r.node_id}
    recovering = 0
    for peer, progress in r.progress.items():
        if progress.recent_active and not progress.recovering_log_id:
            counting.add(peer)
        elif progress.recent_active and not progress.is_learner:
            recovering = peer
        progress.recent_active = False
    # Admitting a recovering voter requires only a majority of the other voters (`recovery.admission`).
    return quorum.has_majority([each for each in r.conf.voters if each != recovering], counting)


def request_transfer(r: Raft, target: NodeID, cause: Cause = Cause.REQUEST) -> None:
    """Transfer leadership to ``target``, or forward the request if this member is not the leader."""
    if r.is_leader:
        _start_transfer(r, target, cause, is_chosen=target != 0)
    elif r.leader:
        r.messages.append(ForwardTransfer(r.node_id, r.leader, r.term, target))


def handle_forward_transfer(r: Raft, m: ForwardTransfer) -> None:
    """Handle a leadership transfer request forwarded by another member."""
    if r.is_leader:
        _start_transfer(r, m.transferee, Cause.REQUEST, is_chosen=m.transferee != 0)


def _start_transfer(r: Raft, target: NodeID, cause: Cause, *, is_chosen: bool = False) -> None:
    """Stop accepting proposals, bring ``target`` up to date, and tell it to campaign (thesis §3.10)."""
    target = target or _best_successor(r, 2 * r.options.heartbeat_ticks)
    progress = r.progress.get(target)
    if progress is None or progress.is_learner or target == r.transferee:
        return
    r.trace_event(f"hands over to {target:x}")
    r.transferee = target
    r.preference.is_transferee_chosen = is_chosen
    r.transfer = Transfer(cause, r.fitness.now)
    r.election_elapsed = 0
    if r.transfer.is_planned:
        # The response precedes the target's campaign, and so tells its silence from that of a dead member.
        heartbeat.send_heartbeat(r, target)
    replication.send_timeout_now_if_ready(r)


def _best_successor(r: Raft, silent_ticks: Ticks = 0) -> NodeID:
    """Return the best active voter, ranked by fitness, priority and match index, or 0 if there is none.

    Each quorum check resets `recent_active`. A caller that cannot try again therefore also accepts a voter that has
    responded within ``silent_ticks``.
    """
    since = max(0, r.fitness.now - silent_ticks)
    candidates = [
        (progress.is_fit, priority.of_peer(r, progress), progress.match_index, -peer)
        for peer, progress in r.progress.items()
        if not progress.is_learner
        and (progress.recent_active or progress.heard_at > since or priority.of_peer(r, progress))
    ]
    return -max(candidates)[3] if candidates else 0


def transfer_if_due(r: Raft) -> None:
    """Transfer leadership if this member is unfit to lead or an eligible voter has a higher priority.

    See `fitness` and `priority`.

    Proposals are rejected during a transfer. To limit the disruption, a leader does not start a transfer during its
    first election timeout, and waits two election timeouts between attempts.
    """
    target = _due_successor(r)
    if not target:
        if r.log.committed >= r.fitness.probe_index:
            # Discard the probe result, since it would be stale by the next transfer attempt.
            r.fitness.probe_index = 0
        return
    sync_probe.start(r)
    is_committed = r.log.committed >= r.fitness.probe_index
    if not _has_majority_synced(r):
        return
    if not is_committed:
        if sync_probe.is_own_disk_stalled(r):
            # A transfer cannot finish without this member's disk, but the others can hold an election.
            r.trace_event("cannot commit, and leaves the election to the others")
            r.become_follower(r.term, 0)
        return
    if fitness.may_keep_leading(r):
        if not priority.outranks(r, r.progress[target]):
            # The probe has committed, so this member's disk is slow rather than stalled.
            r.fitness.next_transfer_at = r.fitness.now + r.options.election_ticks
            return
        r.trace_event(
            f"has priority {r.options.priority}, and {target:x} has {r.progress[target].priority}"
        )
        priority.record_transfer(r, target)
        cause = Cause.PRIORITY
    else:
        r.trace_event("is not fit to lead")
        cause = Cause.FITNESS
    r.fitness.next_transfer_at = r.fitness.now + 2 * r.options.election_ticks
    # A transfer to a peer that cannot catch up would only block proposals.
    if not (fitness.is_storage_stalled(r) and sync_probe.needs_leader_disk(r, r.progress[target])):
        _start_transfer(r, target, cause)


def _should_resign(r: Raft) -> bool:
    return not fitness.may_keep_leading(r) or sync_probe.blocks_commits(r)


def _due_successor(r: Raft) -> NodeID:
    """Return the voter to which leadership should be transferred now, or 0 if there is none."""
    if r.transferee or r.fitness.now < r.fitness.next_transfer_at:
        return 0
    target = _best_successor(r)
    if not target or not r.progress[target].is_fit:
        return 0
    is_due = _should_resign(r) or priority.outranks(r, r.progress[target])
    return target if is_due else 0


def _has_majority_synced(r: Raft) -> bool:
    """Return whether a majority of voters have working disks, as required for an election (see `sync_probe`)."""
    own = r.fitness
    if r.log.committed < own.probe_index and (
        not _should_resign(r) or not sync_probe.can_others_elect(r)
    ):
        return False
    own.probe_index = 0
    if own.now - own.probed_at > r.options.unstable_ticks_max:
        # The probe was slow, so the other members' disks may also have stalled and then recovered. Postpone the
        # transfer in case this leader's disk recovers too.
        own.next_transfer_at = own.now + 2 * r.options.election_ticks
        return False
    return True


def handle_timeout_now(r: Raft, m: TimeoutNow) -> None:
    """Start an election immediately at the leader's request (thesis §3.10)."""
    if r.role is Role.FOLLOWER and m.sender != r.node_id and may_campaign(r):
        _request_votes(r, is_transfer=True)
        if m.is_chosen:
            priority.record_chosen(r)
