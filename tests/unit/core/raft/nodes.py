"""Helpers for building individual Raft cores, and their inputs and outputs, in unit tests."""

from __future__ import annotations

from tests.datadriven.raft_cluster import FixedTimeouts
from zetcd.core.raft.options import RaftOptions, RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import Ready
from zetcd.messages.node import Role
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfState,
    EntryType,
    HardState,
    LogEntry,
    PeerMessage,
    SnapshotMetadata,
    VoteResp,
)
from zetcd.messages.storage import TermRun

NORMAL = EntryType.NORMAL


def entry(index: int, term: int, data: bytes = b"") -> LogEntry:
    return LogEntry(NORMAL, term, index, data)


def entries(*terms: int, first: int = 1) -> tuple[LogEntry, ...]:
    """Return entries with the given terms, starting at index ``first``."""
    return tuple(entry(index, term) for index, term in enumerate(terms, first))


def start_of(
    *terms: int,
    term: int = 0,
    vote: int = 0,
    commit: int = 0,
    applied: int = 0,
    voters: tuple[int, ...] = (1, 2, 3),
    learners: tuple[int, ...] = (),
    snapshot: tuple[int, int] = (0, 0),
    tail: int | None = None,
) -> RaftStart:
    """Return a startup state whose log has the given terms and follows ``snapshot``, an (index, term) pair."""
    index, snapshot_term = snapshot
    log = entries(*terms, first=index + 1)
    runs: list[TermRun] = []
    for one in log:
        if not runs or runs[-1].term != one.term:
            runs.append(TermRun(one.index, one.term))
    conf = ConfState(voters, learners)
    applied = max(applied, index)
    applied_term = snapshot_term
    if applied > index:
        applied_term = terms[applied - index - 1]
    return RaftStart(
        hard_state=HardState(term or (log[-1].term if log else snapshot_term), vote, commit),
        snapshot=SnapshotMetadata(index, snapshot_term, conf),
        last_index=index + len(log),
        term_runs=tuple(runs),
        tail=log if tail is None else log[len(log) - tail :],
        applied_index=applied,
        applied_term=applied_term,
        conf_state=conf,
    )


def node_of(start: RaftStart | None = None, *, node_id: int = 1, **options: int) -> RawNode:
    """Return a follower with an election timeout of ten ticks. Pre-vote is disabled by default."""
    options = {"pre_vote": False, **options}
    return RawNode(
        RaftOptions(node_id=node_id, **options),  # type: ignore[arg-type]
        start or start_of(),
        FixedTimeouts(0),
    )


def persist(node: RawNode) -> list[PeerMessage]:
    """Process all pending work, persisting and applying instantly, and return the messages sent."""
    sent: list[PeerMessage] = []
    while node.has_ready():
        ready = node.ready()
        sent += absorb(node, ready)
    node.check()
    return sent


def absorb(node: RawNode, ready: Ready) -> list[PeerMessage]:
    """Process one `Ready` immediately, and return the outgoing messages."""
    sent = list(ready.messages)
    for response in ready.append.responses if ready.append else ():
        if response.to == node.node_id:
            node.step(response)
        else:
            sent.append(response)
    if ready.snapshot is not None:
        node.applied(ready.snapshot.index)
    if ready.apply is not None:
        node.applied(ready.apply.entries[-1].index)
    return sent


def leader_of(start: RaftStart | None = None, *, node_id: int = 1, **options: int) -> RawNode:
    """Return a node that has been elected unanimously in the next term and has no pending messages."""
    node = node_of(start, node_id=node_id, **options)
    node.campaign()
    persist(node)
    for voter in node.status().voters:
        if voter != node_id:
            node.step(VoteResp(voter, node_id, node.term))
    persist(node)
    assert node.is_leader
    return node


def follower_of(start: RaftStart | None = None, *, leader: int = 2, **options: int) -> RawNode:
    """Return a node that follows ``leader`` in term 5 and has no pending messages."""
    node = node_of(start, **options)
    last = node.status().last_index
    term = node._raft.log.last_term
    node.step(Append(leader, 1, 5, last, term, 0))
    persist(node)
    return node


def acknowledge(node: RawNode, index: int, *peers: int) -> None:
    """Make ``peers`` acknowledge all entries up to ``index``."""
    for peer in peers:
        node.step(AppendResp(peer, node.node_id, node.term, index))


def role_of(node: RawNode) -> Role:
    """Return the node's role. Using a function stops type checkers from assuming that it never changes."""
    return node.role


def of_type(messages: list[PeerMessage] | tuple[PeerMessage, ...], kind: type) -> list[PeerMessage]:
    return [message for message in messages if isinstance(message, kind)]
