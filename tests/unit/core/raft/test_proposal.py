from tests.unit.core.raft.nodes import (
    NORMAL,
    acknowledge,
    follower_of,
    leader_of,
    node_of,
    persist,
    start_of,
)
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.raft import Append, BoundProposal, ForwardProposal, Heartbeat


def test_nobody_to_take_it() -> None:
    """Without a leader, a proposal is rejected immediately and has no effect."""
    node = node_of()
    assert node.propose([(NORMAL, b"x")]) is RefusalReason.NO_LEADER


def test_follower_forwards() -> None:
    """All proposals from one call are forwarded in a single message."""
    node = follower_of()
    proposals = ((NORMAL, b"a"), (NORMAL, b"b"))
    assert node.propose(proposals) is None
    assert persist(node) == [ForwardProposal(1, 2, 5, proposals)]


def test_forwarded_proposals_travel_one_hop() -> None:
    """A member that is not the leader drops forwarded proposals and counts them."""
    node = follower_of()
    for _ in range(2):
        node.step(ForwardProposal(3, 1, 5, ((NORMAL, b"a"),)))
    assert node.ready().dropped == ((RefusalReason.NO_LEADER, 2),)
    assert node.ready().dropped == ()


def test_leader_takes_forwarded_proposals_of_an_older_term() -> None:
    """The proposer may not know yet that the leader has been reelected."""
    node = leader_of()
    node.step(ForwardProposal(3, 1, node.term - 1, ((NORMAL, b"a"),)))
    assert node.status().last_index == 2


def test_bounds() -> None:
    """Proposals from one call are accepted or rejected together, and always fit if nothing is uncommitted."""
    node = leader_of(uncommitted_bytes_max=100)
    acknowledge(node, 1, 2)
    persist(node)
    assert node.propose([(NORMAL, b"x" * 500)]) is None
    assert node.propose([(NORMAL, b"")]) is RefusalReason.UNCOMMITTED_FULL
    assert node.status().last_index == 2
    persist(node)
    acknowledge(node, 2, 2)
    persist(node)
    assert node.propose([(NORMAL, b"x" * 20)]) is None
    assert node.propose([(NORMAL, b""), (NORMAL, b"")]) is RefusalReason.UNCOMMITTED_FULL
    assert node.propose([(NORMAL, b"")]) is None


def test_apply_lag() -> None:
    """Followers also enforce the limit, because each gateway waits for the apply actor on its own node."""
    for node in (leader_of(apply_lag_entries_max=1), follower_of(apply_lag_entries_max=1)):
        log = node._raft.log
        log.append([])
        log.committed = log.applied + 2
        assert node.propose([(NORMAL, b"x")]) is RefusalReason.APPLY_LAGGING
        assert RefusalReason.APPLY_LAGGING.is_too_many_requests


def test_a_leader_appends_a_bound_proposal_only_in_its_term():
    node, proposals = leader_of(start_of(term=4)), ((NORMAL, b"a"),)
    node.step(BoundProposal(3, 1, node.term - 1, proposals))
    assert node.propose(proposals, node.term - 1) is RefusalReason.LEADER_CHANGED
    assert node.status().last_index == 1
    node.step(BoundProposal(3, 1, node.term, proposals))
    assert node.propose(proposals, node.term) is None
    assert node.status().last_index == 3


def test_a_bound_proposal_goes_only_to_the_leader_of_its_term():
    node, proposals = follower_of(), ((NORMAL, b"a"),)
    assert node.propose(proposals, 5) is None
    assert BoundProposal(1, 2, 5, proposals) in persist(node)
    node.step(Heartbeat(2, 1, 6, 0))
    assert node.propose(proposals, 5) is RefusalReason.LEADER_CHANGED
    assert node.propose(proposals, 6) is None


def test_a_leader_that_was_given_up_for_lost_gets_bound_proposals_when_it_returns():
    node = follower_of(pre_vote=True)
    for _ in range(20):
        node.tick()
    assert (node.leader, node.term) == (0, 5)
    node.step(Append(2, 1, 5, 0, 0, 0))
    assert node.propose(((NORMAL, b"a"),), 5) is None
