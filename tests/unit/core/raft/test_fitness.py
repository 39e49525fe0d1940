import pytest

from tests.unit.core.raft.nodes import (
    NORMAL,
    acknowledge,
    follower_of,
    leader_of,
    node_of,
    of_type,
    persist,
    start_of,
)
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.node import Role
from zetcd.messages.raft import Heartbeat, HeartbeatResp, TimeoutNow


def test_a_follower_says_whether_it_is_fit() -> None:
    """Every heartbeat response reports fitness, so that leadership is not transferred to an unfit member."""
    node = follower_of()
    for is_fit in (True, False, True):
        node.set_fit(is_fit=is_fit)
        node.step(Heartbeat(2, 1, 5, 0))
        assert persist(node) == [HeartbeatResp(1, 2, 5, is_fit=is_fit)]


def test_a_new_leader_asks_everybody_before_it_hands_over() -> None:
    """A peer's fitness is unknown until it responds, so an early transfer could make leadership flap."""
    node = leader_of()
    node.set_fit(is_fit=False)
    for _ in range(9):
        acknowledge(node, 1, 2, 3)
        node.tick()
        assert of_type(persist(node), TimeoutNow) == []
    for peer in (2, 3):
        node.step(HeartbeatResp(peer, 1, node.term, is_fit=peer == 3))
    node.tick()
    node.step(HeartbeatResp(3, 1, node.term))
    node.tick()
    persist(node)
    acknowledge(node, node.last_index, 3)
    assert of_type(persist(node), TimeoutNow) == [TimeoutNow(1, 3, node.term)]


def tick_without_own_disk(node, ticks, syncing):
    """Tick the leader without completing its writes, and return its messages and pending writes.

    Both peers respond to heartbeats, but only those in ``syncing`` acknowledge entries.
    """
    sent, writes = [], []
    for _ in range(ticks):
        for peer in (2, 3):
            node.step(HeartbeatResp(peer, 1, node.term))
        acknowledge(node, node.last_index, *syncing)
        node.tick()
        ready = node.ready()
        sent += ready.messages
        writes += [ready.append] if ready.append else []
    return sent, writes


@pytest.mark.parametrize("syncing", [(), (3,)])
def test_a_leader_stays_through_a_stall_of_the_majority_that_no_follower_has_noticed(syncing):
    node = leader_of(unstable_ticks_max=15)
    node.propose([(NORMAL, b"x")])
    _, first = tick_without_own_disk(node, 3, (2, 3))
    sent, later = tick_without_own_disk(node, 100, syncing)
    assert node.propose([(NORMAL, b"y")]) is None
    # The followers' disks recover just before the leader's disk does.
    after, last = tick_without_own_disk(node, 5, (2, 3))
    for write in (*first, *later, *last):
        node.step(write.responses[0])
    assert of_type(sent + after + tick_without_own_disk(node, 100, (2, 3))[0], TimeoutNow) == []
    assert node.is_leader


def test_a_requested_transfer_starts_no_election_until_a_majority_has_synced():
    node = leader_of()
    node.propose([(NORMAL, b"x")])
    node.transfer_leader(3)
    assert of_type(tick_without_own_disk(node, 3, (3,))[0], TimeoutNow) == []
    sent, _ = tick_without_own_disk(node, 1, (2,))
    assert [each.to for each in of_type(sent, TimeoutNow)] == [3]


def test_a_lone_member_leads_fit_or_not() -> None:
    """There is no other member that could take over."""
    node = node_of(start_of(voters=(1,)))
    node.set_fit(is_fit=False)
    node.tick()
    persist(node)
    assert node.role is Role.LEADER
    for _ in range(40):
        node.tick()
    assert persist(node) == []
    assert node.is_leader


def test_a_disk_is_fit_again_after_three_times_the_bound() -> None:
    """Without this delay, a disk that stalls intermittently would make leadership flap."""
    node = follower_of(unstable_ticks_max=4)
    node.campaign()
    held = node.ready()
    assert held.append is not None
    # The first tick only records that the write has been issued.
    ticks_unfit = 6
    for tick in range(1, ticks_unfit + 1):
        assert node.status().is_fit, tick
        node.tick()
    status = node.status()
    assert (status.is_fit, status.is_storage_stalled, status.unstable_ticks) == (False, True, 5)
    for response in held.append.responses:
        node.step(response)
    ticks = 0
    while not node.status().is_fit:
        node.tick()
        persist(node)
        node.check()
        ticks += 1
    assert ticks == 3 * 4
    assert node.status().unstable_ticks == 0


def test_a_burst_that_apply_takes_in_time_is_no_lag() -> None:
    """The only effect of the burst is that proposals are rejected until it has been applied."""
    node = leader_of(apply_lag_entries_max=2)
    for peer in (2, 3):
        acknowledge(node, 1, peer)
    persist(node)
    applied = node.status().applied
    node.propose([(NORMAL, b"x")] * 4)
    ready = node.ready()
    assert ready.append is not None
    for response in ready.append.responses:
        node.step(response)
    last = node.status().last_index
    acknowledge(node, last, 2)
    node.ready()
    assert node.committed - applied == 4
    for _ in range(9):
        node.tick()
    assert node.propose([(NORMAL, b"y")]) is RefusalReason.APPLY_LAGGING
    assert node.status().is_fit
    node.applied(last - 1)
    node.tick()
    for _ in range(8):
        node.tick()
    assert node.status().is_fit
