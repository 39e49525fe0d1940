import pytest

from tests.unit.core.raft.nodes import acknowledge, leader_of, node_of, persist
from zetcd.core.raft.membership import bootstrap_entries, decode_conf_change, next_conf_state
from zetcd.core.raft.options import RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.node import Role
from zetcd.messages.raft import ConfChange, ConfChangeType, ConfState, EntryType, HardState
from zetcd.messages.storage import TermRun

ADD, REMOVE = ConfChangeType.ADD_NODE, ConfChangeType.REMOVE_NODE
UPDATE, LEARN = ConfChangeType.UPDATE_NODE, ConfChangeType.ADD_LEARNER


@pytest.mark.parametrize(
    ("kind", "node", "voters", "learners"),
    [
        (ADD, 3, (1, 3, 5), (7,)),
        (ADD, 5, (1, 5), (7,)),
        (ADD, 7, (1, 5, 7), ()),
        (LEARN, 3, (1, 5), (3, 7)),
        (LEARN, 5, (1, 5), (7,)),
        (LEARN, 7, (1, 5), (7,)),
        (REMOVE, 5, (1,), (7,)),
        (REMOVE, 7, (1, 5), ()),
        (REMOVE, 9, (1, 5), (7,)),
        (UPDATE, 5, (1, 5), (7,)),
        (ADD, 0, (1, 5), (7,)),
    ],
)
def test_next_conf_state(
    kind: ConfChangeType, node: int, voters: tuple[int, ...], learners: tuple[int, ...]
) -> None:
    """The resulting ids are sorted, and an invalid change has no effect."""
    conf = next_conf_state(ConfState((1, 5), (7,)), ConfChange(kind, node))
    assert conf == ConfState(voters, learners)


def test_the_last_voter_stays() -> None:
    """A cluster without voters could never make progress again."""
    conf = ConfState((1,), (2,))
    assert next_conf_state(conf, ConfChange(REMOVE, 1)) == conf


def test_bootstrap_is_the_same_everywhere() -> None:
    """The bootstrap entries do not depend on the order in which the members are listed."""
    members = [Member(3, "c"), Member(1, "a"), Member(2, "b", is_learner=True)]
    log = bootstrap_entries(members)
    assert log == bootstrap_entries(members[::-1])
    assert [(one.index, one.term) for one in log] == [(1, 1), (2, 1), (3, 1)]
    changes = [decode_conf_change(one.data) for one in log]
    assert [(change.type, change.node_id) for change in changes] == [(ADD, 1), (LEARN, 2), (ADD, 3)]


def test_bootstrapped_member_campaigns_only_as_a_member() -> None:
    """A member can campaign only after it has passed the initial membership to the apply actor."""
    log = bootstrap_entries([Member(1)])
    start = RaftStart(
        hard_state=HardState(1, 0, 1), last_index=1, term_runs=(TermRun(1, 1),), tail=log
    )
    node = node_of(start)
    node.campaign()
    assert node.role is Role.FOLLOWER
    persist(node)
    node.campaign()
    persist(node)
    assert node.is_leader


def propose(node: RawNode, kind: ConfChangeType, member: int) -> RefusalReason | None:
    return node.propose([(EntryType.CONF_CHANGE, encode(ConfChange(kind, member)))])


def ready_leader() -> RawNode:
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    persist(node)
    return node


def test_one_change_at_a_time() -> None:
    """A membership change is accepted only after the previous one has been passed to the apply actor."""
    node = leader_of()
    assert propose(node, ADD, 4) is RefusalReason.CONF_CHANGE_PENDING
    acknowledge(node, 1, 2, 3)
    persist(node)
    assert propose(node, ADD, 4) is None
    assert propose(node, ADD, 5) is RefusalReason.CONF_CHANGE_PENDING
    persist(node)
    acknowledge(node, 2, 2)
    persist(node)
    assert node.status().voters == (1, 2, 3, 4)
    assert propose(node, ADD, 5) is None


@pytest.mark.parametrize("data", [b"", b"\xc1", encode(ConfChange(ADD, 0))])
def test_nonsense_is_refused(data: bytes) -> None:
    """An invalid change is rejected before it reaches the log, where every member would have to handle it."""
    node = ready_leader()
    assert node.propose([(EntryType.CONF_CHANGE, data)]) is RefusalReason.CONF_CHANGE_INVALID


def test_a_new_peer_is_probed_and_counts_as_heard() -> None:
    """The next quorum check must not treat the new peer as unresponsive."""
    node = ready_leader()
    propose(node, LEARN, 4)
    persist(node)
    acknowledge(node, 2, 2)
    persist(node)
    progress = node._raft.progress[4]
    assert progress.recent_active
    assert progress.is_learner
    assert node.status().learners == (4,)


def test_a_removed_leader_steps_down_when_it_is_committed() -> None:
    """The leader remains leader until its removal is committed."""
    node = ready_leader()
    propose(node, REMOVE, 1)
    persist(node)
    assert node.is_leader
    acknowledge(node, 2, 2, 3)
    persist(node)
    assert node.role is Role.FOLLOWER
    assert not node.status().is_member


def test_removal_of_the_transferee_ends_the_transfer() -> None:
    """The target of the transfer is no longer a member."""
    node = ready_leader()
    propose(node, REMOVE, 3)
    persist(node)
    node.transfer_leader(3)
    assert node.status().transferee == 3
    acknowledge(node, 2, 2)
    persist(node)
    assert node.status().transferee == 0


def test_applied_changes_are_not_applied_twice() -> None:
    """Changes that are already reflected in the membership at startup are skipped."""
    log = bootstrap_entries([Member(1), Member(2)])
    start = RaftStart(
        hard_state=HardState(1, 0, 2),
        last_index=2,
        term_runs=(TermRun(1, 1),),
        tail=log,
        applied_index=2,
        applied_term=1,
        conf_state=ConfState((2,)),
    )
    node = node_of(start)
    persist(node)
    assert node.status().voters == (2,)


def test_what_follows_a_removal_is_committed_by_those_who_stay() -> None:
    """If the removed member still counted, one of the two remaining members could lack a committed entry.

    That member could then lead on its own if the other one lost its disk.
    """
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    persist(node)
    removal = encode(ConfChange(REMOVE, 3))
    node.propose([(EntryType.CONF_CHANGE, removal), (EntryType.NORMAL, b"put")])
    persist(node)
    acknowledge(node, 3, 3)
    persist(node)
    assert (node.status().voters, node.committed) == ((1, 2), 2)
    acknowledge(node, 3, 2)
    assert node.committed == 3
