"""Tests that leadership moves to the highest-priority member that is fit and keeping up with the log.

The election timeout in these tests is ten ticks.
"""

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
from zetcd.messages.raft import Append, Heartbeat, HeartbeatResp, LogEntry, TimeoutNow, VoteResp


def run(node, ticks, priorities, *, lag=None):
    """Tick the leader, and return the (tick, target) of its first leadership transfer.

    The peers report the given ``priorities`` and trail the leader by ``lag`` entries.
    """
    for tick in range(ticks):
        for peer, priority in priorities.items():
            acknowledge(node, max(0, node.last_index - (lag or {}).get(peer, 0)), peer)
            node.step(HeartbeatResp(peer, 1, node.term, priority=priority))
        if lag:
            node.propose([(NORMAL, b"x")])
        persist(node)
        node.tick()
        persist(node)
        if not lag:
            acknowledge(node, node.last_index, *priorities)
            persist(node)
        if node.status().transferee:
            return tick + 1, node.status().transferee
    return None


def fail_transfer(node):
    while node.status().transferee:
        run(node, 1, {2: 0})


def offered(node):
    node.step(Heartbeat(2, 1, 5, 0))
    (answer,) = of_type(persist(node), HeartbeatResp)
    return answer.priority


def test_the_highest_priority_gets_leadership_after_ten_election_timeouts():
    node = leader_of(priority=1)
    assert run(node, 200, {2: 2, 3: 3}) == (100, 3)
    assert [node.take_preferred(), node.take_preferred()] == [3, 0]


@pytest.mark.parametrize("own", [2, 3])
def test_a_leader_stays_unless_a_priority_is_higher(own):
    assert run(leader_of(priority=own), 150, {2: 2, 3: 0}) is None


@pytest.mark.parametrize("meanwhile", [{2: 0}, {2: 0, 3: 0}], ids=["silent", "unfit"])
def test_the_wait_begins_again_after_a_break(meanwhile):
    node = leader_of()
    assert run(node, 90, {2: 0, 3: 1}) is None
    assert run(node, 6, meanwhile) is None
    assert run(node, 200, {2: 0, 3: 1}) == (100, 3)


def test_under_load_a_member_must_keep_up_but_need_not_have_everything():
    assert run(leader_of(), 150, {2: 1, 3: 2}, lag={2: 1, 3: 8})[1] == 2


def test_a_learner_waits_from_its_promotion_on():
    node = leader_of(start_of(voters=(1, 2), learners=(3,)))
    assert run(node, 150, {2: 0, 3: 1}) is None
    assert node._raft.progress[3].priority == 0


@pytest.mark.slow
def test_each_transfer_doubles_the_wait_until_none_was_needed_for_long():
    node = leader_of(election_ticks=2)
    waits = []
    for _ in range(8):
        waits.append(run(node, 2000, {2: 0, 3: 1})[0])
        fail_transfer(node)
        run(node, 4, {2: 0})
    assert waits == [20, 40, 80, 160, 320, 640, 1280, 1280]
    node._raft.fitness.now += 3600
    assert run(node, 2000, {2: 0, 3: 1}) == (20, 3)


def test_a_leader_that_stops_picks_the_highest_priority_at_once():
    """Priority is honored even right after a quorum check, when only the nearest peer has responded."""
    node = leader_of(priority=9)
    run(node, 10, {2: 0, 3: 1})
    acknowledge(node, node.last_index, 2)
    node.transfer_leader()
    assert of_type(persist(node), TimeoutNow) == [TimeoutNow(1, 3, node.term, is_chosen=False)]


def test_a_leader_that_stops_passes_over_a_priority_that_is_far_behind():
    node = leader_of()
    run(node, 30, {2: 0}, lag={2: 0})
    run(node, 2, {2: 0, 3: 1}, lag={3: 25})
    node.transfer_leader()
    assert node.status().transferee == 2


def test_an_unfit_leader_hands_over_to_a_lower_priority():
    node = leader_of(priority=9)
    node.set_fit(is_fit=False)
    assert run(node, 50, {2: 0, 3: 1}) == (10, 3)


@pytest.mark.parametrize(("is_chosen", "ticks"), [(False, 20), (True, 1200)])
def test_a_leader_that_an_administrator_chose_stays_for_a_while(is_chosen, ticks):
    node = follower_of(election_ticks=2)
    node.step(TimeoutNow(2, 1, 5, is_chosen=is_chosen))
    persist(node)
    node.step(VoteResp(2, 1, 6))
    assert run(node, 2000, {2: 1, 3: 0}) == (ticks, 2)


def test_a_follower_names_no_priority_while_it_is_unfit():
    node = follower_of(priority=7)
    assert offered(node) == 7
    node.set_fit(is_fit=False)
    assert offered(node) == 0


def test_a_follower_names_no_priority_from_a_slow_write_until_a_quick_one():
    node = follower_of(priority=7)
    for ticks, priority in ((7, 0), (0, 7)):
        last = node.last_index
        entry = LogEntry(index=last + 1, term=5, type=NORMAL, data=b"x")
        node.step(Append(2, 1, 5, last, node._raft.log.last_term, 0, (entry,)))
        held = node.ready()
        for _ in range(ticks):
            node.tick()
        for response in held.append.responses:
            if response.to == 1:
                node.step(response)
        for _ in range(3):
            node.tick()
            assert offered(node) == priority


def test_a_priority_changes_nothing_in_an_election():
    def campaign(priority):
        node = node_of(priority=priority)
        sent = []
        for _ in range(10):
            node.tick()
            sent.append(persist(node))
        return sent

    assert campaign(0) == campaign(100)
    assert campaign(0)[-1]
