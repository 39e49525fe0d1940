import pytest

from tests.unit.core.raft.nodes import (
    NORMAL,
    absorb,
    acknowledge,
    entries,
    follower_of,
    leader_of,
    node_of,
    of_type,
    persist,
)
from zetcd.core.raft.persistence import COLLECTED_BYTES, IDLE_TIMEOUTS
from zetcd.messages.raft import (
    Append,
    AppendResp,
    HardState,
    Heartbeat,
    HeartbeatResp,
    PreVote,
    PreVoteResp,
    StorageAppendResp,
    Vote,
    VoteResp,
)


def test_vote_leaves_with_the_write() -> None:
    """In a new term, both granted and rejected votes are held back until the write completes."""
    node = node_of()
    node.step(Vote(2, 1, 4, 0, 0))
    node.step(Vote(3, 1, 4, 0, 0))
    ready = node.ready()
    assert ready.messages == ()
    assert ready.append is not None
    assert ready.append.hard_state == HardState(4, 2, 0)
    assert of_type(ready.append.responses, VoteResp) == [
        VoteResp(1, 2, 4),
        VoteResp(1, 3, 4, rejected=True),
    ]


def test_refusal_leaves_at_once_when_the_term_is_durable() -> None:
    """A rejection depends on no persistent state other than the term."""
    node = node_of()
    node.step(Vote(2, 1, 4, 0, 0))
    persist(node)
    node.step(Vote(3, 1, 4, 0, 0))
    ready = node.ready()
    assert ready.messages == (VoteResp(1, 3, 4, rejected=True),)
    assert ready.append is None


def test_term_counts_as_durable_only_when_confirmed() -> None:
    """Starting a second write does not mean that the first one is durable."""
    node = node_of()
    node.step(Heartbeat(2, 1, 4, 0))
    first = node.ready().append
    assert first is not None
    node.step(Append(2, 1, 4, 5, 4, 0))
    refused = node.ready()
    assert refused.messages == ()
    assert refused.append is not None
    assert len(of_type(refused.append.responses, AppendResp)) == 1
    for response in first.responses:
        node.step(response)
    node.step(Append(2, 1, 4, 5, 4, 0))
    assert len(of_type(node.ready().messages, AppendResp)) == 1


def test_heartbeat_answers_do_not_wait() -> None:
    """A heartbeat response does not wait for the disk, even in a new term.

    This is safe because any vote that would contradict the response is persisted first.
    """
    node = node_of()
    node.step(Heartbeat(2, 1, 4, 0))
    assert node.ready().messages == (HeartbeatResp(1, 2, 4, 0),)


def test_granted_pre_vote_does_not_wait() -> None:
    """Granting a pre-vote makes no commitment and reveals no state."""
    node = node_of()
    node.step(PreVote(2, 1, 4, 0, 0))
    assert node.ready().messages == (PreVoteResp(1, 2, 4),)


def test_accepted_append_waits_for_its_entries() -> None:
    """The response to a duplicate append also waits until the entries are durable."""
    node = follower_of()
    message = Append(2, 1, 5, 0, 0, 0, entries(5))
    node.step(message)
    first = node.ready()
    assert first.messages == ()
    node.step(message)
    second = node.ready()
    assert second.messages == ()
    assert second.append is not None
    assert second.append.entries == ()
    assert second.append.responses == (AppendResp(1, 2, 5, 1),)
    assert first.append is not None
    for response in first.append.responses:
        if isinstance(response, StorageAppendResp):
            node.step(response)
    node.step(message)
    assert node.ready().messages == (AppendResp(1, 2, 5, 1),)


def test_commit_is_written_beside_entries_only() -> None:
    """A change to the commit index does not trigger a write by itself."""
    node = leader_of()
    acknowledge(node, 1, 2)
    ready = node.ready()
    assert node.committed == 1
    assert ready.append is None
    node.propose([(NORMAL, b"x")])
    append = node.ready().append
    assert append is not None
    assert append.hard_state == HardState(1, 1, 1)


def test_leader_counts_itself_when_its_disk_has_answered() -> None:
    """With only one of two followers acknowledging, the leader's own write is needed for a majority."""
    node = leader_of()
    acknowledge(node, 1, 2)
    persist(node)
    node.propose([(NORMAL, b"x")])
    append = node.ready().append
    acknowledge(node, 2, 2)
    assert node.committed == 1
    assert append is not None
    for response in append.responses:
        node.step(response)
    assert node.committed == 2


def test_answer_of_an_older_term_moves_nothing() -> None:
    """This is the ABA race. See the scenario of the same name."""
    node = follower_of()
    node.step(Append(2, 1, 5, 0, 0, 0, entries(5)))
    old = node.ready().append
    node.step(Heartbeat(3, 1, 6, 0))
    new = node.ready().append
    assert old is not None
    assert new is not None
    for response in of_type(old.responses, StorageAppendResp):
        node.step(response)
    assert node.status().durable_index == 0
    for response in of_type(new.responses, StorageAppendResp):
        node.step(response)
    assert node.status().durable_index == 1


def test_answers_nobody_asked_for_are_ignored() -> None:
    """A message from a peer cannot mark this node's writes as durable."""
    node = follower_of()
    node.step(Append(2, 1, 5, 0, 0, 0, entries(5)))
    node.step(StorageAppendResp(2, 1, 5, 1, 5))
    node.step(StorageAppendResp(1, 1, 5, 1, 5))
    assert node.status().durable_index == 0
    node.check()


def test_entries_are_collected_while_many_writes_are_under_way() -> None:
    node = leader_of(paced_messages_min=4)
    held = []
    for _ in range(10):
        node.propose([(NORMAL, b"x")])
        append = node.ready().append
        if append is not None:
            held.append(append)
    assert [len(append.entries) for append in held] == [1, 1, 1, 1]
    node.propose([(NORMAL, bytes(COLLECTED_BYTES))])
    held.append(node.ready().append)
    assert len(held[-1].entries) == 7
    node.propose([(NORMAL, b"x")])
    assert node.ready().append is None
    for each in held:
        node.step(each.responses[0])
    persist(node)
    assert node.status().durable_index == node.status().last_index


def test_answers_do_not_pile_up_behind_a_stalled_disk() -> None:
    node = follower_of(paced_messages_min=4)
    held = []
    for _ in range(100):
        node.step(Append(2, 1, 5, 0, 0, 0, entries(5)))
        ready = node.ready()
        assert not ready.messages
        held += [ready.append] if ready.append else []
    assert len(held) == 4
    node.step(held[0].responses[0])
    assert persist(node) == [AppendResp(1, 2, 5, 1)]


@pytest.mark.slow
def test_a_follower_with_a_stalled_disk_keeps_up_until_its_limit_in_bytes() -> None:
    limits = {"append_bytes_max": 1000, "inflight_bytes_max": 5_000, "unstable_bytes_max": 10_000}
    leader = leader_of(inflight_messages_max=8, **limits)
    follower = node_of(node_id=2, paced_messages_min=4, **limits)

    def write(count):
        for _ in range(count):
            leader.propose([(NORMAL, bytes(68))])
            acknowledge(leader, leader.last_index, 3)
            leader.tick()
            follower.tick()
            for message in persist(leader):
                follower.step(message)
            for message in follower.ready().messages:
                leader.step(message)

    write(90)
    assert follower.status().committed == leader.last_index
    write(90)
    assert 100 <= follower.last_index <= 110
    for _ in range(5):
        # Reporting the peer as unreachable clears its inflight window on the leader.
        leader.report_unreachable(2)
        write(100)
    assert 200 <= follower.last_index <= 212
    assert follower.status().durable_index == 0


def hard_states_while_following(node, ticks: int, commit: int) -> list[HardState]:
    written = []
    for _ in range(ticks):
        node.step(Heartbeat(2, 1, 5, commit))
        node.tick()
        ready = node.ready()
        written += [ready.append.hard_state] if ready.append else []
        absorb(node, ready)
    return written


def test_an_idle_member_stores_its_commit_index_once() -> None:
    node, patience = follower_of(), IDLE_TIMEOUTS * 10
    node.step(Append(2, 1, 5, 0, 0, 0, entries(5)))
    persist(node)
    assert hard_states_while_following(node, patience - 1, commit=1) == []
    assert hard_states_while_following(node, 1, commit=1) == [HardState(5, 0, 1)]
    assert hard_states_while_following(node, 3 * patience, commit=1) == []


def test_steady_writes_carry_the_commit_index() -> None:
    node = follower_of()
    for index in range(1, 5):
        node.step(
            Append(2, 1, 5, index - 1, 5 if index > 1 else 0, index - 1, entries(5, first=index))
        )
        persist(node)
        assert hard_states_while_following(node, IDLE_TIMEOUTS * 10 - 1, commit=index) == []
