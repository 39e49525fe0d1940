"""Proposals of one turn go to the core, and to other members, together."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.doubles.clock import ManualClock
from tests.unit.actors.memory_cluster import TICK_SECONDS, MemoryCluster, MemoryNode
from zetcd.actors.actor import RAFT
from zetcd.actors.raft.proposals import WAIT_SECONDS_MAX, ProposalBatching
from zetcd.messages.kv import PutRequest, PutResponse
from zetcd.messages.node import TransferLeader

NOW = 100.0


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
    # The limit of the configuration: an append and one more batch.
    assert 3_000 < max(frames) <= 4_096 + 3_100
    cluster.settle()
    answers = [follower.answers(each)[0] for each in batches]
    revisions = [each.header.revision for each in answers if isinstance(each, PutResponse)]
    assert revisions == list(range(2, 12))
    cluster.close()


# --- proposal batching ----------------------------------------------------------------------------


def after_rounds(round_seconds: float, waited_seconds: float = 1.0) -> ProposalBatching:
    """Return the batching of a leader whose only client has made 50 rounds in a second of work."""
    clock = ManualClock()
    batching = ProposalBatching(clock)
    clock.worked_seconds, clock.waited_seconds = 1.0, waited_seconds
    for index in range(1, 51):
        batching.began(1, index, NOW - 1)
        batching.committed(index, 0, NOW - 1 + round_seconds)
    batching.tick()
    return batching


def test_with_free_cores_rounds_overlap() -> None:
    batching = after_rounds(0.002, waited_seconds=0.15)
    batching.began(5, 60, NOW)
    assert batching.is_due(1, NOW)


def test_the_only_client_never_waits() -> None:
    batching = after_rounds(0.002)
    assert batching.wait_seconds > 0
    assert batching.is_due(1, NOW)


def test_the_next_round_waits_for_the_commit_and_for_those_that_it_answers() -> None:
    batching = after_rounds(0.002)
    batching.began(1, 51, NOW)
    assert not batching.is_due(2, NOW)
    batching.committed(51, 2, NOW + 0.002)
    assert not batching.is_due(2, NOW + 0.002)
    assert batching.is_due(3, NOW + 0.003)


@pytest.mark.parametrize(("round_seconds", "longest"), [(0.002, 0.004), (3.0, WAIT_SECONDS_MAX)])
def test_a_proposal_waits_two_rounds_at_most(round_seconds: float, longest: float) -> None:
    batching = after_rounds(round_seconds)
    batching.began(1, 51, NOW)
    assert not batching.is_due(1, NOW)
    assert not batching.is_due(2, NOW + longest / 2)
    assert batching.leave_at - NOW == pytest.approx(longest, rel=0.01)
    assert batching.is_due(2, batching.leave_at)


def test_a_new_leader_waits_for_no_round_of_an_earlier_term() -> None:
    batching = after_rounds(0.002)
    batching.began(9, 1_000, NOW)
    batching.reset()
    batching.tick()
    assert batching.is_due(1, NOW)


@pytest.fixture
def leader(tmp_path: Path) -> Iterator[MemoryNode]:
    """A leader under CPU pressure, whose last round had three proposals."""
    cluster = MemoryCluster(tmp_path, settings="[raft]\nappend-bytes-max = 4096\n")
    leader = cluster.start()
    cluster.clock.worked_seconds = cluster.clock.waited_seconds = 1.0
    for _ in range(3):
        leader.propose(PutRequest(b"k"))
    leader.turn()
    cluster.advance(2 * TICK_SECONDS)
    yield leader
    cluster.close()


def test_proposals_of_all_members_share_a_round(leader: MemoryNode) -> None:
    cluster, batches = leader.cluster, {}
    for node in (*cluster.others(leader), leader):
        assert not any(each.is_answered(batch) for each, batch in batches.items())
        batches[node] = node.propose(PutRequest(b"k"))
        cluster.settle()
    assert all(each.is_answered(batch) for each, batch in batches.items())


def test_a_proposal_without_company_leaves_by_its_own_timer(leader: MemoryNode) -> None:
    cluster = leader.cluster
    batch = leader.propose(PutRequest(b"k"))
    cluster.settle()
    assert not leader.is_answered(batch)
    seconds = leader.raft.wait_seconds(cluster.clock.now())
    assert seconds <= WAIT_SECONDS_MAX
    cluster.clock.advance(seconds)
    cluster.settle()
    assert leader.is_answered(batch)


def test_what_fills_a_message_does_not_wait(leader: MemoryNode) -> None:
    assert leader.put(b"k", bytes(4_096)).header.revision == 5


def test_waiting_proposals_are_not_lost_when_leadership_is_handed_over(leader: MemoryNode) -> None:
    cluster = leader.cluster
    follower, successor = cluster.others(leader)
    batch = follower.propose(PutRequest(b"k"))
    cluster.settle()
    assert not follower.is_answered(batch)
    leader.tell(RAFT, TransferLeader(successor.id))
    cluster.advance(10 * TICK_SECONDS)
    assert successor.is_leader
    assert follower.is_answered(batch)
