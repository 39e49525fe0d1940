"""Tests that a peer waits for an advised checkpoint, and gets the log or the older snapshot if that fails."""

from __future__ import annotations

import pytest

from tests.unit.core.raft.nodes import acknowledge, leader_of, persist, start_of
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfState,
    HeartbeatResp,
    InstallSnapshot,
    SnapshotFailed,
    SnapshotMetadata,
)
from zetcd.messages.snapshot import CatchUpAdvice

CONF = ConfState((1, 2, 3))
NEW = 3
WAIT = 25
#: The index of the leader's checkpoint, before which it has no entries.
both_logs = pytest.mark.parametrize("old", [0, 2], ids=["whole log", "compacted log"])


class Leader:
    """A leader of three, whose member 2 is up to date and whose member 3 has no entries."""

    def __init__(self, old: int, advice: CatchUpAdvice | None = None) -> None:
        self.node: RawNode = leader_of(start_of(1, 1, 1, 1, snapshot=(old, min(old, 1))))
        self.node.advise_catch_up(advice or CatchUpAdvice(old, WAIT))
        self.is_other_up = True
        self.is_other_stalled = False
        last = self.node.last_index
        acknowledge(self.node, last, 2)
        self.node.step(AppendResp(NEW, 1, self.node.term, last - 1, rejected=True))

    def make_checkpoint(self) -> int:
        node = self.node
        node.snapshot_available(SnapshotMetadata(node.last_index, node.term, CONF))
        return node.last_index

    def first_sent(self, ticks: int) -> int | None:
        """Return the index after which the new member is first sent entries, or None if it is sent nothing."""
        node = self.node
        for _ in range(ticks):
            node.tick()
            if self.is_other_up:
                node.step(HeartbeatResp(2, 1, node.term, has_backlog=self.is_other_stalled))
            node.step(HeartbeatResp(NEW, 1, node.term))
            for each in persist(node):
                if each.to == NEW and isinstance(each, InstallSnapshot):
                    return each.snapshot.index
                if each.to == NEW and isinstance(each, Append):
                    return each.prev_index
        return None


@both_logs
def test_a_peer_waits_for_the_fresh_checkpoint_and_is_not_taken_for_stalled(old: int) -> None:
    leader = Leader(old)
    assert (leader.first_sent(WAIT), leader.node.has_waiting_peer) == (None, True)
    assert leader.node.unacked_appends() == []
    leader = Leader(old)
    leader.first_sent(3)
    fresh = leader.make_checkpoint()
    assert (leader.first_sent(1), leader.node.has_waiting_peer) == (fresh, False)


@both_logs
def test_without_advice_nothing_waits(old: int) -> None:
    assert Leader(old, CatchUpAdvice(old)).first_sent(1) == old


@both_logs
def test_a_late_checkpoint_is_awaited_only_once(old: int) -> None:
    leader = Leader(old)
    assert leader.first_sent(WAIT) is None
    leader.node.advise_catch_up(CatchUpAdvice(old, 10 * WAIT))
    assert (leader.first_sent(1), leader.node.has_waiting_peer) == (old, False)


@both_logs
def test_withdrawn_advice_ends_the_wait(old: int) -> None:
    leader = Leader(old)
    assert leader.first_sent(3) is None
    leader.node.advise_catch_up(CatchUpAdvice(old))
    assert (leader.first_sent(1), leader.node.has_waiting_peer) == (old, False)


@both_logs
def test_the_wait_ends_when_the_quorum_needs_the_peer(old: int) -> None:
    leader = Leader(old)
    assert leader.first_sent(3) is None
    leader.is_other_up = False
    assert leader.first_sent(11) == old


@both_logs
def test_a_voter_whose_disk_has_stalled_does_not_stand_in_for_the_peer(old: int) -> None:
    leader = Leader(old)
    assert leader.first_sent(3) is None
    leader.is_other_stalled = True
    assert leader.first_sent(1) == old


def test_an_existing_checkpoint_replaces_the_log_only_if_that_is_advised() -> None:
    for replaces_log in (False, True):
        leader = Leader(0, CatchUpAdvice(5, replaces_log=replaces_log))
        index = leader.make_checkpoint()
        assert leader.first_sent(1) == (index if replaces_log else 0)


def test_a_peer_that_cannot_fetch_the_checkpoint_gets_the_log() -> None:
    leader = Leader(0)
    fresh = leader.make_checkpoint()
    assert leader.first_sent(1) == fresh
    leader.node.step(SnapshotFailed(NEW, 1, leader.node.term, fresh))
    assert leader.first_sent(1) == 0
