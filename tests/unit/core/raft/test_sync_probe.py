from dataclasses import replace

import pytest

from tests.unit.core.raft.nodes import (
    NORMAL,
    absorb,
    acknowledge,
    follower_of,
    leader_of,
    of_type,
    start_of,
)
from zetcd.messages.raft import AppendResp, Heartbeat, HeartbeatResp, LogIdentity

_LATE = 3


def stalled_leader(voters=(1, 2, 3), unstable_ticks_max=15):
    """Return a leader with a pending write, and a follower that needs entries from the leader's disk."""
    start = start_of(1, 1, 1, commit=3, applied=3, tail=0, voters=voters)
    node = leader_of(start, unstable_ticks_max=unstable_ticks_max)
    node.step(AppendResp(_LATE, 1, node.term, 3, rejected=True, hint_index=1, hint_term=1))
    acknowledge(node, 1, _LATE)
    node.propose([(NORMAL, b"x")])
    assert node.ready().log_reads
    return node


@pytest.mark.parametrize(
    ("syncing", "late_answers", "stays"),
    [
        pytest.param((2,), ["synced"], False, id="both followers sync"),
        pytest.param((2,), ["no probe"], False, id="the late follower runs 0.5.0"),
        pytest.param((), ["synced"], True, id="the current follower has stalled"),
        pytest.param((2,), ["pending"], True, id="the late follower has stalled"),
        pytest.param((2,), ["pending", "no probe"], True, id="an old response arrives"),
        pytest.param((2,), [], True, id="the late follower is down"),
    ],
)
@pytest.mark.parametrize("limit", [15, 500])
def test_a_stalled_leader_steps_down_only_if_the_others_can_elect(
    limit, syncing, late_answers, stays
):
    node, probe = stalled_leader(unstable_ticks_max=limit), 0
    for _ in range(50):
        node.step(HeartbeatResp(2, 1, node.term))
        acknowledge(node, node.last_index, *syncing)
        for answer in late_answers:
            echo, is_pending = 0 if answer == "no probe" else probe, answer == "pending"
            node.step(HeartbeatResp(_LATE, 1, node.term, has_backlog=is_pending, probe_index=echo))
        node.tick()
        for heartbeat in of_type(node.ready().messages, Heartbeat):
            probe = heartbeat.probe_index
    assert node.is_leader == stays


def test_a_stalled_leader_starts_no_transfer_to_a_follower_that_cannot_catch_up():
    node = stalled_leader(voters=(1, 2, 3, 4, 5))
    for _ in range(40):
        for peer in (2, 3, 4, 5):
            node.step(HeartbeatResp(peer, 1, node.term, is_fit=peer == _LATE))
        acknowledge(node, node.last_index, 2, 4, 5)
        node.tick()
        node.ready()
        assert node.propose([(NORMAL, b"x")]) is None


def test_a_follower_that_lacks_the_probe_writes_once_and_reports_the_sync():
    node = follower_of(replace(start_of(), log_identity=LogIdentity(id=7)))

    def heartbeat():
        node.step(Heartbeat(2, 1, 5, 0, admits_logs=True, probe_index=9))
        return node.ready()

    first, second = heartbeat(), heartbeat()
    absorb(node, first)
    steps = (first, second, heartbeat())
    assert [each.append and each.append.log_identity for each in steps] == [
        LogIdentity(id=7),
        None,
        None,
    ]
    assert [each.messages[0].has_backlog for each in steps] == [True, True, False]


def test_a_leader_stays_if_its_disk_is_only_as_slow_as_the_others():
    """Each sync takes three election timeouts, and covers the writes that were waiting when it began."""
    node, probe = stalled_leader(unstable_ticks_max=500), 0
    node.propose([(NORMAL, b"x")])
    waiting, syncing, follower_index = [], [node.ready()], node.last_index
    for tick in range(200):
        node.propose([(NORMAL, b"x")])
        if tick % 30 == 25:
            acknowledge(node, follower_index, 2)
            follower_index = node.last_index
        if tick % 30 == 29:
            for ready in syncing:
                absorb(node, ready)
            waiting, syncing = [], waiting
        node.step(HeartbeatResp(2, 1, node.term))
        node.step(HeartbeatResp(_LATE, 1, node.term, probe_index=probe))
        node.tick()
        waiting.append(node.ready())
        for heartbeat in of_type(waiting[-1].messages, Heartbeat):
            probe = heartbeat.probe_index
    assert probe
    assert node.is_leader
