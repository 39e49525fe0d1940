import pytest

from tests.unit.core.raft.nodes import (
    acknowledge,
    follower_of,
    leader_of,
    node_of,
    of_type,
    persist,
    start_of,
)
from zetcd.core.raft import read_only
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import ReadState, RefusalReason, RefusedRead
from zetcd.messages.raft import (
    Append,
    EntryType,
    ForwardReadIndex,
    Heartbeat,
    HeartbeatResp,
    ReadIndexResp,
)


def reading() -> RawNode:
    """Return a leader that has committed an entry in its current term."""
    node = leader_of(read_round_seed=100)
    acknowledge(node, 1, 2, 3)
    persist(node)
    return node


def test_one_round_confirms_all() -> None:
    """All reads in a round are released once a majority, including the leader, has confirmed the round."""
    node = reading()
    node.read_index(1)
    node.read_index(2)
    ready = node.ready()
    assert [(m.to, m.read_context) for m in ready.messages if isinstance(m, Heartbeat)] == [
        (2, 101),
        (3, 101),
    ]
    node.step(HeartbeatResp(3, 1, node.term, 101))
    assert node.ready().read_states == (ReadState(1, 1), ReadState(2, 1))


def asked_by(node: RawNode) -> list[int]:
    """Return the peers that are sent a heartbeat to confirm a read round."""
    return [m.to for m in node.ready().messages if isinstance(m, Heartbeat) and m.read_context]


def after_a_round_confirmed_by(peer: int) -> RawNode:
    node = reading()
    node.read_index(1)
    assert asked_by(node) == [2, 3]
    node.step(HeartbeatResp(peer, 1, node.term, 101))
    node.ready()
    return node


def test_the_next_round_asks_only_the_quickest() -> None:
    node = after_a_round_confirmed_by(3)
    node.read_index(2)
    assert asked_by(node) == [3]
    node.step(HeartbeatResp(3, 1, node.term, 102))
    assert node.ready().read_states == (ReadState(2, 1),)


def test_a_silent_peer_costs_one_tick_and_is_no_longer_the_quickest() -> None:
    node = after_a_round_confirmed_by(3)
    node.read_index(2)
    assert asked_by(node) == [3]
    read_only.tick(node._raft)
    assert asked_by(node) == [2]
    node.step(HeartbeatResp(2, 1, node.term, 102))
    assert node.ready().read_states == (ReadState(2, 1),)
    node.read_index(3)
    assert asked_by(node) == [2]


def test_the_first_round_after_a_tick_asks_all() -> None:
    node = after_a_round_confirmed_by(3)
    node.tick()
    node.ready()
    node.read_index(2)
    assert asked_by(node) == [2, 3]


def test_answers_of_another_round_do_not_count() -> None:
    """Responses are ignored if they refer to an earlier round or to one that was never started."""
    node = reading()
    node.read_index(1)
    persist(node)
    for context in (0, 100, 102):
        node.step(HeartbeatResp(2, 1, node.term, context))
    assert not node.has_ready()


def test_index_is_that_of_the_beginning() -> None:
    """A read must see everything committed before it started, but need not see later commits."""
    node = reading()
    node.read_index(1)
    persist(node)
    node._raft.log.applying = node._raft.log.committed
    node.step(HeartbeatResp(2, 1, node.term, 101))
    assert node.ready().read_states[0].index == 1


def test_reads_wait_for_the_first_commit_of_the_term() -> None:
    """A new leader does not know yet which entries are committed."""
    node = leader_of(start_of(1, 1, commit=2))
    node.read_index(1)
    assert persist(node) == []
    acknowledge(node, 3, 2)
    assert len(of_type(persist(node), Heartbeat)) == 2


def test_learners_do_not_confirm() -> None:
    """A learner cannot know whether another leader has been elected."""
    node = leader_of(start_of(voters=(1, 2, 3), learners=(4,)))
    acknowledge(node, 1, 2)
    persist(node)
    node.read_index(1)
    assert [m.to for m in of_type(persist(node), Heartbeat)] == [2, 3]
    node.step(HeartbeatResp(4, 1, node.term, node._raft.read_only.round_id))
    assert not node.ready().read_states


def test_reads_are_refused_when_the_leader_changes() -> None:
    """A leader change rejects queued, in-flight and forwarded reads."""
    node = reading()
    node.read_index(1)
    persist(node)
    node.read_index(2)
    node.step(Heartbeat(2, 1, node.term + 1, 0))
    refused = node.ready().refused_reads
    assert refused == tuple(RefusedRead(n, RefusalReason.LEADER_CHANGED) for n in (1, 2))

    follower = follower_of()
    follower.read_index(3)
    persist(follower)
    follower.read_index(4)
    follower.step(Heartbeat(3, 1, 6, 0))
    assert [one.context for one in follower.ready().refused_reads] == [4, 3]


def test_follower_asks_once_for_all() -> None:
    """A read index response also satisfies all earlier requests."""
    node = follower_of(read_round_seed=10)
    node.read_index(1)
    node.read_index(2)
    assert persist(node) == [ForwardReadIndex(1, 2, 5, 11)]
    node.read_index(3)
    assert persist(node) == [ForwardReadIndex(1, 2, 5, 12)]
    node.step(ReadIndexResp(2, 1, 5, 12, 7))
    assert [state.context for state in node.ready().read_states] == [1, 2, 3]
    node.step(ReadIndexResp(2, 1, 5, 11, 7))
    node.step(ReadIndexResp(2, 1, 5, 99, 7))
    assert not node.has_ready()


def test_rejected_answer_refuses_its_round_only() -> None:
    """Reads in other rounds can still succeed."""
    node = follower_of(read_round_seed=10)
    node.read_index(1)
    persist(node)
    node.read_index(2)
    persist(node)
    node.step(ReadIndexResp(2, 1, 5, 11, 0, rejected=True))
    assert node.ready().refused_reads == (RefusedRead(1, RefusalReason.READ_REJECTED),)
    node.step(ReadIndexResp(2, 1, 5, 12, 4))
    assert node.ready().read_states == (ReadState(2, 4),)


def test_a_follower_that_asks_acknowledges() -> None:
    """With three voters, the requesting follower and the leader form a majority, so no heartbeats are needed."""
    node = reading()
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    assert persist(node) == [ReadIndexResp(1, 2, node.term, 55, 1)]


def test_it_acknowledges_nothing_that_others_wait_for() -> None:
    """The follower may have sent its request before the other pending reads started."""
    node = reading()
    node.read_index(7)
    persist(node)
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    ready = node.ready()
    assert ready.messages == (ReadIndexResp(1, 2, node.term, 55, 1),)
    assert not ready.read_states


@pytest.mark.parametrize("voters", [(1, 2, 3, 4), (1, 2, 3, 4, 5)])
def test_two_of_more_than_three_are_no_majority(voters: tuple[int, ...]) -> None:
    """The leader must run a heartbeat round, in which the requesting follower responds like any other."""
    node = leader_of(start_of(voters=voters), read_round_seed=100)
    acknowledge(node, 1, 2, 3)
    persist(node)
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    assert [m.to for m in of_type(persist(node), Heartbeat)] == [*voters[1:]]
    node.step(HeartbeatResp(2, 1, node.term, 101))
    assert of_type(persist(node), ReadIndexResp) == []
    node.step(HeartbeatResp(4, 1, node.term, 101))
    assert of_type(persist(node), ReadIndexResp) == [ReadIndexResp(1, 2, node.term, 55, 1)]


def test_the_answer_is_what_is_committed() -> None:
    """The read index is the commit index, because the applied index may lag behind."""
    node = reading()
    node.propose([(EntryType.NORMAL, b"x")])
    persist(node)
    acknowledge(node, 2, 2, 3)
    assert node.status().applied < node.status().committed == 2
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    assert of_type(persist(node), ReadIndexResp) == [ReadIndexResp(1, 2, node.term, 55, 2)]


def test_whoever_asks_is_there() -> None:
    """Like a heartbeat response, a forwarded read causes the leader to resend a lost probe."""
    node = reading()
    node.report_unreachable(2)
    assert [m.to for m in of_type(persist(node), Append)] == [2]
    node.propose([(EntryType.NORMAL, b"x")])
    assert [m.to for m in of_type(persist(node), Append)] == [3]
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    assert [m.to for m in of_type(persist(node), Append)] == [2]


def test_a_follower_acknowledges_from_the_first_heartbeat_of_its_leader_on() -> None:
    """An append alone does not tell a follower whether the leader is relying on entries that it has lost."""
    node = follower_of(read_round_seed=10)
    asked = []
    for context, heard in enumerate((None, Heartbeat(2, 1, 5, 0), Append(3, 1, 6, 0, 0, 0))):
        if heard is not None:
            node.step(heard)
        node.read_index(context)
        asked += of_type(persist(node), ForwardReadIndex)
    assert asked == [
        ForwardReadIndex(1, 2, 5, 11),
        ForwardReadIndex(1, 2, 5, 12, acknowledges=True),
        ForwardReadIndex(1, 3, 6, 13),
    ]


def test_a_question_that_acknowledges_nothing_takes_a_round() -> None:
    """A member sends this kind of request when it has only just learned who the leader is."""
    node = reading()
    node.step(ForwardReadIndex(2, 1, node.term, 55))
    assert [m.to for m in of_type(persist(node), Heartbeat)] == [2, 3]


def test_a_learner_that_asks_acknowledges_nothing() -> None:
    """A learner would not have noticed a new election."""
    node = leader_of(start_of(voters=(1, 2, 3), learners=(4,)), read_round_seed=100)
    acknowledge(node, 1, 2)
    persist(node)
    node.step(ForwardReadIndex(4, 1, node.term, 55, acknowledges=True))
    assert [m.to for m in of_type(persist(node), Heartbeat)] == [2, 3]
    node.step(HeartbeatResp(3, 1, node.term, 101))
    assert of_type(persist(node), ReadIndexResp) == [ReadIndexResp(1, 4, node.term, 55, 1)]


def test_forwarded_reads_wait_for_the_first_commit_of_the_term() -> None:
    """A new leader does not know yet which entries are committed, regardless of where a read comes from."""
    node = leader_of(start_of(1, 1, commit=2))
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    assert not of_type(persist(node), ReadIndexResp)
    acknowledge(node, 3, 2)
    assert len(of_type(persist(node), Heartbeat)) == 2


def test_nobody_to_ask() -> None:
    """Without a leader, both local and forwarded reads are rejected immediately."""
    node = node_of()
    node.read_index(1)
    node.step(ForwardReadIndex(2, 1, 0, 55))
    ready = node.ready()
    assert ready.refused_reads == (RefusedRead(1, RefusalReason.NO_LEADER),)
    assert ready.messages == (ReadIndexResp(1, 2, 0, 55, 0, rejected=True),)


def test_timeout_refuses_what_waits() -> None:
    """The timeout rejects reads in the current round, reads queued for the next round, and forwarded reads."""
    node = leader_of(start_of(voters=(1, 2, 3, 4, 5)), check_quorum=False)
    acknowledge(node, 1, 2, 3)
    persist(node)
    node.read_index(1)
    persist(node)
    node.read_index(2)
    node.step(ForwardReadIndex(2, 1, node.term, 55, acknowledges=True))
    for _ in range(10):
        node.tick()
    ready = node.ready()
    assert {one.context for one in ready.refused_reads} == {1, 2}
    assert of_type(ready.messages, ReadIndexResp) == [
        ReadIndexResp(1, 2, node.term, 55, 0, rejected=True)
    ]


def test_reads_are_bounded() -> None:
    """A read that exceeds the limit is rejected instead of being queued."""
    node = leader_of(reads_waiting_max=2)
    for context in (1, 2, 3):
        node.read_index(context)
    assert node.ready().refused_reads == (RefusedRead(3, RefusalReason.READS_FULL),)
