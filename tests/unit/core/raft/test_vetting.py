"""Tests how a leader tests the target of `move-leader`. The election timeout is ten ticks."""

import pytest

from tests.unit.core.raft.nodes import NORMAL, absorb, acknowledge, leader_of, of_type, persist
from zetcd.core.raft.transfer import Cause
from zetcd.messages.node import TransferObstacle, TransferRefused
from zetcd.messages.raft import HeartbeatResp, TimeoutNow

NEVER = 99


def idle_leader():
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    persist(node)
    return node


def outcome_of(*, synced_at=NEVER, is_busy=False, is_up=True, unfit_at=NEVER):
    """Return the tick at which the move to member 3 starts or is refused, and the refusal."""
    node = idle_leader()
    node.move_leader(3)
    for tick in range(NEVER):
        if is_busy:
            assert node.propose([(NORMAL, b"x")]) is None
        if tick == synced_at:
            acknowledge(node, 2, 3)
        if is_up:
            node.step(HeartbeatResp(3, 1, node.term, is_fit=tick < unfit_at))
        ready = node.ready()
        absorb(node, ready)
        if node.is_transferring or ready.refused_transfer:
            return tick, ready.refused_transfer
        acknowledge(node, node.status().last_index, 2)
        node.tick()
    return None


@pytest.mark.parametrize("is_busy", [False, True])
@pytest.mark.parametrize(
    ("trouble", "tick", "obstacle"),
    [
        ({}, 30, TransferObstacle.NOT_SYNCED),
        ({"is_up": False}, 30, TransferObstacle.SILENT),
        ({"unfit_at": 0, "synced_at": 1}, 10, TransferObstacle.UNFIT),
        ({"unfit_at": 12}, 12, TransferObstacle.UNFIT),
    ],
)
def test_a_target_that_cannot_take_over_blocks_no_proposal(trouble, tick, obstacle, is_busy):
    assert outcome_of(is_busy=is_busy, **trouble) == (tick, TransferRefused(3, obstacle))


@pytest.mark.parametrize(
    ("synced_at", "is_busy", "tick"), [(1, False, 1), (29, False, 29), (2, True, 4), (29, True, 36)]
)
def test_a_slow_target_is_accepted(synced_at, is_busy, tick):
    assert outcome_of(synced_at=synced_at, is_busy=is_busy) == (tick, None)


def test_a_target_must_also_have_the_committed_entries():
    node = idle_leader()
    node.propose([(NORMAL, b"x"), (NORMAL, b"y")])
    persist(node)
    acknowledge(node, 3, 2)
    node.move_leader(3)
    acknowledge(node, 2, 3)
    absorb(node, node.ready())
    assert not node.is_transferring
    acknowledge(node, 3, 3)
    assert [each.to for each in of_type(node.ready().messages, TimeoutNow)] == [3]


def refusals_until_idle(node, *, synced=()):
    """Return the refusals that the leader reports until its transfer has ended, while every member answers."""
    refusals = []
    while True:
        acknowledge(node, node.status().last_index, *synced)
        ready = node.ready()
        absorb(node, ready)
        refusals += filter(None, [ready.refused_transfer])
        if not node.is_transferring:
            return refusals
        for peer in (2, 3):
            node.step(HeartbeatResp(peer, 1, node.term))
        node.tick()


@pytest.mark.parametrize(
    ("synced", "refusals"), [((2,), [TransferRefused(3, TransferObstacle.TOO_SLOW)]), ((2, 3), [])]
)
def test_a_transfer_that_fails_is_refused_only_if_the_target_cannot_win_any_more(synced, refusals):
    node = idle_leader()
    node.propose([(NORMAL, b"x"), (NORMAL, b"y")])
    persist(node)
    node.move_leader(3)
    acknowledge(node, 2, 3)
    absorb(node, node.ready())
    assert node.is_transferring
    assert refusals_until_idle(node, synced=synced) == refusals


def test_a_target_is_not_blamed_for_the_time_that_another_transfer_takes():
    node = idle_leader()
    node.propose([(NORMAL, b"x")])
    persist(node)
    acknowledge(node, 2, 3)
    node.transfer_leader(2, Cause.STOP)
    node.move_leader(3)
    assert refusals_until_idle(node) == []
    acknowledge(node, 3, 3)
    assert [each.to for each in of_type(persist(node), TimeoutNow)] == [3]


def test_a_stop_neither_waits_for_the_test_nor_is_spoiled_by_its_entry():
    node = idle_leader()
    node.move_leader(3)
    node.transfer_leader(2, Cause.STOP)
    assert [each.to for each in of_type(persist(node), TimeoutNow)] == [2]
    assert node.status().last_index == 1
