"""Tests that a forwarded proposal that the leader cannot append yet is applied later, exactly once."""

from __future__ import annotations

from pathlib import Path

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import RAFT
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import ProposeRefused


def test_proposals_at_every_step_of_a_handover_happen_once(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.shut_down(RAFT)
    batches = []
    for _ in range(8):
        batches += [(each, each.propose(PutRequest(b"k"))) for each in cluster.others(leader)]
        for node in cluster.nodes:
            node.turn()
        cluster.network.deliver_all()
    cluster.advance(0.5)
    assert not leader.raft.is_running
    refused = [
        (node, each.batch_id) for node in cluster.nodes for each in node.gateway.of(ProposeRefused)
    ]
    taken = [each for each in batches if each not in refused]
    revisions = sorted(node.answers(batch)[0].header.revision for node, batch in taken)
    assert len(taken) > 4
    assert revisions == list(range(2, 2 + len(taken)))


def test_a_proposal_that_arrives_after_the_handover_is_relayed(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    follower = cluster.others(leader)[0]
    batch = follower.propose(PutRequest(b"k"))
    follower.turn()
    late = list(cluster.network.in_flight)
    cluster.network.in_flight.clear()
    leader.shut_down(RAFT)
    cluster.wait_for_leader(but=leader)
    cluster.network.in_flight.extend(late)
    cluster.advance(0.1)
    assert follower.answers(batch)[0].header.revision == 2


def test_proposals_wait_while_too_much_is_uncommitted(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path, settings="[raft]\nuncommitted-bytes-max = 3000000\n")
    follower = cluster.others(cluster.start())[0]
    batches = [follower.propose(PutRequest(b"k", bytes(1_200_000))) for _ in range(6)]
    cluster.advance(0.5)
    assert [follower.answers(each)[0].header.revision for each in batches] == [2, 3, 4, 5, 6, 7]
    cluster.close()


def test_a_former_leader_relays_no_bound_proposal(cluster):
    leader = cluster.start()
    follower = cluster.others(leader)[0]
    bound = follower.propose(PutRequest(b"k"), bound_term=follower.info.term)
    unbound = follower.propose(PutRequest(b"k"))
    follower.turn()
    late = list(cluster.network.in_flight)
    cluster.network.in_flight.clear()
    leader.shut_down(RAFT)
    cluster.wait_for_leader(but=leader)
    cluster.network.in_flight.extend(late)
    cluster.advance(0.1)
    assert (follower.is_answered(bound), follower.is_answered(unbound)) == (False, True)
