"""Tests that reads and lease queries succeed once leadership is confirmed, and fail without a leader."""

from __future__ import annotations

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import APPLY, RAFT, WAL
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.node import ReadIndex, ReadIndexResult

_LEASE_ANSWERS = decoder_of(tuple[LeaseKeepAliveResponse | LeaseTimeToLiveResponse, ...])


def test_a_read_index_is_at_least_what_was_written_before(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.put(b"a")
    written = leader.status().committed
    for number, node in enumerate(cluster.nodes, 1):
        result = node.read_index(number)
        assert (result.index >= written, result.error) == (True, 0)


def test_reads_that_cannot_be_confirmed_are_refused_and_forgotten(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    for other in cluster.others(leader):
        other.kill()
    for number in range(1, 50):
        leader.tell(RAFT, ReadIndex(number))
        cluster.advance(0.1)
    results = leader.gateway.of(ReadIndexResult)
    assert all(each.error for each in results)
    cluster.advance(3.0)
    assert sorted(each.request_id for each in leader.gateway.of(ReadIndexResult)) == list(
        range(1, 50)
    )
    assert not leader.raft._reads._waiting


def test_keep_alives_are_answered_by_the_leader_wherever_they_are_asked(
    cluster: MemoryCluster,
) -> None:
    leader = cluster.start()
    leader.propose(LeaseGrantRequest(60, 77))
    cluster.settle()
    cluster.advance(20.0)
    for node in cluster.nodes:
        answer = node.ask_leader(LeaseTimeToLiveRequest(77), LeaseKeepAliveRequest(77))
        assert answer.error == 0
        left, renewed = _LEASE_ANSWERS.decode(answer.body)
        assert renewed.ttl == 60
        assert left.ttl == (40 if node is cluster.nodes[0] else 60)


def test_no_lease_expires_while_renewals_wait_for_a_restarted_lessor(cluster) -> None:
    leader = cluster.start()
    leader.propose(LeaseGrantRequest(3, 77))
    cluster.advance(0.2)
    stalled = [(node, node.actors.pop(WAL)) for node in cluster.nodes]
    leader.propose(PutRequest(b"k"))
    cluster.settle()
    leader.kill(APPLY)
    leader.start(APPLY)
    cluster.advance(6.0)
    for node, wal in stalled:
        node.actors[WAL] = wal
    cluster.advance(1.0)
    assert _LEASE_ANSWERS.decode(leader.ask_leader(LeaseKeepAliveRequest(77)).body)[0].ttl == 3
    cluster.advance(6.0)
    assert _LEASE_ANSWERS.decode(leader.ask_leader(LeaseTimeToLiveRequest(77)).body)[0].ttl == -1
