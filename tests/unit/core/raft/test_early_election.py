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


def on_slow_disk(node, sync_ticks, ticks):
    """Let time pass, and return the ticks at which the node began a write, and those at which it campaigned."""
    writes, campaigns = {}, []
    for number in range(1, ticks + 1):
        node.tick()
        ready = node.ready()
        if ready.append:
            writes[number] = ready
        if of_type(ready.messages, PreVote):
            campaigns.append(number)
        if number - sync_ticks in writes:
            absorb(node, writes[number - sync_ticks])
    return list(writes), campaigns


@pytest.mark.parametrize("sync_ticks", range(HEARTBEAT + 1, 2 * TIMEOUT, 3))
def test_a_test_of_the_disk_never_delays_the_ordinary_campaign(sync_ticks):
    writes, campaigns = on_slow_disk(follower(), sync_ticks, TIMEOUT)
    assert campaigns == [TIMEOUT]
    assert writes[0] == HEARTBEAT
    assert all(each + sync_ticks < TIMEOUT for each in writes[1:])


def test_a_disk_that_is_known_to_be_very_slow_is_not_tested():
    node = follower()
    on_slow_disk(node, TIMEOUT // 2, TIMEOUT - 1)
    hear_leader(node)
    assert on_slow_disk(node, TIMEOUT // 2, TIMEOUT) == ([], [TIMEOUT])


def test_a_follower_hurries_once_a_hiccup_of_its_disk_is_over():
    node = follower()
    on_slow_disk(node, 2 * HEARTBEAT, 3 * HEARTBEAT)
    assert turns(node, 2 * HEARTBEAT)


def test_a_vote_that_waits_behind_a_test_of_the_disk_still_holds_the_campaign_back():
    node = follower()
    on_slow_disk(node, 9 * TIMEOUT, 2 * HEARTBEAT)
    node.step(Vote(3, 1, TERM + 1, 9, TERM, is_transfer=True))
    assert on_slow_disk(node, 9 * TIMEOUT, 2 * TIMEOUT)[1] == []


def test_a_follower_that_is_unfit_to_lead_only_grants():
    node = follower()
    node.set_fit(is_fit=False)
    assert not turns(node)
    assert grants(node)


def test_a_follower_does_not_sleep_through_its_turn():
    assert follower(is_closed=False).idle_ticks() > follower().idle_ticks() == 0
