"""Tests when a follower stops waiting for a leader whose connection has closed."""

from dataclasses import replace

import pytest

from tests.unit.core.raft.nodes import absorb, node_of, of_type, persist, start_of
from zetcd.messages.node import Role
from zetcd.messages.raft import Heartbeat, LogIdentity, PreVote, PreVoteResp, Vote

LEADER, TERM = 2, 5
HEARTBEAT, TIMEOUT = 5, 50


def follower(node_id=1, *, is_closed=True, voters=(1, 2, 3), pre_vote=True):
    node = node_of(
        replace(start_of(voters=voters), log_identity=LogIdentity(7)),
        node_id=node_id,
        pre_vote=pre_vote,
        heartbeat_ticks=HEARTBEAT,
        election_ticks=TIMEOUT,
    )
    hear_leader(node)
    node.report_leader_link(is_closed=is_closed)
    return node


def hear_leader(node):
    node.step(Heartbeat(LEADER, node.node_id, TERM, 0))
    persist(node)


def turns(node, ticks=TIMEOUT - 1):
    """Let time pass, and return the ticks at which the node asked for pre-votes."""
    found = []
    for number in range(1, ticks + 1):
        node.tick()
        if of_type(persist(node), PreVote):
            found.append(number)
    return found


def grants(node):
    node.step(PreVote(3, 1, TERM + 1, 9, TERM))
    return any(not each.rejected for each in of_type(node.ready().messages, PreVoteResp))


def test_voters_take_turns_one_heartbeat_apart():
    assert turns(follower(1)) == [11, 21, 31, 41]
    assert turns(follower(3)) == [16, 26, 36, 46]


def test_a_false_alarm_keeps_the_leader_until_the_ordinary_timeout():
    node = follower()
    assert turns(node)
    for voter in (2, 3):
        node.step(PreVoteResp(voter, 1, TERM, rejected=True))
    assert (node.leader, node.term, node.role) == (LEADER, TERM, Role.FOLLOWER)
    node.tick()
    assert (node.leader, node.term, node.role) == (0, TERM, Role.PRE_CANDIDATE)


def test_a_majority_raises_the_term_once():
    node = follower(voters=(1, 2, 3, 4, 5))
    turns(node, 11)
    node.step(PreVoteResp(3, 1, TERM + 1))
    assert node.term == TERM
    node.step(PreVoteResp(4, 1, TERM + 1))
    assert [each.is_transfer for each in of_type(persist(node), Vote)] == [True] * 4
    assert not turns(node)
    assert node.term == TERM + 1


def test_a_pre_vote_does_not_count_once_the_leader_is_heard_again():
    node = follower()
    turns(node, 11)
    hear_leader(node)
    node.step(PreVoteResp(3, 1, TERM + 1))
    assert (node.leader, node.term) == (LEADER, TERM)


def test_a_pre_vote_is_granted_after_two_silent_heartbeats_and_ends_the_voters_own_turns():
    node = follower()
    turns(node, 2 * HEARTBEAT - 1)
    assert not grants(node)
    node.tick()
    assert grants(node)
    assert not turns(node, 30)
    hear_leader(node)
    assert turns(node)


@pytest.mark.parametrize("option", ["is_closed", "pre_vote"])
def test_nobody_hurries_with_an_open_connection_or_without_pre_vote(option):
    node = follower(**{option: False})
    assert not turns(node)
    assert not grants(node)


@pytest.mark.parametrize("sync_ticks", [HEARTBEAT + 1, TIMEOUT])
def test_an_idle_follower_with_a_slow_or_stalled_disk_does_not_hurry(sync_ticks):
    node = follower()
    outputs = []
    for number in range(TIMEOUT - 1):
        node.tick()
        outputs.append(node.ready())
        assert not outputs[-1].messages
        assert not grants(node)
        if number >= sync_ticks:
            absorb(node, outputs[number - sync_ticks])


def test_a_follower_that_is_unfit_to_lead_only_grants():
    node = follower()
    node.set_fit(is_fit=False)
    assert not turns(node)
    assert grants(node)


def test_a_follower_does_not_sleep_through_its_turn():
    assert follower(is_closed=False).idle_ticks() > follower().idle_ticks() == 0
