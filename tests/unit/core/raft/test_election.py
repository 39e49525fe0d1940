import dataclasses

import pytest

from tests.unit.core.raft.nodes import (
    absorb,
    acknowledge,
    follower_of,
    leader_of,
    node_of,
    of_type,
    persist,
    role_of,
    start_of,
)
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.codec import encode
from zetcd.messages.node import Role
from zetcd.messages.raft import (
    ConfChange,
    ConfChangeType,
    EntryType,
    Heartbeat,
    HeartbeatResp,
    LogEntry,
    PreVote,
    PreVoteResp,
    TimeoutNow,
    Vote,
    VoteResp,
)


@pytest.mark.parametrize(
    ("terms", "lowest", "first"),
    [((), 900, (900, b"bump")), ((), 2, (4, b"bump")), ((2,), 900, (4, b""))],
)
def test_only_a_log_without_a_leaders_entry_gets_the_first_term_and_entry(
    terms, lowest, first
) -> None:
    start = start_of(*terms, term=3, voters=(1,), snapshot=(2, 1))
    node = node_of(start, first_term=lambda: lowest, first_entry=lambda: b"bump")
    node.campaign()
    written = []
    while node.has_ready():
        ready = node.ready()
        written += ready.append.entries if ready.append else ()
        absorb(node, ready)
    assert [(each.term, each.data) for each in written] == [first]


def test_the_first_term_is_chosen_once_the_pre_vote_is_won() -> None:
    clock = [500]
    node = node_of(start_of(term=1, snapshot=(2, 1)), pre_vote=True, first_term=lambda: clock[0])
    node.campaign()
    assert {each.term for each in of_type(node.ready().messages, PreVote)} == {2}
    clock[0] = 900
    node.step(PreVoteResp(2, 1, 2))
    assert (role_of(node), node.term) == (Role.CANDIDATE, 900)


def test_vote_requests_follow_the_write() -> None:
    """Vote requests are sent only after the term and the vote have been persisted."""
    node = node_of(start_of(1, 1))
    node.campaign()
    ready = node.ready()
    assert ready.messages == ()
    assert ready.append is not None
    assert ready.append.hard_state is not None
    assert (ready.append.hard_state.term, ready.append.hard_state.vote) == (2, 1)
    assert of_type(ready.append.responses, Vote) == [Vote(1, 2, 2, 2, 1), Vote(1, 3, 2, 2, 1)]


@pytest.mark.parametrize("voters", [(1,), (1, 2, 3)])
def test_a_slow_disk_delays_the_campaign_and_does_not_begin_it_anew(
    voters: tuple[int, ...],
) -> None:
    """A candidate that started a new term while its vote was still being written could never win."""
    node = node_of(start_of(voters=voters))
    while role_of(node) is Role.FOLLOWER:
        node.tick()
    ready = node.ready()
    assert ready.append is not None
    for _ in range(100):
        node.tick()
    assert (role_of(node), node.term) == (Role.CANDIDATE, 1)
    absorb(node, ready)
    assert role_of(node) is (Role.LEADER if voters == (1,) else Role.CANDIDATE)


def test_a_candidate_that_is_not_answered_begins_anew() -> None:
    """Once the candidate's own vote is durable, the election timeout applies as usual."""
    node = node_of()
    node.campaign()
    persist(node)
    for _ in range(10):
        node.tick()
    assert node.term == 2


def test_a_candidate_needs_a_majority() -> None:
    """With five voters, a candidate needs its own vote and two others. Duplicate votes do not count."""
    node = node_of(start_of(voters=(1, 2, 3, 4, 5)))
    node.campaign()
    persist(node)
    for _ in range(3):
        node.step(VoteResp(2, 1, 1))
    assert role_of(node) is Role.CANDIDATE
    node.step(VoteResp(3, 1, 1))
    assert role_of(node) is Role.LEADER


def test_a_majority_of_refusals_ends_the_campaign() -> None:
    """The candidate steps down without waiting for the election timeout."""
    node = node_of()
    node.campaign()
    persist(node)
    node.step(VoteResp(2, 1, 1, rejected=True))
    assert role_of(node) is Role.CANDIDATE
    node.step(VoteResp(3, 1, 1, rejected=True))
    assert role_of(node) is Role.FOLLOWER


@pytest.mark.parametrize("voters", [(2, 3), (1, 2, 3)])
def test_only_voters_campaign(voters: tuple[int, ...]) -> None:
    """Learners and non-members never campaign."""
    node = node_of(start_of(voters=voters))
    node.campaign()
    assert (node.role is Role.CANDIDATE) == (1 in voters)


def test_leader_does_not_campaign() -> None:
    """A leader has nothing to gain from an election."""
    node = leader_of()
    node.campaign()
    assert role_of(node) is Role.LEADER


@pytest.mark.parametrize(
    ("term", "vote", "last", "is_granted"),
    [
        (3, 0, (3, 2), True),
        (3, 2, (3, 2), True),
        (3, 3, (3, 2), False),
        (3, 0, (2, 2), False),
        (3, 0, (9, 1), False),
        (3, 0, (1, 3), True),
    ],
)
def test_vote(term: int, vote: int, last: tuple[int, int], is_granted: bool) -> None:
    """A member votes at most once per term, and only for a candidate whose log is at least as up to date."""
    node = node_of(start_of(1, 2, 2, term=term, vote=vote))
    node.step(Vote(2, 1, term, *last))
    (answer,) = of_type(persist(node), VoteResp)
    assert answer == VoteResp(1, 2, term, rejected=not is_granted)


def test_a_vote_in_the_current_term_is_written() -> None:
    node = node_of(start_of(1, 2, 2, term=3))
    persist(node)
    node.step(Vote(2, 1, 3, 3, 2))
    append = node.ready().append
    assert append is not None
    assert append.hard_state is not None
    assert (append.hard_state.term, append.hard_state.vote) == (3, 2)


def test_granting_a_vote_resets_the_timeout() -> None:
    """Resetting the timeout gives the candidate time to win."""
    node = node_of()
    for _ in range(9):
        node.tick()
    node.step(Vote(2, 1, 1, 0, 0))
    node.tick()
    assert role_of(node) is Role.FOLLOWER


def test_pre_vote_keeps_term_and_vote() -> None:
    """A pre-vote request changes neither the sender's nor the receiver's term and vote."""
    node = node_of(pre_vote=True)
    node.campaign()
    sent = persist(node)
    assert of_type(sent, PreVote) == [PreVote(1, 2, 1, 0, 0), PreVote(1, 3, 1, 0, 0)]
    assert (node.term, node._raft.vote) == (0, 0)
    other = node_of(node_id=2)
    other.step(PreVote(1, 2, 1, 0, 0))
    assert persist(other) == [PreVoteResp(2, 1, 1)]
    assert other.term == 0


def test_pre_vote_won_leads_to_a_campaign() -> None:
    """The campaign uses the term that was proposed in the pre-vote."""
    node = node_of(pre_vote=True)
    node.campaign()
    node.step(PreVoteResp(2, 1, 1))
    assert (node.role, node.term) == (Role.CANDIDATE, 1)


def test_lease_ignores_candidates() -> None:
    """A follower ignores candidates until its leader has been silent for an election timeout.

    The exception is a candidate to which the leader is transferring leadership.
    """
    node = follower_of()
    node.step(Vote(3, 1, 9, 9, 9))
    node.step(PreVote(3, 1, 9, 9, 9))
    assert persist(node) == []
    assert node.term == 5
    node.step(Vote(3, 1, 6, 9, 9, is_transfer=True))
    assert node.term == 6


def test_without_check_quorum_there_is_no_lease() -> None:
    """Any member may start an election at any time, as in the Raft paper."""
    node = follower_of(check_quorum=False)
    node.step(Vote(3, 1, 9, 9, 9))
    assert of_type(persist(node), VoteResp) == [VoteResp(1, 3, 9)]


def test_check_quorum() -> None:
    """A leader steps down if it does not hear from any peer for an election timeout."""
    node = leader_of()
    node.step(HeartbeatResp(3, 1, node.term))
    for _ in range(10):
        node.tick()
    assert role_of(node) is Role.LEADER
    for _ in range(10):
        node.tick()
    assert role_of(node) is Role.FOLLOWER
    assert node.leader == 0


def test_transfer_to_a_complete_log() -> None:
    """TimeoutNow is sent immediately, and proposals are rejected until the next election timeout."""
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    persist(node)
    node.transfer_leader(3)
    assert persist(node)[-1] == TimeoutNow(1, 3, node.term, is_chosen=True)
    assert node.status().transferee == 3
    assert node.propose([(EntryType.NORMAL, b"x")]) is RefusalReason.TRANSFERRING
    node.step(HeartbeatResp(2, 1, node.term))
    for _ in range(10):
        node.tick()
    assert node.status().transferee == 0


def test_transfer_waits_for_the_log() -> None:
    """TimeoutNow is sent once the target has acknowledged the entire log."""
    node = leader_of()
    node.transfer_leader(2)
    assert of_type(persist(node), TimeoutNow) == []
    acknowledge(node, 1, 2)
    assert of_type(persist(node), TimeoutNow) == [TimeoutNow(1, 2, node.term, is_chosen=True)]


def test_timeout_now_campaigns_at_once() -> None:
    """The follower skips the pre-vote and flags its vote requests as a leadership transfer."""
    node = follower_of(pre_vote=True)
    node.step(TimeoutNow(2, 1, 5))
    requests = of_type(persist(node), Vote)
    assert [request.is_transfer for request in requests if isinstance(request, Vote)] == [True] * 2
    assert node.term == 6


def test_best_successor_is_alive_and_longest() -> None:
    """An unresponsive voter is never chosen, no matter how long its log is."""
    node = leader_of(start_of(voters=(1, 2, 3, 4)))
    acknowledge(node, 1, 3, 4)
    node._raft.progress[3].recent_active = False
    node.transfer_leader(0)
    assert node.status().transferee == 4


def test_a_stop_right_after_a_quorum_check_finds_a_successor():
    node = leader_of()
    for _ in range(10):
        node.step(HeartbeatResp(3, 1, node.term))
        node.tick()
    node.transfer_leader(0)
    assert node.status().transferee == 3


def test_campaign_waits_for_an_uncommitted_snapshot_write() -> None:
    """See `conf_change_campaign_waits_until_applied` and `snapshot_answer_waits_for_the_disk`."""
    node = node_of()
    node._raft.persistence.snapshot_index = 1
    node.campaign()
    assert role_of(node) is Role.FOLLOWER


def test_campaign_waits_for_a_committed_change() -> None:
    """The quorum is unknown until the membership change has been passed to the apply actor.

    This also holds if the entry exists only on disk.
    """
    change = encode(ConfChange(ConfChangeType.ADD_NODE, 4))
    log = (LogEntry(EntryType.CONF_CHANGE, 1, 1, change),)
    for tail in (log, ()):
        node = node_of(dataclasses.replace(start_of(1, commit=1), tail=tail))
        node.campaign()
        assert role_of(node) is Role.FOLLOWER
    uncommitted = node_of(dataclasses.replace(start_of(1), tail=log))
    uncommitted.campaign()
    assert role_of(uncommitted) is Role.CANDIDATE


def test_candidate_follows_the_leader_of_its_term() -> None:
    """A heartbeat in the candidate's own term means that another member has won the election."""
    node = node_of()
    node.campaign()
    node.step(Heartbeat(3, 1, 1, 0))
    assert (node.role, node.leader) == (Role.FOLLOWER, 3)


def test_a_leader_that_is_not_heard_is_not_protected_by_those_who_may_not_campaign() -> None:
    """A learner may have been promoted without knowing it, and its vote may be needed for a majority."""
    for node in (
        follower_of(start_of(1, voters=(2, 3), learners=(1,))),
        follower_of(start_of(1, voters=(2, 3))),
    ):
        for elapsed in range(1, 50):
            node.tick()
            node.step(PreVote(3, 1, 6, 9, 5))
            granted = [each for each in of_type(persist(node), PreVoteResp) if each.term == 6]
            assert bool(granted) == (elapsed >= 10), f"after {elapsed} ticks"


def with_uncommitted(kind: ConfChangeType, member: int, **conf: tuple[int, ...]) -> RawNode:
    """Return member 1 with a log that ends in a membership change not yet known to be committed."""
    start = start_of(5, **conf)
    change = LogEntry(EntryType.CONF_CHANGE, 5, 1, encode(ConfChange(kind, member)))
    return node_of(dataclasses.replace(start, tail=(change,)))


def test_no_term_is_won_without_the_two_that_a_removal_leaves() -> None:
    node = with_uncommitted(ConfChangeType.REMOVE_NODE, 3)
    node.campaign()
    persist(node)
    node.step(VoteResp(3, 1, node.term))
    assert role_of(node) is Role.CANDIDATE
    node.step(VoteResp(2, 1, node.term))
    assert role_of(node) is Role.LEADER


def test_a_new_leader_commits_nothing_behind_an_earlier_leaders_change_with_the_old_members() -> (
    None
):
    node = with_uncommitted(ConfChangeType.REMOVE_NODE, 3)
    node.campaign()
    persist(node)
    node.step(VoteResp(2, 1, node.term))
    persist(node)
    acknowledge(node, 2, 3)
    persist(node)
    assert (node.status().voters, node.committed) == ((1, 2), 1)


def test_the_only_voter_commits_its_promotion_of_another_before_it_campaigns() -> None:
    node = with_uncommitted(ConfChangeType.ADD_NODE, 2, voters=(1,), learners=(2,))
    node.campaign()
    persist(node)
    assert (node.status().voters, node.term, role_of(node)) == ((1, 2), 5, Role.FOLLOWER)


@pytest.mark.parametrize(
    ("size", "voting", "recovering", "stays"),
    [
        (3, 0, 2, False),
        (3, 0, 1, False),
        (3, 1, 1, True),
        (2, 0, 1, True),
        (4, 1, 2, True),
        (5, 1, 3, False),
    ],
)
def test_a_leader_stays_only_if_it_can_commit_or_admit(
    size: int, voting: int, recovering: int, stays: bool
) -> None:
    node = leader_of(start_of(voters=tuple(range(1, size + 1))))
    for _ in range(25):
        for peer in range(2, 2 + voting + recovering):
            node.step(
                HeartbeatResp(peer, 1, node.term, log_id=0 if peer < 2 + voting else 70 + peer)
            )
        node.tick()
        persist(node)
    assert node.is_leader == stays
