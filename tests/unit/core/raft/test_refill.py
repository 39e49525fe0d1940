"""Tests that a member that loses its store and checkpoint keeps its log and vote and receives a snapshot."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.core.raft.nodes import acknowledge, leader_of, node_of, of_type, persist, start_of
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.codec import encode
from zetcd.messages.digest import DigestResult
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfChange,
    ConfChangeType,
    ConfState,
    EntryType,
    Heartbeat,
    HeartbeatResp,
    InstallSnapshot,
    LogEntry,
    SnapshotMetadata,
    Vote,
    VoteResp,
)
from zetcd.messages.storage import ApplyState

CONF = ConfState((1, 2, 3))


def without_checkpoint(voters: tuple[int, ...] = CONF.voters) -> RawNode:
    """Return a member whose log contains entries 11 and 12 and whose checkpoint at index 10 is missing."""
    start = start_of(2, 2, term=2, commit=12, snapshot=(10, 2), voters=voters)
    node = node_of(replace(start, applied_index=0, applied_term=0, missing_index=10))
    ready = node.ready()
    assert (ready.snapshot, ready.apply) == (None, None)
    return node


def test_it_votes_and_acknowledges_and_follows_changes_but_is_not_fit() -> None:
    node = without_checkpoint()
    node.step(Vote(2, 1, 3, 12, 2))
    assert persist(node) == [VoteResp(1, 2, 3)]
    change = encode(ConfChange(ConfChangeType.ADD_NODE, 4))
    node.step(Append(2, 1, 3, 12, 2, 13, (LogEntry(EntryType.CONF_CHANGE, 3, 13, change),)))
    assert persist(node) == [AppendResp(1, 2, 3, 13)]
    assert (node.status().voters, node.status().applied) == ((1, 2, 3, 4), 0)
    node.step(Heartbeat(2, 1, 3, 13))
    (answer,) = persist(node)
    assert (answer.wanted_snapshot, answer.is_fit) == (10, False)
    assert not node.has_no_snapshot_source


def test_it_loads_an_offered_snapshot_and_keeps_its_log() -> None:
    node = without_checkpoint()
    assert not node.needs_snapshot(SnapshotMetadata(9, 2, CONF))
    offered = SnapshotMetadata(11, 2, CONF)
    assert node.needs_snapshot(offered)
    node.step(InstallSnapshot(2, 1, 2, offered))
    ready = node.ready()
    assert ready.snapshot == offered
    assert [each.index for each in ready.apply.entries] == [12]
    assert (node.status().first_index, node.last_index, node.wants_snapshot) == (11, 12, False)


def test_it_asks_only_after_apply_has_looked_for_the_own_checkpoint() -> None:
    node = node_of(start_of(2, term=2, commit=11, applied=11, snapshot=(10, 2)))
    node.resume_apply(ApplyState(0, 0, ConfState()))
    assert (node.ready().snapshot.index, node.wants_snapshot) == (10, False)
    node.resume_apply(ApplyState(0, 0, ConfState(), missing_index=10))
    assert (node.ready().snapshot, node.wants_snapshot) == (None, True)


def test_the_only_voter_has_no_source() -> None:
    assert without_checkpoint((1,)).has_no_snapshot_source


def test_the_leader_wants_a_checkpoint_that_is_new_enough_and_then_offers_it() -> None:
    node = leader_of(start_of(1, 1, 1, 1))
    acknowledge(node, 5, 2, 3)
    node.snapshot_available(SnapshotMetadata(3, 1, CONF))

    def offers() -> list[tuple[int, int]]:
        for _ in range(10):
            node.step(HeartbeatResp(2, 1, node.term, wanted_snapshot=4))
            node.tick()
        return [(each.to, each.snapshot.index) for each in of_type(persist(node), InstallSnapshot)]

    assert (offers(), node.checkpoint_due()) == ([], 4)
    node.snapshot_available(SnapshotMetadata(5, node.term, CONF))
    assert (offers(), node.checkpoint_due()) == ([(2, 5)], 0)


def with_suspect_log(applied: int = 1) -> RawNode:
    """Return a member that has committed three of its five entries, of which all but the first may be wrong."""
    start = start_of(2, 2, 2, 2, 2, term=2, commit=3, applied=applied)
    return node_of(replace(start, suspect_index=2))


def test_a_suspect_log_is_not_replayed_after_any_restart_but_still_votes() -> None:
    node = with_suspect_log()
    assert (node.ready().apply, node.is_fit) == (None, False)
    node.resume_apply(ApplyState(1, 2, CONF, suspect_index=2))
    assert (node.ready().apply, node.is_fit) == (None, False)
    node.step(Vote(2, 1, 3, 5, 2))
    assert persist(node) == [VoteResp(1, 2, 3)]


def test_a_store_that_was_refilled_needs_no_second_snapshot() -> None:
    assert not with_suspect_log(applied=3).wants_snapshot


@pytest.mark.parametrize(
    ("result", "index"),
    [
        pytest.param(None, 3, id="no comparison"),
        pytest.param(DigestResult(2, 1, 3, (3, 4), is_complete=True), 3, id="another donor"),
        pytest.param(DigestResult(2, 1, 3, (2, 3)), 3, id="incomplete digest"),
        pytest.param(DigestResult(2, 1, 3, (2, 3), is_complete=True), 4, id="too new"),
        pytest.param(DigestResult(2, 1, 3, (2, 3), is_complete=True), 2, id="too old"),
    ],
)
def test_only_a_confirmed_snapshot_of_all_suspect_entries_replaces_them(result, index) -> None:
    node = with_suspect_log()
    if result is not None:
        node.record_comparison(result)
    offered = SnapshotMetadata(index, 2, CONF)
    assert not node.needs_snapshot(offered, 2)
    node.step(InstallSnapshot(2, 1, 2, offered))
    assert (node.ready().snapshot, node.wants_snapshot) == (None, True)


def test_a_confirmed_snapshot_keeps_the_term_the_vote_and_later_entries() -> None:
    node = with_suspect_log()
    node.step(Vote(2, 1, 3, 5, 2))
    node.step(Heartbeat(2, 1, 3, 4))
    persist(node)
    node.record_comparison(DigestResult(2, 1, 3, (2, 3), is_complete=True))
    offered = SnapshotMetadata(3, 2, CONF)
    assert node.needs_snapshot(offered, 2)
    node.step(InstallSnapshot(2, 1, 3, offered))
    ready = node.ready()
    assert (ready.snapshot, [each.index for each in ready.apply.entries]) == (offered, [4])
    status = node.status()
    assert (status.term, status.vote, status.first_index, status.last_index) == (3, 2, 1, 5)
