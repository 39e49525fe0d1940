"""The public interface of the Raft core, which takes input through methods and returns output in `Ready`.

No method blocks, and nothing takes effect outside the core until `ready` is called. Use the core from one thread. Pass
in any number of inputs, then call `ready` once and perform the actions that it returns.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import (
    applying,
    catch_up,
    divergence,
    election,
    fitness,
    follower,
    history,
    idle,
    log_hold,
    membership,
    persistence,
    proposal,
    read_only,
    recovery,
    refill,
    replication,
    vetting,
)
from zetcd.core.raft.raft import Raft, step, tick
from zetcd.core.raft.ready import Ready, RefusalReason, SoftState
from zetcd.core.raft.status import CoreStatus, PeerStatus, UnackedAppend
from zetcd.core.raft.transfer import Cause

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index, NodeID, Term
    from zetcd.core.raft.options import RaftOptions, RaftStart, RandomSource, Trace
    from zetcd.core.raft.progress import Progress
    from zetcd.messages.digest import DigestResult
    from zetcd.messages.node import Role
    from zetcd.messages.raft import (
        EntryType,
        ForwardProposal,
        Greeting,
        HistoryState,
        InstallSnapshot,
        PeerMessage,
        SnapshotMetadata,
    )
    from zetcd.messages.snapshot import CatchUpAdvice
    from zetcd.messages.storage import ApplyState, LogReadResp


class RawNode:
    """The Raft core of a single member.

    Invariants:
        * `step` safely accepts any `PeerMessage`, in any order and any number of times.
        * Each entry is sent exactly once to the wal actor and exactly once to the apply actor, in log order.
        * `ready` never returns the same output twice.
    """

    __slots__ = ("_raft", "_soft_state")

    def __init__(
        self,
        options: RaftOptions,
        start: RaftStart,
        rng: RandomSource,
        trace: Trace | None = None,
    ) -> None:
        """Build the core from the recovered state. ``rng`` randomizes the election timeouts."""
        self._raft = Raft(options, start, rng, trace)
        #: The most recently reported soft state. It starts as None so that the first `Ready` includes the soft state.
        self._soft_state: SoftState | None = None

    # --- inputs ---------------------------------------------------------------------------------

    def step(self, message: PeerMessage) -> None:
        """Process a message from a peer, or a response that the wal actor has addressed to this node."""
        step(self._raft, message)

    def tick(self) -> None:
        """Advance the logical clock by one tick."""
        tick(self._raft)

    def idle_ticks(self) -> int:
        """Return how many ticks the caller can sleep through, provided that no input arrives."""
        return idle.idle_ticks(self._raft)

    def propose(
        self, proposals: Sequence[tuple[EntryType, bytes]], bound_term: Term = 0
    ) -> RefusalReason | None:
        """Append ``proposals`` to the log atomically, or forward them to the leader.

        If ``bound_term`` is not 0, no member appends the proposals in any other term.

        Returns:
            The reason why the proposals were rejected, or None if they were accepted. Accepted proposals may still fail
            to commit.
        """
        return proposal.propose(self._raft, proposals, bound_term)

    def would_lose_quorum(self, change: bytes) -> bool:
        """Return whether this leader would reject an encoded membership change because too few members can vote."""
        return membership.refusal(self._raft, (change,)) is RefusalReason.TOO_FEW_VOTERS

    def step_forwarded(self, message: ForwardProposal) -> RefusalReason | None:
        """Handle forwarded proposals like `step`, but return any rejection reason so that the caller can retry."""
        dropped = self._raft.dropped
        dropped.clear()
        step(self._raft, message)
        return dropped.popitem()[0] if dropped else None

    def read_index(self, context: int) -> None:
        """Request a read index. A read is linearizable once that index has been applied (Raft §8).

        ``context`` must be unique within this core. It is returned in `Ready.read_states` or `Ready.refused_reads`.
        """
        read_only.read_index(self._raft, context)

    def move_leader(self, target: NodeID) -> None:
        """Call `transfer_leader` once ``target`` has shown that it can take over, or set `Ready.refused_transfer`."""
        vetting.begin(self._raft, target)

    def transfer_leader(self, target: NodeID = 0, cause: Cause = Cause.REQUEST) -> None:
        """Transfer leadership to ``target``, or forward the request to the leader.

        If ``target`` is 0, the best voter is chosen based on its fitness to lead, priority and log length.

        The request is ignored if there is no leader, or if ``target`` is not a voter or is already the leader.
        """
        election.request_transfer(self._raft, target, cause)

    def set_wants_commit_updates(self, *, wants_commit_updates: bool) -> None:
        """Set whether this node has clients that are waiting to be notified of every commit.

        If there are such clients, the leader sends commit index updates to this node immediately.
        """
        self._raft.wants_commit_updates = wants_commit_updates

    def set_fit(self, *, is_fit: bool) -> None:
        """Set whether this node's other actors are healthy. If not, the node is unfit to lead (see `fitness`)."""
        self._raft.fitness.are_actors_responsive = is_fit

    def campaign(self) -> None:
        """Start an election without waiting for the timeout, if this member is allowed to campaign."""
        election.campaign_by_timeout(self._raft)

    def applied(self, index: Index) -> None:
        """Record that all entries up to ``index`` have been applied."""
        applying.record_applied(self._raft, index)

    def resume_apply(self, state: ApplyState) -> None:
        """Record that the apply actor has restarted from ``state``, and resend the entries after that point."""
        applying.resume(self._raft, state)

    def log_read(self, response: LogReadResp) -> None:
        """Process the wal actor's response to a request from `Ready.log_reads`."""
        if response.target == 0:
            applying.handle_log_read(self._raft, response)
        else:
            replication.handle_log_read(self._raft, response)

    def report_unreachable(self, peer: NodeID) -> None:
        """Record that messages to ``peer`` were probably lost, so that it is probed before streaming resumes."""
        replication.report_unreachable(self._raft, peer)

    def report_leader_link(self, *, is_closed: bool) -> None:
        """Record whether the connection to the current leader has closed (see `early_election`)."""
        r = self._raft
        r.suspicion.closed_leader = r.leader if is_closed and not r.is_leader else 0

    def record_other_cluster(self, greeting: Greeting) -> None:
        """Record the greeting of a node that has a different cluster id, but takes this member for one of its own."""
        history.record_foreign(self._raft, greeting)

    def admits(self, offer: InstallSnapshot) -> bool:
        """Return whether an offered snapshot belongs to the same cluster history as this member's log.

        Return False if the snapshot's history is not known yet. The leader will offer the snapshot again.
        """
        r = self._raft
        is_admitted = self.history.divergence is None and history.admits(r, offer)
        # Discard the offer if it was deferred. Otherwise it would be handled later without the snapshot having been
        # fetched.
        r.histories.pending_messages.pop(offer.sender, None)
        if is_admitted:
            divergence.check_offer(r, offer)
        return is_admitted and self.history.divergence is None

    def needs_snapshot(self, snapshot: SnapshotMetadata, sender: NodeID = 0) -> bool:
        """Return whether ``snapshot`` must be fetched before its `InstallSnapshot` is passed to `step`."""
        r = self._raft
        return follower.needs_snapshot(r, snapshot) or refill.is_wanted(r, snapshot, sender)

    def record_comparison(self, result: DigestResult) -> None:
        """Record whose stores a majority has confirmed (see `refill`)."""
        self._raft.applying.comparison = result

    @property
    def wants_snapshot(self) -> bool:
        """Whether a snapshot is needed to rebuild the store, even though the log is intact (see `refill`)."""
        return self._raft.applying.wanted_snapshot != 0

    @property
    def has_no_snapshot_source(self) -> bool:
        """Whether the store needs a snapshot but there is no other voter to send one."""
        return refill.has_no_snapshot_source(self._raft)

    def checkpoint_due(self) -> Index:
        """Return the minimum checkpoint index that peers need from this leader, or 0 if no peer is waiting."""
        return refill.checkpoint_due(self._raft)

    def advise_catch_up(self, advice: CatchUpAdvice) -> None:
        """Record how a peer that is far behind would catch up soonest (see `catch_up`)."""
        self._raft.catch_up_advice = advice

    @property
    def has_waiting_peer(self) -> bool:
        """Whether a peer is waiting for the fresh checkpoint that was advised."""
        r = self._raft
        return any(catch_up.is_waiting(r, each) for each in r.progress.values())

    def report_snapshot(self, peer: NodeID, *, is_ok: bool) -> None:
        """Record the result of sending a snapshot to ``peer``."""
        replication.report_snapshot(self._raft, peer, is_ok=is_ok)

    def snapshot_failed(self, offer: InstallSnapshot) -> None:
        """Notify the leader that the offered snapshot could not be fetched."""
        follower.refuse_snapshot(self._raft, offer)

    def snapshot_available(self, snapshot: SnapshotMetadata) -> None:
        """Record that ``snapshot`` is durable and can be sent in place of compacted entries."""
        replication.record_snapshot(self._raft, snapshot)

    def compact(self, index: Index) -> Index:
        """Compact the log up to ``index``, discarding only applied entries that are covered by a snapshot.

        Returns:
            The index up to which the log is now compacted.
        """
        return replication.compact_log(self._raft, index)

    def release_index(self) -> Index:
        """Return the index up to which the log can be removed from disk and then compacted (see `log_hold`)."""
        return log_hold.release_index(self._raft)

    # --- outputs --------------------------------------------------------------------------------

    def has_ready(self) -> bool:
        """Return whether `ready` has any work to return."""
        r = self._raft
        return (
            bool(r.messages)
            or bool(r.read_states)
            or bool(r.refused_reads)
            or bool(r.dropped)
            or bool(r.log_reads)
            or persistence.has_storage_append(r)
            or applying.has_storage_apply(r)
            or read_only.has_round_to_start(r)
            or replication.has_appends_to_send(r)
            or self._changed_soft_state() is not None
        )

    def ready(self) -> Ready:
        """Return everything that has become ready to persist, send, apply or report since the last call.

        Work that exceeds the per-call limit (`RaftOptions.apply_bytes_max`) is deferred, so call this method again if
        `Ready.has_more` is set. The returned `Ready` is empty if there is nothing to do.
        """
        r = self._raft
        # Do this before collecting messages. A membership change can commit more entries by shrinking the quorum, start
        # probing a new peer, or make this leader step down.
        apply, snapshot = applying.take_storage_apply(r)
        recovery.query_founders_early(r)
        if not r.histories.id and r.is_leader:
            history.maybe_assign_id(r)
        if 0 < r.fitness.probe_index <= r.log.committed and r.is_leader:
            election.transfer_if_due(r)
        refused_transfer = None if r.vetting is None else vetting.advance(r, r.vetting)
        read_only.start_round(r)
        replication.send_appends(r)
        # This step must come last, because it collects the entries, hard state and responses produced by the earlier
        # steps.
        append = persistence.take_storage_append(r)
        soft_state = self._changed_soft_state()
        if soft_state is not None:
            self._soft_state = soft_state
        return Ready(
            soft_state=soft_state,
            messages=_drain_messages(r) if r.messages else (),
            append=append,
            snapshot=snapshot,
            apply=apply,
            log_reads=_drain(r.log_reads) if r.log_reads else (),
            read_states=_drain(r.read_states) if r.read_states else (),
            refused_reads=_drain(r.refused_reads) if r.refused_reads else (),
            dropped=_drain_counts(r.dropped) if r.dropped else (),
            refused_transfer=refused_transfer,
            has_more=apply is not None and applying.has_storage_apply(r),
        )

    def _changed_soft_state(self) -> SoftState | None:
        """Return the soft state if it has changed since it was last reported, or None otherwise."""
        r = self._raft
        old = self._soft_state
        is_learner = r.is_learner
        if (
            old is not None
            and old.term == r.term
            and old.leader == r.leader
            and old.role is r.role
            and old.is_learner == is_learner
        ):
            return None
        return SoftState(r.term, r.leader, r.role, is_learner)

    # --- views ----------------------------------------------------------------------------------

    @property
    def node_id(self) -> NodeID:
        return self._raft.node_id

    @property
    def term(self) -> Term:
        return self._raft.term

    @property
    def leader(self) -> NodeID:
        """The leader of the current term, or 0 if it is unknown."""
        return self._raft.leader

    @property
    def role(self) -> Role:
        return self._raft.role

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader of the current term."""
        return self._raft.is_leader

    @property
    def is_transferring(self) -> bool:
        """Whether this leader is waiting for a leadership transfer."""
        return self._raft.transferee != 0

    @property
    def is_fit(self) -> bool:
        """Whether this member is healthy enough to act as the leader (see `fitness`)."""
        return fitness.is_fit(self._raft)

    def unfit_reason(self) -> str:
        """Return the reason why the Raft core considers this member unfit to lead, or "" if there is none."""
        return fitness.reason(self._raft)

    def take_preferred(self) -> NodeID:
        """Return and clear the target of the latest priority-based leadership transfer (0 if there is none)."""
        preference = self._raft.preference
        target, preference.yielded_to = preference.yielded_to, 0
        return target

    @property
    def committed(self) -> Index:
        """The highest index known to be committed."""
        return self._raft.log.committed

    @property
    def last_index(self) -> Index:
        """The index of the last log entry, whether or not it has been persisted."""
        return self._raft.log.last_index

    @property
    def history(self) -> HistoryState:
        """The local cluster history state, including any older history that is known to list this member."""
        return self._raft.histories.state

    @property
    def must_stop(self) -> bool:
        """Whether this member must stop because it bootstrapped an empty cluster while an older one exists.

        The property becomes true only after the discovery of the older cluster has been persisted.
        """
        r = self._raft
        return history.must_stop(r) and r.persistence.is_state_durable(r)

    def foreign_greetings(self) -> tuple[Greeting, ...]:
        """Return the greetings from recently seen members that belong to a different cluster history."""
        return tuple([each.greeting for each in self._raft.histories.foreign.values()])

    def is_foreign(self, sender: NodeID) -> bool:
        """Return whether the latest message from ``sender`` belonged to a different cluster history."""
        return sender in self._raft.histories.foreign

    def greeting_of(self, sender: NodeID) -> Greeting | None:
        """Return the latest greeting from ``sender`` if its history is different or has no id, or None otherwise."""
        known = self._raft.histories
        foreign = known.foreign.get(sender)
        return known.accepted.get(sender) if foreign is None else foreign.greeting

    def greeting_for(self, peer: NodeID) -> Greeting:
        """Return the greeting that describes this member's history to ``peer``."""
        return history.greeting_for(self._raft, peer)

    def may_remove(self, greeting: Greeting) -> bool:
        """Return whether to trust the sender of ``greeting`` when it reports that this member has been removed."""
        return history.may_remove(self._raft, greeting)

    @property
    def is_conf_settled(self) -> bool:
        """Whether every proposed configuration change that this member knows of has been applied.

        On the leader, a true value means that no configuration change is in progress, including any proposed by a
        previous leader.
        """
        r = self._raft
        return max(r.conf_index, r.pending_conf_index) <= r.log.applied

    def recovery_status(self) -> recovery.RecoveryStatus | None:
        """Return the recovery status of this member's new log, or None if it already counts toward the quorum."""
        return recovery.recovery_status(self._raft)

    @property
    def admitted_index(self) -> Index:
        """The index at which the current leader admitted this member's new log, or 0."""
        return self._raft.recovery_responses.admitted_index

    def unacked_appends(self) -> list[UnackedAppend]:
        """Return the oldest unacknowledged message sent to each follower. The list is empty on a non-leader."""
        return replication.unacked_appends(self._raft)

    def status(self) -> CoreStatus:
        """Return the current status of the Raft core."""
        r = self._raft
        log = r.log
        return CoreStatus(
            node_id=r.node_id,
            term=r.term,
            vote=r.vote,
            leader=r.leader,
            role=r.role,
            first_index=log.first_index,
            last_index=log.last_index,
            durable_index=log.durable,
            committed=log.committed,
            applying=log.applying,
            applied=log.applied,
            voters=r.conf.voters,
            learners=r.conf.learners,
            is_learner=r.is_learner,
            is_member=r.is_voter or r.is_learner,
            transferee=r.transferee,
            pending_conf_index=r.pending_conf_index,
            unstable_bytes=log.unstable_bytes,
            uncommitted_bytes=log.uncommitted_bytes,
            tail_bytes=log.tail.bytes_total,
            unstable_ticks=fitness.unstable_ticks(r),
            is_storage_stalled=fitness.is_storage_stalled(r),
            is_fit=fitness.is_fit(r),
            progress=tuple(_peer_status(peer, p) for peer, p in r.progress.items()),
        )

    def check(self) -> None:
        """Assert that all of the core's invariants hold. The cost is linear in the size of the log tail."""
        self._raft.check()


def _drain[T](outbox: list[T]) -> tuple[T, ...]:
    """Remove and return all items in ``outbox``."""
    taken = tuple(outbox)
    outbox.clear()
    return taken


def _drain_messages(r: Raft) -> tuple[PeerMessage, ...]:
    """Remove and return all outgoing peer messages, stamped with this member's history id or log id."""
    taken = history.stamped(r, r.messages)
    r.messages.clear()
    return taken


def _drain_counts(counts: dict[RefusalReason, int]) -> tuple[tuple[RefusalReason, int], ...]:
    """Remove and return all items in ``counts``."""
    taken = tuple(counts.items())
    counts.clear()
    return taken


def _peer_status(peer: NodeID, progress: Progress) -> PeerStatus:
    """Return the status of one peer."""
    return PeerStatus(
        node_id=peer,
        match_index=0 if progress.recovering_log_id else progress.match_index,
        next_index=progress.next_index,
        state=progress.state,
        recent_active=progress.recent_active,
        is_fit=progress.is_fit,
        is_learner=progress.is_learner,
        is_recovering=progress.recovering_log_id != 0,
        is_paused=progress.is_paused,
        inflight_messages=len(progress.inflights),
    )
