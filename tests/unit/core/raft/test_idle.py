from tests.unit.core.raft.nodes import NORMAL, acknowledge, leader_of, of_type, persist
from zetcd.messages.raft import Heartbeat


def idle_leader():
    """Return a leader that has just sent heartbeats and whose followers are fully caught up."""
    node = leader_of(heartbeat_ticks=5, election_ticks=50)
    acknowledge(node, 1, 2)
    acknowledge(node, 1, 3)
    persist(node)
    node.applied(1)
    while not of_type(persist(node), Heartbeat):
        node.tick()
    return node


def test_a_leader_is_idle_until_its_next_heartbeat():
    node = idle_leader()
    for left in (4, 3, 2, 1, 0):
        assert persist(node) == []
        assert node.idle_ticks() == left
        node.tick()
    assert of_type(persist(node), Heartbeat)


def test_it_is_not_idle_while_a_follower_lacks_an_entry():
    node = idle_leader()
    node.propose([(NORMAL, b"x")])
    persist(node)
    assert node.idle_ticks() == 0
    acknowledge(node, 2, 2)
    persist(node)
    node.applied(2)
    assert node.idle_ticks() == 0


def test_it_is_not_idle_while_a_read_waits_for_a_quorum():
    node = idle_leader()
    node.read_index(7)
    persist(node)
    assert node.idle_ticks() == 0
