"""Implements a member's Raft state, role transitions, logical clock and message dispatch.

The protocol rules are plain functions that operate on `Raft`, grouped into one module per message family. These
functions never send or persist anything. Instead, they append to the outboxes in `Raft`, and `RawNode.ready` drains the
outboxes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from zetcd.core.raft import (
    election,
    fitness,
    follower,
    heartbeat,
    history,
    old_logs,
    persistence,
    proposal,
    read_only,
    recovery,
    refill,
    replication,
)
from zetcd.core.raft.applying import ApplyTracker
from zetcd.core.raft.early_election import Suspicion, has_tested_disk
from zetcd.core.raft.fitness import Fitness
from zetcd.core.raft.history import HistoryTracker
from zetcd.core.raft.inflights import Inflights
from zetcd.core.raft.log import RaftLog
from zetcd.core.raft.old_logs import OldLogs
from zetcd.core.raft.persistence import Persistence
from zetcd.core.raft.priority import Preference
from zetcd.core.raft.progress import Progress
from zetcd.core.raft.read_only import ReadOnly
from zetcd.core.raft.recovery import RecoveryResponses
from zetcd.core.raft.transfer import Cause, Transfer, Vetting
from zetcd.messages.node import Role
from zetcd.messages.raft import (
    Append,
    AppendResp,
    BoundProposal,
    ForwardProposal,
    ForwardReadIndex,
    ForwardTransfer,
    FounderQuery,
    FounderResponse,
    Greeting,
    Heartbeat,
    HeartbeatResp,
    InstallSnapshot,
    PeerMessage,
    PreVote,
    PreVoteResp,
    ReadIndexResp,
    SnapshotFailed,
    StorageAppendResp,
    TimeoutNow,
    Vote,
    VoteResp,
)
from zetcd.messages.snapshot import CatchUpAdvice

if TYPE_CHECKING:
    from collections.abc import Callable

    from zetcd.common.scalars import Index, NodeID, Term, Ticks
    from zetcd.core.raft.options import RaftOptions, RaftStart, RandomSource, Trace
    from zetcd.core.raft.ready import ReadState, RefusalReason, RefusedRead
    from zetcd.messages.raft import ConfState, SnapshotMetadata, StampedMessage, TermStart
    from zetcd.messages.storage import LogRead

    Handler = Callable[["Raft", PeerMessage], None]


#: This alias is an optimization. Compiled code can use a constant directly, but has to look up an enum member on every
#: access.
_LEADER: Final = Role.LEADER


class Raft:
    """The complete Raft state of a single member.

    Invariants:
        * ``term`` never decreases; ``vote`` changes from 0 to a candidate once in a term (Raft
          §5.2).
        * ``leader`` is set at most once per term, although it may be cleared.
        * On the leader, ``progress`` has an entry for every *other* member. In any other role it is empty.
        * Everything queued in ``messages`` depends only on durable state; see `persistence`.
    """

    __slots__ = (
        "applying",
        "catch_up_advice",
        "conf",
        "conf_index",
        "dropped",
        "election_elapsed",
        "election_timeout",
        "extra_election_ticks",
        "fitness",
        "heartbeat_elapsed",
        "histories",
        "leader",
        "log",
        "log_identity",
        "log_reads",
        "messages",
        "node_id",
        "old_logs",
        "open_changes",
        "options",
        "pending_conf_index",
        "persistence",
        "preference",
        "progress",
        "read_only",
        "read_states",
        "recovery_responses",
        "refused_reads",
        "rng",
        "role",
        "snapshot",
        "suspicion",
        "term",
        "term_start",
        "trace",
        "transfer",
        "transferee",
        "vetting",
        "vote",
        "votes",
        "wants_commit_updates",
    )  # fmt: skip

    def __init__(
        self, options: RaftOptions, start: RaftStart, rng: RandomSource, trace: Trace | None
    ) -> None:
        """Create the member's state. Every member starts as a follower."""
        self.node_id: NodeID = options.node_id
        self.options = options
        self.rng = rng
        self.trace = trace
        # --- Raft state (Figure 2) ---------
        #: The latest term seen. A response that depends on the term is sent only after the term is persisted.
        self.term: Term = start.hard_state.term
        #: The candidate that this member voted for in the current term, or 0. Persisted together with ``term``.
        self.vote: NodeID = start.hard_state.vote
        self.role = Role.FOLLOWER
        #: The leader of the current term, or 0 if it is unknown.
        self.leader: NodeID = 0
        self.log = RaftLog(start, tail_bytes_max=options.log_tail_bytes_max)
        self.histories = HistoryTracker(options, start)
        self.persistence = Persistence(start.hard_state, start.log_identity, self.histories.state)
        #: The log id, and whether the log counts toward a quorum. This is persisted in the same way as ``vote``.
        self.log_identity = start.log_identity
        self.recovery_responses = RecoveryResponses()
        self.old_logs = OldLogs(start)

        # --- membership ---
        #: The cluster membership as of ``conf_index``.
        self.conf: ConfState = start.conf_state
        #: ``conf`` reflects all configuration changes up to this index.
        self.conf_index: Index = start.applied_index
        #: The leader rejects configuration changes until the entry at this index has been sent to the apply actor.
        self.pending_conf_index: Index = 0
        #: On the leader, the sorted indexes of configuration changes that are in the log but not yet in ``conf``.
        self.open_changes: list[Index] = []

        # --- clock ---
        #: Ticks since the last leader contact or granted vote (on the leader, since the last quorum check or transfer).
        self.election_elapsed: Ticks = options.initial_election_elapsed
        self.heartbeat_elapsed: Ticks = 0
        #: The election timeout, randomized on every role or term change to avoid repeated split votes (§5.2).
        self.election_timeout: Ticks = self._draw_election_timeout()
        #: Ticks added to ``election_timeout`` so that a more up-to-date member can campaign first; see `election`.
        self.extra_election_ticks: Ticks = 0
        #: The votes that this candidate has received. Its own vote is included once it is durable.
        self.votes: dict[NodeID, bool] = {}
        self.suspicion = Suspicion()

        # --- leader ---
        self.progress: dict[NodeID, Progress] = {}
        #: The first entry of the leader's term, or None if this member is not the leader.
        self.term_start: TermStart | None = None
        #: The target of the leadership transfer in progress, or 0 if there is none.
        self.transferee: NodeID = 0
        self.transfer = Transfer(Cause.FITNESS, 0)
        self.vetting: Vetting | None = None
        self.preference = Preference()
        #: The latest snapshot that is available to send to peers, or None if there is none yet.
        self.snapshot: SnapshotMetadata | None = start.snapshot if start.snapshot.index else None
        self.catch_up_advice = CatchUpAdvice()

        self.applying = ApplyTracker()
        self._load_snapshot_if_needed(start)
        refill.skip_suspect_entries(self, start.suspect_index)
        self.read_only = ReadOnly(options.read_round_seed)
        self.fitness = Fitness()
        #: Whether local clients need to be notified of every commit. Each heartbeat response carries this flag.
        self.wants_commit_updates = False

        # --- outboxes, emptied by RawNode.ready ---
        #: Messages to send to peers immediately.
        self.messages: list[PeerMessage] = []
        self.log_reads: list[LogRead] = []
        self.read_states: list[ReadState] = []
        self.refused_reads: list[RefusedRead] = []
        self.dropped: dict[RefusalReason, int] = {}
        old_logs.start(self)

    def _load_snapshot_if_needed(self, start: RaftStart) -> None:
        """Load the snapshot if the entries that the store is missing are no longer in the log."""
        if start.applied_index < self.log.snapshot_index:
            snapshot = start.snapshot
            refill.load_or_request(self, snapshot, start.missing_index)
            self.conf = snapshot.conf_state
            self.conf_index = snapshot.index

    # --- views ----------------------------------------------------------------------------------

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader of the current term."""
        return self.role is _LEADER

    @property
    def is_learner(self) -> bool:
        """Whether this member replicates the log but does not vote."""
        return self.node_id in self.conf.learners

    @property
    def is_voter(self) -> bool:
        """Whether this member counts toward the quorum."""
        return self.node_id in self.conf.voters

    @property
    def is_sole_voter(self) -> bool:
        """Whether this member is the only voter, and therefore forms a quorum by itself."""
        return self.conf.voters == (self.node_id,)

    # --- role transitions -----------------------------------------------------------------------

    def _reset(self, term: Term) -> None:
        """Clear the role-specific state. If ``term`` is a new term, also clear the per-term state."""
        if term != self.term:
            assert term > self.term, "the term must never decrease"
            self.term = term
            self.vote = 0
            self.extra_election_ticks = 0
            self.recovery_responses.admitted_index = 0
        self.set_leader(0)
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.election_timeout = self._draw_election_timeout()
        self.votes = {}
        self.recovery_responses.recovering_voter = 0
        self.progress = {}
        self.term_start = None
        self.transferee = 0
        self.vetting = None
        self.pending_conf_index = 0
        self.open_changes = []
        self.histories.peer_log_ids = {}

    def set_leader(self, leader: NodeID) -> None:
        """Set the current leader, and reject all pending reads if the leader has changed."""
        if leader != self.leader:
            read_only.refuse_all(self)
            self.leader = leader
            self.log.agreed = 0
            if leader:
                self.fitness.skipped_campaigns = 0
                self.fitness.announced_index = 0
                self.extra_election_ticks = 0
                self.trace_event(f"leader is {leader:x}")

    def become_follower(self, term: Term, leader: NodeID) -> None:
        """Become a follower of ``leader`` in ``term``. Pass 0 for ``leader`` if it is not known yet."""
        if self.role is Role.FOLLOWER and term == self.term:
            self.set_leader(leader)
            return
        self._reset(term)
        self.role = Role.FOLLOWER
        self.trace_event("became follower")
        self.set_leader(leader)

    def become_pre_candidate(self) -> None:
        """Become a pre-candidate, without changing the term or the vote (thesis §9.6)."""
        assert self.role is not Role.LEADER
        self.role = Role.PRE_CANDIDATE
        self.votes = {}
        self.recovery_responses.recovering_voter = 0
        self.set_leader(0)
        self.trace_event("became pre-candidate")

    def become_candidate(self, term_min: Term) -> None:
        """Become a candidate in a new term of at least ``term_min``, and vote for this member (Raft §5.2)."""
        assert self.role is not Role.LEADER
        self._reset(max(self.term + 1, term_min))
        self.role = Role.CANDIDATE
        self.vote = self.node_id
        self.trace_event("became candidate")

    def become_leader(self) -> None:
        """Become the leader of ``term``, and reset the replication progress of all peers."""
        assert self.role in (Role.CANDIDATE, Role.PRE_CANDIDATE)
        self._reset(self.term)
        self.role = Role.LEADER
        self.trace_event("became leader")
        self.set_leader(self.node_id)
        for peer in sorted((*self.conf.voters, *self.conf.learners)):
            if peer != self.node_id:
                self.progress[peer] = self.new_progress(is_learner=peer in self.conf.learners)

    def new_progress(self, *, is_learner: bool) -> Progress:
        """Return the initial replication progress for a peer whose log state is unknown."""
        options = self.options
        window = Inflights(
            messages_max=options.inflight_messages_max, bytes_max=options.inflight_bytes_max
        )
        return Progress(next_index=self.log.last_index + 1, is_learner=is_learner, inflights=window)

    def _draw_election_timeout(self) -> Ticks:
        """Return a random timeout in ``[election_ticks, 2 * election_ticks)`` (Raft §5.2)."""
        ticks = self.options.election_ticks
        return self.rng.randint(ticks, 2 * ticks - 1)

    # --- outboxes -------------------------------------------------------------------------------

    def drop(self, reason: RefusalReason) -> None:
        """Count a forwarded proposal that was dropped."""
        self.dropped[reason] = self.dropped.get(reason, 0) + 1

    def trace_event(self, text: str) -> None:
        """Write a trace message for an infrequent event, if tracing is enabled."""
        if self.trace is not None:
            self.trace(f"{self.node_id:x} at term {self.term}: {text}")

    def check(self) -> None:
        """Assert that all invariants hold."""
        self.log.check()
        self.persistence.check(self)
        self.read_only.check(self)
        self.fitness.check()
        assert self.vote == 0 or self.term > 0
        assert self.role is not Role.LEADER or self.leader == self.node_id
        assert self.role is Role.LEADER or self.leader != self.node_id
        assert (
            self.options.election_ticks <= self.election_timeout < 2 * self.options.election_ticks
        )
        assert self.extra_election_ticks == 0 or self.leader == 0, (
            "the extra election delay (deference) must be 0 while a leader is known"
        )
        self.applying.check()
        assert not set(self.conf.voters) & set(self.conf.learners), (
            "a member cannot be both a voter and a learner"
        )
        if self.role is Role.LEADER:
            members = sorted({*self.conf.voters, *self.conf.learners} - {self.node_id})
            assert sorted(self.progress) == members
            assert self.is_voter, "the leader must be a voter"
            assert not self.log_identity.is_recovering, "a recovering member must not be the leader"
        else:
            assert not self.progress
            assert self.transferee == 0
        for progress in self.progress.values():
            progress.check()
            assert progress.match_index <= self.log.last_index
            assert progress.next_index <= self.log.last_index + 1


# --- clock --------------------------------------------------------------------------------------


def tick(r: Raft) -> None:
    """Advance the logical clock by one tick."""
    read_only.tick(r)
    fitness.tick(r)
    history.tick(r)
    if r.histories.state.divergence is not None:
        return
    old_logs.tick(r)
    persistence.tick(r)
    r.election_elapsed += 1
    if r.log_identity.is_recovering:
        recovery.query_founders(r)
    if r.role is Role.LEADER:
        replication.tick(r)
        r.heartbeat_elapsed += 1
        if r.election_elapsed >= r.options.election_ticks:
            r.election_elapsed = 0
            election.tick_leader_period(r)
        election.abandon_overdue_transfer(r)
        if r.is_leader and r.heartbeat_elapsed >= r.options.heartbeat_ticks:
            r.heartbeat_elapsed = 0
            heartbeat.broadcast_heartbeat(r)
            election.transfer_if_due(r)
    elif r.election_elapsed >= r.election_timeout + r.extra_election_ticks or r.is_sole_voter:
        if election.awaits_own_vote(r):
            # Keep the timer running, because the timeout is extended by the time it takes to persist this member's
            # vote; see `election`.
            return
        # Reset the timer even if this member cannot campaign, so that it waits a full timeout before trying again.
        r.election_elapsed = 0
        r.extra_election_ticks = 0
        is_durable = r.persistence.is_state_durable(r) or has_tested_disk(r)
        if not fitness.should_skip_campaign(r) and is_durable:
            election.campaign_by_timeout(r)
        if r.role is Role.FOLLOWER:
            # Clear the unresponsive leader even though no campaign was started, so that this member can vote for other
            # candidates.
            r.set_leader(0)
    else:
        election.campaign_early_if_due(r)


# --- dispatch -----------------------------------------------------------------------------------


def _handler_entry[M: PeerMessage](
    kind: type[M], handler: Callable[[Raft, M], None]
) -> tuple[type, Handler]:
    """Build an entry for `HANDLERS`. This is the only place where a handler's message type is cast."""
    return kind, cast("Handler", handler)


def _handle_greeting(r: Raft, m: Greeting) -> None:
    held = history.handle_greeting(r, m)
    if held is not None:
        step(r, held)


#: Maps every `PeerMessage` type to its handler. Handlers run after the message's term has been checked.
HANDLERS: Final[dict[type, Handler]] = dict(
    (
        _handler_entry(PreVote, election.handle_pre_vote),
        _handler_entry(PreVoteResp, election.handle_pre_vote_resp),
        _handler_entry(Vote, election.handle_vote),
        _handler_entry(VoteResp, election.handle_vote_resp),
        _handler_entry(TimeoutNow, election.handle_timeout_now),
        _handler_entry(ForwardTransfer, election.handle_forward_transfer),
        _handler_entry(Append, follower.handle_append),
        _handler_entry(Heartbeat, follower.handle_heartbeat),
        _handler_entry(InstallSnapshot, follower.handle_install_snapshot),
        _handler_entry(AppendResp, replication.handle_append_resp),
        _handler_entry(HeartbeatResp, replication.handle_heartbeat_resp),
        _handler_entry(SnapshotFailed, replication.handle_snapshot_failed),
        _handler_entry(ForwardProposal, proposal.handle_forward_proposal),
        _handler_entry(BoundProposal, proposal.handle_forward_proposal),
        _handler_entry(ForwardReadIndex, read_only.handle_forward_read_index),
        _handler_entry(ReadIndexResp, read_only.handle_read_index_resp),
        _handler_entry(FounderQuery, recovery.handle_founder_query),
        _handler_entry(FounderResponse, recovery.handle_founder_response),
        _handler_entry(Greeting, _handle_greeting),
        _handler_entry(StorageAppendResp, persistence.handle_storage_append_resp),
    )
)

#: Message types that only a leader sends.
_FROM_LEADER: Final = frozenset({Append, Heartbeat, InstallSnapshot})


def step(r: Raft, message: PeerMessage) -> None:
    """Check a message's history id and term (Raft §5.1), and then dispatch it to its handler."""
    if message.to != r.node_id:
        return
    kind = type(message)
    if r.histories.state.divergence is not None and kind is not StorageAppendResp:
        return
    if kind not in history.UNSTAMPED:
        if not history.admits(r, cast("StampedMessage", message)):
            return
        if r.log_identity.is_recovering and r.log_identity.restored_revision:
            # A member restored from a backup ignores Raft messages until all founders have confirmed that they have the
            # same data.
            return
        if message.term > r.term:
            if not _admit_newer_term(r, message):
                return
        elif message.term < r.term and not _admit_older_term(r, message):
            return
    HANDLERS[kind](r, message)


def _admit_newer_term(r: Raft, message: PeerMessage) -> bool:
    """Step down if necessary on receiving a message from a newer term, and return whether to handle it."""
    if isinstance(message, (Vote, PreVote)) and election.is_protected_by_lease(r, message):
        return False
    if isinstance(message, PreVote):
        # A pre-vote only proposes a future term (thesis §9.6). Advancing to that term would disrupt the leader.
        return True
    if isinstance(message, PreVoteResp) and not message.rejected:
        # A response that grants a pre-vote echoes the future term from the request.
        return True
    r.become_follower(message.term, message.sender if type(message) in _FROM_LEADER else 0)
    return True


def _admit_older_term(r: Raft, message: PeerMessage) -> bool:
    """Return whether to handle a message from an older term.

    Some messages that are not handled still get a response, so that the sender learns the current term.
    """
    kind = type(message)
    if kind is ForwardProposal:
        # Unlike a `BoundProposal`, this proposal is valid even if its sender's term is outdated.
        return True
    options = r.options
    if kind in (Append, Heartbeat) and (options.check_quorum or options.pre_vote):
        # The sender is the leader of an older term. With check-quorum enabled, the other members ignore this member's
        # vote requests as long as they hear from that leader. If this member did not respond, it could never rejoin.
        # Responding with the newer term forces the leader to step down, and the next election moves all members to the
        # same term.
        response = AppendResp(r.node_id, message.sender, r.term, 0)
        persistence.send_response(r, response)
    elif isinstance(message, PreVote):
        # Respond with the newer term. Otherwise the candidate could never win, and would keep retrying forever.
        persistence.send_response(r, election.refuse_pre_vote(r, message))
    elif isinstance(message, Vote):
        # Respond with the newer term (Raft §5.1, RequestVote 1) to prevent an election livelock. Suppose that member A
        # has the longer log but an older term, while member B cannot win and never requests A's vote, but keeps
        # incrementing the term. Without this response, A would always campaign with a stale term.
        persistence.send_response(r, election.refuse_vote(r, message))
    return False
