"""Tests how long a leadership transfer blocks proposals. The election timeout is ten ticks."""

from __future__ import annotations

import pytest

from tests.unit.core.raft.nodes import NORMAL, acknowledge, leader_of, of_type, persist
from zetcd.core.raft.transfer import Cause
from zetcd.messages.raft import Heartbeat, HeartbeatResp, TimeoutNow

NEVER = 99


def wait_of(cause, synced_at, *, dies_at=NEVER, campaigns=True, is_fit=True, others_die_at=NEVER):
    """Return the ticks until the transfer to member 3 ends, whether it was told to campaign, and the leader."""
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    node.propose([(NORMAL, b"x")])
    persist(node)
    node.tick()
    node.set_fit(is_fit=is_fit)
    node.transfer_leader(3, cause)
    ticks, is_told = 0, False
    while node.is_transferring:
        if ticks == synced_at:
            acknowledge(node, 2, 3)
        if ticks == dies_at > 0:
            node.report_unreachable(3)
        sent = persist(node)
        is_target_up = ticks < dies_at and not (is_told and campaigns)
        for each in of_type(sent, Heartbeat):
            if is_target_up if each.to == 3 else ticks < others_die_at:
                node.step(HeartbeatResp(each.to, 1, node.term, is_fit=False))
        is_told |= bool(of_type(sent, TimeoutNow))
        node.tick()
        ticks += 1
    return ticks, is_told, node.leader


@pytest.mark.parametrize(
    ("cause", "synced_at", "trouble", "expected"),
    [
        (Cause.REQUEST, 0, {}, (30, True, 1)),
        (Cause.REQUEST, 14, {}, (44, True, 1)),
        (Cause.REQUEST, 15, {}, (15, False, 1)),
        (Cause.STOP, 25, {}, (30, True, 1)),
        (Cause.FITNESS, 9, {}, (10, True, 1)),
        (Cause.PRIORITY, 4, {}, (10, True, 1)),
        (Cause.PRIORITY, 5, {}, (5, False, 1)),
        (Cause.REQUEST, NEVER, {"dies_at": 0}, (10, False, 1)),
        (Cause.REQUEST, 0, {"dies_at": 0}, (10, True, 1)),
        (Cause.REQUEST, 0, {"dies_at": 2}, (10, True, 1)),
        (Cause.STOP, NEVER, {"dies_at": 0}, (10, False, 1)),
        (Cause.REQUEST, 0, {"campaigns": False}, (10, True, 1)),
        (Cause.REQUEST, NEVER, {"is_fit": False}, (10, False, 1)),
        (Cause.REQUEST, 0, {"others_die_at": 0}, (20, True, 0)),
    ],
)
def test_only_a_planned_transfer_waits_for_slow_disks(cause, synced_at, trouble, expected):
    assert wait_of(cause, synced_at, **trouble) == expected


def test_a_preferred_member_with_a_fast_disk_waits_a_whole_timeout_for_the_other_disks():
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    node.propose([(NORMAL, b"x")])
    node.transfer_leader(3, Cause.PRIORITY)
    node.ready()
    acknowledge(node, 2, 3)
    for _ in range(9):
        node.tick()
    acknowledge(node, 2, 2)
    assert of_type(persist(node), TimeoutNow)


def test_the_target_learns_of_the_last_commit_before_it_campaigns():
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    node.propose([(NORMAL, b"x")])
    node.transfer_leader(3)
    persist(node)
    acknowledge(node, 2, 3, 2)
    *before, last = [
        each for each in node.ready().messages if type(each) in (Heartbeat, TimeoutNow)
    ]
    assert (type(last), [(each.to, each.commit) for each in before]) == (TimeoutNow, [(3, 2)])
