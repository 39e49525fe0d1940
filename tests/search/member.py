"""Models a member for the search, using the real Raft core, a simulated disk and instantaneous apply.

Member states are numbered, and the result of each (state, event) pair is computed only once.
"""

from __future__ import annotations

from collections import deque
from functools import cache
from operator import attrgetter
from typing import NamedTuple

from tests.datadriven.raft_cluster import FixedTimeouts
from zetcd.core.raft import election, heartbeat, recovery
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.core.raft.options import RaftOptions, RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.cluster import Member as Listed
from zetcd.messages.raft import (
    Append,
    ConfState,
    HardState,
    History,
    HistoryOrigin,
    HistoryState,
    LogEntry,
    LogIdentity,
    SnapshotMetadata,
    VoteResp,
)
from zetcd.messages.storage import StorageAppend, TermRun

NO_SNAPSHOT = SnapshotMetadata(0, 0, ConfState())
#: The lineage label for a log that bootstrapped a new history from an empty store.
FOUNDED = "founded"
_TIMEOUTS = FixedTimeouts(0)


class Broken(AssertionError):
    """Raised when an invariant is violated."""


class Disk(NamedTuple):
    """The durable state that survives a power loss."""

    life: LogIdentity
    history: HistoryState = HistoryState()
    hard_state: HardState = HardState()
    snapshot: SnapshotMetadata = NO_SNAPSHOT
    entries: tuple[LogEntry, ...] = ()

    def after(self, append: StorageAppend) -> Disk:
        """Return the disk state after ``append`` has been persisted."""
        snapshot, entries = self.snapshot, self.entries
        if append.snapshot is not None:
            snapshot, entries = append.snapshot, ()
        if append.entries:
            entries = entries[: append.entries[0].index - snapshot.index - 1] + append.entries
        return Disk(
            append.log_identity or self.life,
            append.history or self.history,
            append.hard_state or self.hard_state,
            snapshot,
            entries,
        )

    def start(self) -> RaftStart:
        """Return the Raft state that would be recovered from this disk."""
        runs = {each.term: each.index for each in reversed(self.entries)}
        return RaftStart(
            hard_state=self.hard_state,
            snapshot=self.snapshot,
            last_index=self.snapshot.index + len(self.entries),
            term_runs=tuple(TermRun(index, term) for term, index in sorted(runs.items())),
            tail=self.entries,
            log_identity=self.life,
            history=self.history,
        )


def empty_disk(log_id: int, founders: int = 0) -> Disk:
    """Return a new log that lists the first ``founders`` members. Pass 0 for a joining member."""
    entries = bootstrap_entries([Listed(each) for each in range(1, founders + 1)])
    return Disk(
        LogIdentity(log_id, True),
        hard_state=HardState(min(1, founders), 0, founders),
        entries=entries,
    )


def restored_disk(log_id: int, founders: int, digest: bytes) -> Disk:
    """Return a log restored from the backup identified by ``digest``. All backups have the same revision."""
    snapshot = SnapshotMetadata(founders + 1, 1, ConfState(tuple(range(1, founders + 1))))
    history = HistoryState(History(origin=HistoryOrigin.RESTORED, digest=digest))
    return Disk(
        LogIdentity(log_id, True, restored_revision=7),
        history,
        HardState(1, 0, snapshot.index),
        snapshot,
    )


class Member:
    """A member in a particular state."""

    __slots__ = ("core", "disk", "lineage", "node_id", "read", "unsynced")

    def __init__(self, node_id: int, disk: Disk, lineage: str, start: int) -> None:
        """Start a member from ``disk``.

        ``lineage`` identifies the true origin of its data, which a real member cannot know. It is empty if the member
        has no data yet.
        """
        #: The leader, term and index of the most recently confirmed read.
        self.read = (0, 0, 0)
        self.node_id, self.disk, self.lineage = node_id, disk, lineage
        self.unsynced: tuple[StorageAppend, ...] = ()
        options = RaftOptions(
            node_id=node_id,
            pre_vote=False,
            check_quorum=False,
            append_bytes_max=1,
            defers_commit_updates=True,
            history_id=1000 * (1 + start) + disk.life.id,
            started_ms=disk.life.id,
        )
        self.core = RawNode(options, disk.start(), _TIMEOUTS)

    def happen(self, event: tuple) -> list:
        """Process one event and return the outgoing messages."""
        kind, *what = event
        sent: list = []
        raft = self.core._raft
        before = (self.log(), raft.log.committed, raft.vote)
        was_founding = recovery.is_bootstrapping(raft)
        if self.core.must_stop:
            return sent
        if kind == "message":
            self.core.step(what[0])
        elif kind == "sync":
            sent += self._sync()
        elif kind == "propose":
            self.core.propose(what)
        elif kind == "rename":
            self.lineage = what[1] if self.lineage == what[0] else self.lineage
        elif kind == "heartbeat":
            heartbeat.broadcast_heartbeat(raft)
        elif kind == "period":
            election.tick_leader_period(raft)
        elif kind == "read":
            self.core.read_index(1)
        elif kind == "timeout":
            self._time_out()
        sent += self._work()
        if kind == "message":
            self._trace_lineage(what[0], what[1], before)
        if (
            not self.lineage
            and (was_founding or kind == "start")
            and not raft.log_identity.is_recovering
        ):
            self.lineage = FOUNDED
        return sent

    def _sync(self) -> list:
        sent = []
        unsynced, self.unsynced = self.unsynced, ()
        for append in unsynced:
            self.disk = self.disk.after(append)
            for response in append.responses:
                if response.to == self.node_id:
                    self.core.step(response)
                else:
                    sent.append(response)
        return sent

    def _time_out(self) -> None:
        raft = self.core._raft
        if raft.is_leader:
            raft.become_follower(raft.term, 0)
        elif raft.log_identity.is_recovering:
            raft.set_leader(0)
            recovery.query_founders(raft)
        elif raft.persistence.is_state_durable(raft) and not election.awaits_own_vote(raft):
            self.core.campaign()

    def _work(self) -> list:
        sent = []
        while True:
            ready = self.core.ready()
            sent += ready.messages
            for read in ready.read_states:
                self.read = (self.core.leader, self.core.term, read.index)
            if ready.append is not None:
                self.unsynced += (ready.append,)
            if ready.snapshot is not None:
                self.core.applied(ready.snapshot.index)
            if ready.apply is not None:
                self.core.applied(ready.apply.entries[-1].index)
            if not self.core.has_ready():
                break
        self.core.check()
        self._forget_counters()
        return sent

    def _forget_counters(self) -> None:
        """Normalize counters so that equivalent states compare equal regardless of how they were reached."""
        raft = self.core._raft
        raft.histories.next_greeting = {}
        raft.election_elapsed = raft.extra_election_ticks = raft.fitness.next_transfer_at = 0
        for progress in raft.progress.values():
            progress.is_fit = True
        disk = raft.persistence
        done = disk.confirmed_count
        disk.submitted_count -= done
        disk.state_at_count = max(0, disk.state_at_count - done)
        disk.confirmed_count = 0

    def _trace_lineage(self, message, theirs: str, before: tuple) -> None:
        """Check that a message from a different lineage did not change the log or the vote."""
        raft = self.core._raft
        has_taken = before[:2] != (self.log(), raft.log.committed)
        has_voted = raft.vote == message.sender and before[2] != raft.vote
        is_counted = (
            type(message) is VoteResp and message.sender in raft.votes and not message.rejected
        )
        if not theirs or theirs == self.lineage or not (has_taken or has_voted or is_counted):
            return
        if self.lineage:
            raise Broken(
                f"one history: member {self.node_id} of {self.lineage} obeys {theirs}: {message}"
            )
        self.lineage = theirs

    def log(self) -> tuple[LogEntry, ...]:
        """Return all entries after the snapshot, which are always in memory."""
        log = self.core._raft.log
        return tuple(log.tail.slice(log.first_index, log.last_index + 1))


class Seen(NamedTuple):
    """The parts of a member's state that the search inspects."""

    lineage: str
    #: The term in which the member is leader, or 0 if it is not the leader.
    leads: int
    term: int
    committed: int
    log: tuple[LogEntry, ...]
    must_stop: bool
    disk: Disk
    read: tuple[int, int, int]
    history: HistoryState


#: A tuple of sender, receiver, and whether the lane carries entries. A lane from a member to itself represents its
#: disk.
Lane = tuple[int, int, bool]
#: An ordered sequence of pending events, as (lane, event number) pairs.
Caused = tuple[tuple[Lane, int], ...]


class States:
    """Assigns numbers to events and member states, and caches the state transitions."""

    def __init__(self) -> None:
        self._numbers: dict[object, int] = {}
        self._members: list[Member] = []
        self.seen: list[Seen] = []
        self._event_numbers: dict[tuple, int] = {}
        self.events: list[tuple] = []
        self._results: dict[tuple[int, int], tuple[int, Caused]] = {}

    def event(self, *event: object) -> int:
        """Return the number assigned to an event."""
        number = self._event_numbers.setdefault(event, len(self.events))
        if number == len(self.events):
            self.events.append(event)
        return number

    def started(self, member: Member) -> tuple[int, Caused]:
        """Start a newly created member, and return its state and the resulting events."""
        return self._after(member, ("start",))

    def after(self, state: int, event: int) -> tuple[int, Caused]:
        """Return the state after ``event``, and any follow-up events."""
        result = self._results.get((state, event))
        if result is None:
            member = _copied(self._members[state])
            result = self._results[state, event] = self._after(member, self.events[event])
        return result

    def _after(self, member: Member, event: tuple) -> tuple[int, Caused]:
        own = member.node_id
        caused = [
            (
                (own, each.to, type(each) is Append and bool(each.entries)),
                self.event("message", each, member.lineage),
            )
            for each in member.happen(event)
        ]
        if member.unsynced:
            caused.append(((own, own, False), self.event("sync")))
        return self._number(member), tuple(caused)

    def _number(self, member: Member) -> int:
        number = self._numbers.setdefault(_frozen(member), len(self._members))
        if number == len(self._members):
            self._members.append(member)
            core = member.core
            self.seen.append(
                Seen(
                    member.lineage,
                    core.term if core.is_leader else 0,
                    core.term,
                    core.committed,
                    member.log(),
                    core.must_stop,
                    member.disk,
                    member.read,
                    core.history,
                )
            )
        return number


class _Mutable(dict):
    """A cache of whether each type is mutable."""

    def __missing__(self, kind: type) -> bool:
        has_state = kind.__hash__ is object.__hash__ and hasattr(kind, "__slots__")
        self[kind] = has_state or kind in (list, deque, dict, set)
        return self[kind]


_IS_MUTABLE = _Mutable()


@cache
def _fields_of(kind: type) -> attrgetter:
    return attrgetter(*kind.__slots__)


def _frozen(value: object) -> object:
    """Convert a state to a hashable value for comparison, recursing only into dictionaries and objects."""
    kind = type(value)
    if kind is list or kind is deque:
        return tuple(value)
    if kind is set:
        return frozenset(value)
    parts = (*value, *value.values()) if kind is dict else _fields_of(kind)(value)
    return tuple([_frozen(each) if _IS_MUTABLE[type(each)] else each for each in parts])


def _copied(value):
    """Return a copy that shares only immutable values. This is ten times faster than `copy.deepcopy`."""
    kind = type(value)
    if kind is dict:
        return {
            key: _copied(each) if _IS_MUTABLE[type(each)] else each for key, each in value.items()
        }
    if kind in (list, deque, set):
        return value.copy()
    copy = kind.__new__(kind)
    for name, each in zip(kind.__slots__, _fields_of(kind)(value), strict=True):
        setattr(copy, name, _copied(each) if _IS_MUTABLE[type(each)] else each)
    return copy
