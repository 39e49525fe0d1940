"""Tests what the raft actor does while its connection to the leader is closed, and afterwards."""

import pytest

from tests.unit.actors.memory_cluster import TICK_SECONDS
from zetcd.errors import NoLeader
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import LeaderInfo, ProposeRefused
from zetcd.runtime.peers.lane_monitor import LinkState


@pytest.fixture
def leader(cluster):
    leader = cluster.start()
    cluster.advance(0.2)
    return leader


@pytest.fixture
def follower(cluster, leader):
    return cluster.others(leader)[0]


def set_link(sender, to, *, is_closed):
    sender.cluster.network.states[sender.id, to.id] = LinkState("url", 1, is_closed)


def test_a_reset_costs_neither_the_leader_nor_a_write_nor_their_order(cluster, leader, follower):
    before = follower.info
    follower.gateway.received.clear()
    batches = []
    for is_closed in [True] * 8 + [False] * 3:
        set_link(follower, leader, is_closed=is_closed)
        set_link(leader, follower, is_closed=is_closed)
        batches.append(follower.propose(PutRequest(b"k"), bound_term=before.term))
        cluster.settle()
        cluster.advance(0.1)
    assert [follower.answers(each)[0].header.revision for each in batches] == list(range(2, 13))
    (info,) = follower.gateway.of(LeaderInfo)
    assert (info.term, info.leader) == (before.term, leader.id)
    assert info.reconnect_count == before.reconnect_count + 1


def test_a_proposal_that_may_have_been_sent_is_not_sent_again(cluster, leader, follower):
    lost = follower.propose(PutRequest(b"k"))
    follower.turn()
    assert cluster.network.lose(follower.id)
    set_link(follower, leader, is_closed=False)
    cluster.advance(2.0)
    assert not follower.is_answered(lost)
    assert not follower.gateway.of(ProposeRefused)


@pytest.mark.parametrize("restarts_gateway", [False, True])
def test_a_proposal_is_refused_to_its_own_sender_if_the_link_stays_closed(
    cluster, leader, follower, restarts_gateway
):
    set_link(follower, leader, is_closed=True)
    batch = follower.propose(PutRequest(b"k"))
    cluster.settle()
    if restarts_gateway:
        follower.restart_gateway()
    cluster.advance(1.0 + 3 * TICK_SECONDS)
    refusals = [] if restarts_gateway else [ProposeRefused(batch, NoLeader.number)]
    assert follower.gateway.of(ProposeRefused) == refusals
    set_link(follower, leader, is_closed=False)
    cluster.advance(0.3)
    assert leader.put(b"next").header.revision == 2


def test_a_crashed_leader_is_replaced_within_three_heartbeats(cluster, leader):
    term = leader.info.term
    leader.kill()
    for each in cluster.others(leader):
        set_link(each, leader, is_closed=True)
    cluster.advance(0.3)
    assert [each.info.term for each in cluster.nodes if each.is_leader] == [term + 1]
