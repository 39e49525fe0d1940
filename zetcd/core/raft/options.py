"""Defines the options and the recovered on-disk state that are used to initialize a Raft core."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from zetcd.common.scalars import Index, NodeID, Term, Ticks
from zetcd.messages.raft import (
    ConfState,
    HardState,
    HistoryState,
    LogEntry,
    LogIdentity,
    SnapshotMetadata,
)
from zetcd.messages.storage import ApplyState, TermRun, WalState

#: A callback that receives a trace line whenever the role, leader, membership or snapshot changes. It is never called
#: for individual messages.
type Trace = Callable[[str], None]


class RandomSource(Protocol):
    """A random number generator for election timeouts, such as `random.Random`."""

    def randint(self, a: int, b: int, /) -> int:
        """Return a random integer in ``[a, b]``."""
        ...


_KIB = 1024
_MIB = 1024 * _KIB


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftOptions:
    """The identity, timing settings and limits of a Raft core, which are fixed while the core is running.

    Raises:
        ValueError: an option is out of range. The error message identifies the option.
    """

    #: This member's id. It must not be 0.
    node_id: NodeID
    #: The election timeout. A follower campaigns if it has not heard from a leader for a random number of ticks in
    #: ``[election_ticks, 2 * election_ticks)``.
    election_ticks: Ticks = 10
    #: The leader sends heartbeats at this interval.
    heartbeat_ticks: Ticks = 1
    #: Whether a member checks that it could win an election before incrementing its term (thesis §9.6).
    pre_vote: bool = True
    #: Whether a leader steps down if it has not heard from a quorum for an election timeout. This also makes voters
    #: ignore candidates while they have an active leader (thesis §6.2 and §4.2.3).
    check_quorum: bool = True
    #: This member's leader priority. A leader transfers leadership to an eligible voter that has a higher priority (see
    #: `priority`).
    priority: int = 0
    #: Initial value of ``election_elapsed``. It allows a restarted member to campaign without waiting for a full
    #: election timeout.
    initial_election_elapsed: Ticks = 0
    #: The starting value for ReadIndex round ids, for example ``incarnation << 32``. A node must never reuse an id,
    #: even after a restart, or a delayed response could confirm the wrong round.
    read_round_seed: int = 0
    #: Maximum total size of the entries in one `Append`. At least one entry is always sent.
    append_bytes_max: int = 1 * _MIB
    #: Maximum number of non-empty `Append` messages in flight to each peer.
    inflight_messages_max: int = 256
    #: Once this many messages are in flight to a peer or the wal actor, further entries are sent in larger batches.
    paced_messages_min: int = 1024
    #: Maximum total size of the entries in flight to each peer. This also limits the size of a follower's unstable log.
    inflight_bytes_max: int = 16 * _MIB
    #: Maximum total size of the entries in one `StorageApply`. At least one entry is always sent.
    apply_bytes_max: int = 4 * _MIB
    #: Maximum total size of the entries that have been sent to the apply actor but not yet applied.
    applying_bytes_max: int = 32 * _MIB
    #: Maximum total size of the leader's uncommitted entries. Proposals are rejected above this limit.
    uncommitted_bytes_max: int = 64 * _MIB
    #: Maximum total size of the entries that the leader has not synced to disk. Above this limit, the leader rejects
    #: proposals and transfers leadership.
    unstable_bytes_max: int = 64 * _MIB
    #: Maximum number of writes awaiting confirmation from the wal actor. Exceeding it has the same effect as exceeding
    #: `unstable_bytes_max`.
    unstable_writes_max: int = 8192
    #: Maximum time that a write may wait for the local disk before the leader transfers leadership.
    unstable_ticks_max: Ticks = 100
    #: Maximum total size of the durable, committed entries cached in memory. Older entries are read from disk with
    #: `LogRead`.
    log_tail_bytes_max: int = 32 * _MIB
    #: Maximum number of committed but unapplied entries. As in etcd, the leader rejects proposals above this limit.
    apply_lag_entries_max: int = 5000
    #: Maximum number of pending ReadIndex requests, including both local and forwarded ones.
    reads_waiting_max: int = 4096
    #: Whether to defer sending a new commit index to a peer until the next append or tick, unless one of the peer's
    #: clients is waiting for it. This avoids waking idle followers for every commit.
    defers_commit_updates: bool = False
    #: A random id that this member assigns to the cluster history if it becomes leader before the history has one. If
    #: this is 0, the core stamps no messages, as in the scenarios that test plain Raft.
    history_id: int = 0
    #: The time at which this core started, in milliseconds since the Unix epoch. If the member bootstraps a cluster,
    #: this becomes the start time of the new history.
    started_ms: int = 0
    #: Returns the lowest term for a campaign, if no leader has written to this member's log. It is called at the
    #: election, because a restored member may wait for the other founders for hours.
    first_term: Callable[[], Term] = int
    #: Returns the data of this member's first entry as leader, under the same condition.
    first_entry: Callable[[], bytes] = bytes

    def __post_init__(self) -> None:
        """Validate the options."""
        rules = (
            ("node_id must not be 0", self.node_id > 0),
            ("heartbeat_ticks must be at least 1", self.heartbeat_ticks >= 1),
            ("election_ticks must exceed heartbeat_ticks", self.election_ticks >
            self.heartbeat_ticks), ("initial_election_elapsed must not be negative",
            self.initial_election_elapsed >= 0), ("read_round_seed must not be negative",
            self.read_round_seed >= 0), ("append_bytes_max must be positive", self.append_bytes_max
            > 0), ("inflight_messages_max must be positive", self.inflight_messages_max > 0),
            ("paced_messages_min must be positive", self.paced_messages_min > 0),
            ("inflight_bytes_max must be at least append_bytes_max",
             self.inflight_bytes_max >= self.append_bytes_max),
            ("apply_bytes_max must be positive", self.apply_bytes_max > 0),
            ("applying_bytes_max must be at least apply_bytes_max",
             self.applying_bytes_max >= self.apply_bytes_max),
            ("uncommitted_bytes_max must be positive", self.uncommitted_bytes_max > 0),
            ("unstable_bytes_max must be positive", self.unstable_bytes_max > 0),
            ("unstable_writes_max must be positive", self.unstable_writes_max > 0),
            ("unstable_ticks_max must be positive", self.unstable_ticks_max > 0),
            ("log_tail_bytes_max must not be negative", self.log_tail_bytes_max >= 0),
            ("apply_lag_entries_max must be positive", self.apply_lag_entries_max > 0),
            ("reads_waiting_max must be positive", self.reads_waiting_max > 0),
        )  # fmt: skip
        broken = [text for text, holds in rules if not holds]
        if broken:
            raise ValueError("; ".join(broken))


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftStart:
    """The recovered state used to initialize a Raft core. Use `of` to build it from the log and store states."""

    hard_state: HardState = field(default_factory=HardState)
    #: The latest checkpoint recorded in the log. If there is none, the index is 0 and the log is complete.
    snapshot: SnapshotMetadata = field(default_factory=lambda: SnapshotMetadata(0, 0, ConfState()))
    #: The last index in the durable log, or ``snapshot.index`` if the log is empty.
    last_index: Index = 0
    #: The first index in the durable log. It must not exceed ``snapshot.index + 1``, and defaults to that value if it
    #: is 0. Entries that precede the snapshot are retained for followers that are slightly behind.
    first_index: Index = 0
    #: Term of the entry before ``first_index``. It is ignored if ``first_index`` is 0.
    previous_term: Term = 0
    #: The terms of all entries from the log's first index through ``last_index``, as runs in ascending order.
    term_runs: tuple[TermRun, ...] = ()
    #: The most recent entries, ending at ``last_index``. If this is empty, entries are read from disk with `LogRead`.
    tail: tuple[LogEntry, ...] = ()
    #: The state machine's applied index. It may be *ahead* of the log, because committed entries can be applied before
    #: they reach this node's disk.
    applied_index: Index = 0
    applied_term: Term = 0
    #: The membership at ``applied_index``.
    conf_state: ConfState = field(default_factory=ConfState)
    #: See `ApplyState.missing_index`.
    missing_index: Index = 0
    #: See `ApplyState.suspect_index`.
    suspect_index: Index = 0
    #: The log id, and whether the log counts toward quorums.
    log_identity: LogIdentity = field(default_factory=LogIdentity)
    #: The cluster history that the log belongs to.
    history: HistoryState = field(default_factory=HistoryState)

    @staticmethod
    def of(wal: WalState, apply: ApplyState) -> RaftStart:
        """Build the initial state from the states that the wal and apply actors reported during resync."""
        return RaftStart(
            hard_state=wal.hard_state,
            snapshot=wal.snapshot,
            last_index=wal.last_index,
            first_index=wal.first_index,
            previous_term=wal.previous_term,
            term_runs=wal.term_runs,
            tail=wal.tail,
            applied_index=apply.applied_index,
            applied_term=apply.applied_term,
            conf_state=apply.conf_state,
            missing_index=apply.missing_index,
            suspect_index=apply.suspect_index,
            log_identity=wal.log_identity,
            history=wal.history,
        )
