"""Tests that proposals from the same loop iteration are passed to the core and to peers as one batch."""

from __future__ import annotations

from pathlib import Path

from tests.unit.actors.memory_cluster import TICK_SECONDS, MemoryCluster
from zetcd.actors.actor import RAFT
from zetcd.messages.kv import PutRequest, PutResponse
from zetcd.messages.node import TransferLeader


def test_the_proposals_of_one_turn_are_one_message_to_each_peer(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    batches = [leader.propose(PutRequest(b"k%d" % number)) for number in range(5)]
    leader.turn()
    appends = [f for f in cluster.network.in_flight if not f.is_urgent]
    assert sorted(f.to for f in appends) == sorted(n.id for n in cluster.others(leader))
    cluster.settle()
    assert all(leader.is_answered(each) for each in batches)


def test_proposals_are_forwarded_in_frames_that_a_peer_accepts(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path, settings="[raft]\nappend-bytes-max = 4096\n")
    leader = cluster.start()
    follower = cluster.others(leader)[0]
    batches = [follower.propose(PutRequest(b"%d" % each, bytes(3_000))) for each in range(10)]
    follower.turn()
    frames = [len(f.body) for f in cluster.network.in_flight if f.sender == follower.id]
    # A frame may exceed the configured append size limit by at most one batch.
    assert 3_000 < max(frames) <= 4_096 + 3_100
    cluster.settle()
    answers = [follower.answers(each)[0] for each in batches]
    revisions = [each.header.revision for each in answers if isinstance(each, PutResponse)]
    assert revisions == list(range(2, 12))
    cluster.close()


def test_on_busy_cores_a_proposal_leaves_while_another_is_under_way(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    cluster.clock.worked_seconds = cluster.clock.waited_seconds = 1.0
    cluster.advance(2 * TICK_SECONDS)
    for count in (2, 4):
        leader.propose(PutRequest(b"k"))
        leader.turn()
        assert sum(not each.is_urgent for each in cluster.network.in_flight) == count


def test_the_proposals_of_a_turn_are_not_lost_when_it_hands_over(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    successor = cluster.others(leader)[0]
    batch = leader.propose(PutRequest(b"k"))
    leader.tell(RAFT, TransferLeader(successor.id))
    cluster.advance(10 * TICK_SECONDS)
    assert successor.is_leader
    assert isinstance(leader.answers(batch)[0], PutResponse)
