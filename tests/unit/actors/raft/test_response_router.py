"""Tests that each response is delivered only to the gateway that sent the request."""

from __future__ import annotations

from tests.doubles.links import FrameInFlight
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster
from zetcd.actors.actor import RAFT
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.node import LeaderRequest, LeaderResponse, Origin, ReadIndex, ReadIndexResult
from zetcd.runtime.peers.links import KIND_CONTROL


def test_answers_to_a_gone_gateway_reach_nobody(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    batch_id = leader.propose(PutRequest(b"a"))
    leader.tell(RAFT, LeaderRequest(1, encode((LeaseKeepAliveRequest(1),))))
    leader.tell(RAFT, ReadIndex(1))
    leader.restart_gateway()
    cluster.settle()
    assert not leader.is_answered(batch_id)
    assert not leader.gateway.of(LeaderResponse)
    assert not leader.gateway.of(ReadIndexResult)


def test_an_answer_for_a_gateway_that_this_node_does_not_have_is_dropped(
    cluster: MemoryCluster,
) -> None:
    leader = cluster.start()
    peer = cluster.others(leader)[0].id
    stray = LeaderResponse(Origin(leader.id, GATEWAY.role, 9, 1), 1, b"", 0)
    frame = FrameInFlight(peer, leader.id, KIND_CONTROL, encode(stray), is_urgent=True)
    cluster.network.deliver(frame)
    cluster.settle()
    assert leader.put(b"a").header.revision == 2
