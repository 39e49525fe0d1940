"""Implements ReadIndex, which serves linearizable reads without log writes (Raft §8, thesis §6.4).

A read is linearizable if it observes everything that was committed before the read was issued. The leader records its
commit index, sends a round of heartbeats to confirm that it was still the leader at that point, and responds with the
index. The requesting member waits until it has applied that index, and then reads from its own state machine.

* A single heartbeat round confirms all pending reads. Only one round runs at a time, and reads that arrive during a
  round wait for the next one. Followers also batch the reads that they forward.
* Each round initially contacts only the peers that confirmed the previous round. On the next tick, the remaining peers
  are contacted as well, and the following round goes to all peers. As a result, reads are confirmed by the fastest
  peers, and a peer failure delays reads by one tick.
* A forwarded read counts as an acknowledgment from the follower, because the follower was still in the leader's term
  when the read arrived. If the leader and that follower form a majority, as they do in a three-member cluster, no
  heartbeat round is needed. This shortcut applies only after the follower has received the leader's first heartbeat,
  which would have revealed an outdated log.
* A node never reuses a round id, so a late response cannot confirm the wrong round.
* Reads are delayed until the leader has committed an entry in its own term, because only then does it know the commit
  index (Raft §8).
* All pending reads are rejected when the leader or the term changes.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, NamedTuple

from zetcd.core.raft import divergence, heartbeat, quorum
from zetcd.core.raft.ready import ReadState, RefusalReason, RefusedRead
from zetcd.messages.raft import ForwardReadIndex, ReadIndexResp

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, NodeID, Ticks
    from zetcd.core.raft.raft import Raft


class ReadRequest(NamedTuple):
    """A read request that is pending on the leader."""

    #: The id of the requesting member. For a local read, this is the node's own id.
    origin: NodeID
    context: int


class ForwardedRound(NamedTuple):
    """A batch of reads that a follower has forwarded to the leader."""

    round_id: int
    contexts: tuple[int, ...]
    deadline: Ticks


class ReadOnly:
    """The state of all pending ReadIndex requests.

    Invariants:
        * ``round_id`` is nonzero if and only if a round is in progress, and it increases with each round.
        * The leader never forwards reads, and only the leader has an active round or queued requests.
    """

    __slots__ = (
        "acknowledged",
        "deadline",
        "fastest_voters",
        "forwarded",
        "has_leader_contact",
        "index",
        "last_id",
        "now",
        "requests",
        "round_id",
        "skipped_voters",
        "to_forward",
        "waiting",
        "waiting_since",
    )

    def __init__(self, round_seed: int) -> None:
        """Initialize with no pending reads. Round ids start at ``round_seed + 1``."""
        self.last_id = round_seed
        #: Ticks since startup, used only for read timeouts.
        self.now: Ticks = 0
        # --- leader ---
        #: Reads that are queued for the next round.
        self.waiting: list[ReadRequest] = []
        #: The tick at which the oldest queued read arrived.
        self.waiting_since: Ticks = 0
        #: The id of the current round, or 0 if no round is in progress.
        self.round_id = 0
        #: The commit index at the start of the current round.
        self.index: Index = 0
        #: The reads being confirmed by the current round.
        self.requests: list[ReadRequest] = []
        #: The members that have acknowledged the current round.
        self.acknowledged: set[NodeID] = set()
        #: The tick at which the current round times out.
        self.deadline: Ticks = 0
        #: Voters that have not been sent a heartbeat in the current round.
        self.skipped_voters: list[NodeID] = []
        #: The members that confirmed the previous round. The next round contacts them first. The set is cleared on
        #: every tick.
        self.fastest_voters: set[NodeID] = set()
        # --- follower ---
        #: The contexts of the reads that have not been forwarded to the leader yet.
        self.to_forward: list[int] = []
        #: Batches of reads that have been forwarded to the leader, ordered by round id.
        self.forwarded: deque[ForwardedRound] = deque()
        #: Whether a heartbeat from the current leader has confirmed that this member still has all the entries it
        #: acknowledged.
        self.has_leader_contact = False

    def next_id(self) -> int:
        """Return a new, unique round id."""
        self.last_id += 1
        return self.last_id

    @property
    def count(self) -> int:
        """The number of pending reads, including those forwarded to the leader."""
        requested = sum(len(forwarded.contexts) for forwarded in self.forwarded)
        return len(self.waiting) + len(self.requests) + len(self.to_forward) + requested

    def check(self, r: Raft) -> None:
        """Assert the invariants."""
        ids = [forwarded.round_id for forwarded in self.forwarded]
        assert ids == sorted(set(ids)), "round ids must be strictly increasing"
        assert self.round_id == 0 or self.round_id <= self.last_id
        assert (self.round_id != 0) == bool(self.requests)
        assert self.count <= r.options.reads_waiting_max
        if r.is_leader:
            assert not self.to_forward and not self.forwarded  # noqa: PT018 - one thought
        else:
            assert not self.waiting and not self.requests  # noqa: PT018 - one thought
        assert self.index <= r.log.committed


# --- read requests ------------------------------------------------------------------------------


def read_index(r: Raft, context: int) -> None:
    """Handle a read index request from this node."""
    if r.leader == 0:
        _refuse(r, context, RefusalReason.NO_LEADER)
    elif r.read_only.count >= r.options.reads_waiting_max:
        _refuse(r, context, RefusalReason.READS_FULL)
    elif r.is_leader:
        _enqueue(r, ReadRequest(r.node_id, context))
    else:
        r.read_only.to_forward.append(context)


def handle_forward_read_index(r: Raft, m: ForwardReadIndex) -> None:
    """Handle forwarded reads, responding immediately if the sender and this leader form a majority.

    An immediate response is safe because the first leader of any later term must win a majority before it can commit
    anything, which requires a vote from either the sender or this leader. The sender had not cast such a vote when the
    reads arrived, or it would not have sent this message in the current term. This leader has not cast one either. Its
    commit index therefore covers everything that was committed before the reads arrived; see
    "Why the shortcut is safe" in docs/internals/consensus.md.
    """
    progress = r.progress.get(m.sender)
    if progress is not None:
        # The peer is alive, so resend any unacknowledged probe. Do not mark the peer as active, because its request
        # does not prove that it is receiving the leader's messages.
        progress.is_probe_sent = False
    if r.is_leader and m.acknowledges and _is_confirmed_by(r, m.sender):
        _respond(r, m.sender, m.context, r.log.committed)
    elif r.is_leader and r.read_only.count < r.options.reads_waiting_max:
        _enqueue(r, ReadRequest(m.sender, m.context))
    else:
        r.messages.append(
            ReadIndexResp(r.node_id, m.sender, r.term, m.context, index=0, rejected=True)
        )


def _is_confirmed_by(r: Raft, peer: NodeID) -> bool:
    """Return whether this leader knows the commit index and forms a majority together with ``peer``."""
    return _knows_commit(r) and quorum.has_majority(r.conf.voters, (r.node_id, peer))


def _enqueue(r: Raft, request: ReadRequest) -> None:
    """Queue a read for the next round."""
    reads = r.read_only
    if not reads.waiting:
        reads.waiting_since = reads.now
    reads.waiting.append(request)


# --- rounds -------------------------------------------------------------------------------------


def has_round_to_start(r: Raft) -> bool:
    """Return whether `start_round` has any work to do."""
    reads = r.read_only
    return bool(reads.to_forward) or (
        bool(reads.waiting) and reads.round_id == 0 and _knows_commit(r)
    )


def _knows_commit(r: Raft) -> bool:
    """Return whether this leader has committed an entry in its own term and therefore knows the commit index."""
    return r.log.term_at(r.log.committed) == r.term


def start_round(r: Raft) -> None:
    """Start a round to confirm all pending reads."""
    reads = r.read_only
    if not has_round_to_start(r):
        return
    if reads.to_forward:
        round_id = reads.next_id()
        deadline = reads.now + r.options.election_ticks
        reads.forwarded.append(ForwardedRound(round_id, tuple(reads.to_forward), deadline))
        reads.to_forward = []
        acknowledges = reads.has_leader_contact
        r.messages.append(ForwardReadIndex(r.node_id, r.leader, r.term, round_id, acknowledges))
        return
    reads.round_id = reads.next_id()
    reads.index = r.log.committed
    reads.requests, reads.waiting = reads.waiting, []
    reads.acknowledged = {r.node_id}
    reads.deadline = reads.now + r.options.election_ticks
    _send_round_heartbeats(r)
    # In a single-voter cluster, the leader already has a quorum.
    maybe_finish_round(r)


def _send_round_heartbeats(r: Raft) -> None:
    """Send heartbeats for a new round, contacting only the fastest voters if they form a majority."""
    reads = r.read_only
    are_enough = quorum.has_majority(r.conf.voters, reads.fastest_voters)
    reads.skipped_voters = []
    for peer, progress in r.progress.items():
        if progress.is_learner:
            continue
        if are_enough and peer not in reads.fastest_voters:
            reads.skipped_voters.append(peer)
        else:
            heartbeat.send_heartbeat(r, peer)


def record_ack(r: Raft, peer: NodeID, round_id: int) -> None:
    """Record that ``peer`` still recognized this leader after the round started."""
    reads = r.read_only
    if reads.round_id and round_id == reads.round_id:
        reads.acknowledged.add(peer)
        maybe_finish_round(r)


def maybe_finish_round(r: Raft) -> None:
    """Respond to the reads in the current round if a majority has acknowledged the round."""
    reads = r.read_only
    if not reads.round_id or not quorum.has_majority(r.conf.voters, reads.acknowledged):
        return
    requests = reads.requests
    reads.requests = []
    reads.round_id = 0
    reads.fastest_voters = reads.acknowledged
    for origin, context in requests:
        if origin == r.node_id:
            r.read_states.append(ReadState(context, reads.index))
        else:
            _respond(r, origin, context, reads.index)


def _respond(r: Raft, origin: NodeID, context: int, index: Index) -> None:
    """Send a read index to the requesting member, and record that the member is waiting for that commit index."""
    r.messages.append(ReadIndexResp(r.node_id, origin, r.term, context, index))
    progress = r.progress.get(origin)
    if progress is not None:
        progress.awaited_index = max(progress.awaited_index, index)


def handle_read_index_resp(r: Raft, m: ReadIndexResp) -> None:
    """Complete the forwarded reads that were waiting for this response from the leader."""
    forwarded = r.read_only.forwarded
    if m.rejected:
        for requested in [requested for requested in forwarded if requested.round_id == m.context]:
            forwarded.remove(requested)
            for context in requested.contexts:
                _refuse(r, context, RefusalReason.READ_REJECTED)
        return
    if not any(requested.round_id == m.context for requested in forwarded):
        return
    if divergence.contradicts(r, m.index, m.term):
        # The read index refers to an entry from the leader's term, but this member has committed conflicting entries.
        divergence.diverge(r, m.sender, m.index)
        return
    # The newer index is also valid for earlier rounds whose responses were delayed or lost.
    while forwarded and forwarded[0].round_id <= m.context:
        for context in forwarded.popleft().contexts:
            r.read_states.append(ReadState(context, m.index))


# --- timeouts and rejections --------------------------------------------------------------------


def tick(r: Raft) -> None:
    """Contact any voters that the round skipped, and reject reads still unconfirmed after an election timeout."""
    reads = r.read_only
    reads.now += 1
    if reads.round_id:
        for peer in reads.skipped_voters:
            if peer in r.progress:
                heartbeat.send_heartbeat(r, peer)
    reads.skipped_voters = []
    reads.fastest_voters = set()
    while reads.forwarded and reads.forwarded[0].deadline <= reads.now:
        for context in reads.forwarded.popleft().contexts:
            _refuse(r, context, RefusalReason.READ_TIMEOUT)
    if reads.round_id and reads.deadline <= reads.now:
        requests = reads.requests
        reads.requests = []
        reads.round_id = 0
        _refuse_requests(r, requests, RefusalReason.READ_TIMEOUT)
    if reads.waiting and reads.waiting_since + r.options.election_ticks <= reads.now:
        requests, reads.waiting = reads.waiting, []
        _refuse_requests(r, requests, RefusalReason.READ_TIMEOUT)


def refuse_all(r: Raft) -> None:
    """Reject all pending reads and reset the read state before a leader or term change."""
    reads = r.read_only
    for context in reads.to_forward:
        _refuse(r, context, RefusalReason.LEADER_CHANGED)
    for requested in reads.forwarded:
        for context in requested.contexts:
            _refuse(r, context, RefusalReason.LEADER_CHANGED)
    # Reject only local reads. Other members reject their own reads when they detect the change.
    own = [request for request in (*reads.requests, *reads.waiting) if request.origin == r.node_id]
    for request in own:
        _refuse(r, request.context, RefusalReason.LEADER_CHANGED)
    reads.to_forward = []
    reads.forwarded.clear()
    reads.requests = []
    reads.waiting = []
    reads.round_id = 0
    reads.has_leader_contact = False


def _refuse_requests(r: Raft, requests: list[ReadRequest], reason: RefusalReason) -> None:
    """Reject reads that were pending on this leader."""
    for origin, context in requests:
        if origin == r.node_id:
            _refuse(r, context, reason)
        else:
            r.messages.append(
                ReadIndexResp(r.node_id, origin, r.term, context, index=0, rejected=True)
            )


def _refuse(r: Raft, context: int, reason: RefusalReason) -> None:
    """Report that a local read was rejected."""
    r.refused_reads.append(RefusedRead(context, reason))
