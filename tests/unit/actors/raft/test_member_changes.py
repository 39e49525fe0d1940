"""Tests how membership changes are decided and how removed members exit.

The tests use the real raft, wal and apply actors.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable

import pytest

from tests.doubles.files import MemoryFileSystem
from tests.doubles.mailbox import MemoryMailbox
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster, MemoryNode
from tests.unit.telemetry.metrics.values import value_of
from zetcd.actors import apply_actor
from zetcd.actors.actor import APPLY, RAFT
from zetcd.actors.run import ActorContext
from zetcd.errors import (
    ExitCode,
    LearnerNotReady,
    MemberNotFound,
    MemberRemoved,
    NoLeader,
    NotLeader,
    PeerURLExist,
    RequestTooManyRequests,
    TooManyLearners,
    Unhealthy,
)
from zetcd.messages.cluster import Member, PublishRequest
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.node import ChangeMember, ChangeMemberRefused, MemberChanged, Origin
from zetcd.messages.raft import ConfChange, ConfChangeType, Heartbeat, PeerMessage, TimeoutNow
from zetcd.runtime.peers.links import KIND_RAFT

NEW = 0xD
_PEER = UnionDecoder(PeerMessage)


def started(cluster: MemoryCluster) -> MemoryNode:
    """Start all nodes, publish their names, and return the leader."""
    leader = cluster.start()
    # Publish explicitly instead of waiting two seconds for the apply actor to do it.
    for node in cluster.nodes:
        leader.propose(PublishRequest(Member(node.id, node.config.name)))
    cluster.advance(0.5)
    return leader


def ask(node: MemoryNode, kind: ConfChangeType, node_id: int, member: Member | None = None) -> int:
    """Request a membership change through the gateway of ``node``, and return the request id."""
    mailbox = node.gateway.mailbox
    origin = Origin(node.id, GATEWAY.role, 0, mailbox.incarnation)
    node.last_batch_id += 1
    request_id = node.last_batch_id
    context = b"" if member is None else encode(member)
    change = ConfChange(kind, node_id, context, request_id, encode(origin))
    assert mailbox.send(RAFT, ChangeMember(origin, request_id, change))
    node.cluster.settle()
    return request_id


def add(node: MemoryNode, url: str, *, is_learner: bool = True, node_id: int = NEW) -> int:
    kind = ConfChangeType.ADD_LEARNER if is_learner else ConfChangeType.ADD_NODE
    return ask(node, kind, node_id, Member(node_id, "", (url,), is_learner=is_learner))


def remove(node: MemoryNode, removed: MemoryNode) -> int:
    return ask(node, ConfChangeType.REMOVE_NODE, removed.id)


def error_of(node: MemoryNode, request_id: int) -> int:
    """Return the error number with which a change was rejected, or 0 if it was applied."""
    node.cluster.advance(0.1)
    refused = [
        each for each in node.gateway.of(ChangeMemberRefused) if each.request_id == request_id
    ]
    changed = [each for each in node.gateway.of(MemberChanged) if each.request_id == request_id]
    assert len(refused) + len(changed) == 1, (refused, changed)
    return refused[0].error if refused else 0


def remove_leader(node: MemoryNode, leader: MemoryNode) -> None:
    """Remove the leader, retrying on transient errors as a gateway would."""
    for _ in range(50):
        error = error_of(node, remove(node, leader))
        if not error:
            return
        assert error in (NotLeader.number, NoLeader.number, RequestTooManyRequests.number)
    raise AssertionError("the leader stays")


def forget(cluster: MemoryCluster, is_lost: Callable[[PeerMessage], bool]) -> None:
    """Drop the in-flight Raft messages that match ``is_lost``."""
    frames = cluster.network.in_flight
    kept = [
        each for each in frames if each.kind != KIND_RAFT or not is_lost(_PEER.decode(each.body))
    ]
    frames.clear()
    frames.extend(kept)


def is_admission(message: PeerMessage) -> bool:
    return isinstance(message, Heartbeat) and message.admitted_log_id != 0


def ids_of(node: MemoryNode) -> list[int]:
    """Return the member ids known to the apply actor of ``node``."""
    actor = node.actors[APPLY]
    assert isinstance(actor, apply_actor.ApplyActor)
    return [each.id for each in actor._applier.members]


def exit_codes(node: MemoryNode) -> set[ExitCode]:
    """Return the exit codes of the actors that have exited."""
    return {actor.exit_code for actor in node.actors.values() if not actor.is_running}


@pytest.mark.parametrize("is_at_leader", [True, False])
def test_a_member_is_added_whoever_is_asked(cluster: MemoryCluster, is_at_leader: bool) -> None:
    leader = started(cluster)
    node = leader if is_at_leader else cluster.others(leader)[0]
    assert error_of(node, add(node, "tcp://10.0.0.100:2380")) == 0
    cluster.advance(0.5)
    assert all(NEW in ids_of(each) for each in cluster.nodes)
    # The raft actor can now send to the new member, and the wal actor can respond to it.
    assert leader.links.peers[NEW] == ("tcp://10.0.0.100:2380",)


def test_the_leader_says_why_not(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    node = cluster.others(leader)[0]
    assert error_of(node, add(node, "tcp://10.0.0.97:2380")) == PeerURLExist.number
    assert error_of(node, ask(node, ConfChangeType.REMOVE_NODE, 99)) == MemberNotFound.number
    assert error_of(node, add(node, "tcp://10.0.0.100:2380")) == 0
    second = add(node, "tcp://10.0.0.101:2380", node_id=0xE)
    assert error_of(node, second) == TooManyLearners.number
    # The learner has not received any entries yet.
    assert error_of(node, ask(node, ConfChangeType.ADD_NODE, NEW)) == LearnerNotReady.number
    found = leader.raft.metrics()
    assert value_of(found, "etcd_server_learner_promote_failures", LearnerNotReady.text) == 1
    assert value_of(found, "etcd_server_learner_promote_successes") == 0


def test_a_change_waits_for_the_one_before(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    for node in cluster.others(leader):
        node.kill()
    add(leader, "tcp://10.0.0.100:2380")
    assert error_of(leader, add(leader, "tcp://10.0.0.101:2380")) == RequestTooManyRequests.number


def test_without_a_leader_nothing_is_done(cluster: MemoryCluster) -> None:
    for node in cluster.nodes:
        node.start()
    cluster.settle()
    node = cluster.nodes[0]
    assert error_of(node, add(node, "tcp://10.0.0.100:2380")) == NoLeader.number


def test_a_member_that_is_down_can_be_removed_and_then_not_another(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    down, other = cluster.others(leader)
    down.kill()
    cluster.advance(1.5)
    assert error_of(leader, remove(leader, other)) == Unhealthy.number
    assert error_of(leader, remove(leader, down)) == 0
    cluster.advance(1.0)
    assert down.id not in leader.links.peers
    assert other.put(b"k").header.revision == 2


def test_a_member_with_a_new_log_does_not_count_as_there(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    lost, other = cluster.others(leader)
    lost.kill()
    lost.disk = MemoryFileSystem()
    shutil.rmtree(lost.config.data_dir)
    # Drop the leader's messages that would admit the recovering member.
    cluster.network_filter = lambda: forget(cluster, is_admission)
    lost.start()
    cluster.advance(0.5)
    assert error_of(leader, remove(leader, other)) == Unhealthy.number
    cluster.network_filter = lambda: None
    cluster.advance(0.5)
    assert error_of(leader, remove(leader, other)) == 0


def test_a_removed_follower_ends_and_does_not_start_again(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    removed = cluster.others(leader)[0]
    assert error_of(leader, remove(leader, removed)) == 0
    assert removed.id not in ids_of(removed)
    cluster.advance(5.0)
    assert exit_codes(removed) == {ExitCode.REMOVED}
    assert leader.put(b"k").header.revision == 2
    removed.kill()
    mailbox = MemoryMailbox(removed.post, APPLY, removed.next_incarnation())
    setting = ActorContext(removed.config, cluster.clock, mailbox, cluster.context)
    with pytest.raises(MemberRemoved, match="its data directory"):
        apply_actor.build(setting)
    removed.post.remove(APPLY)


def test_a_removed_leader_ends_and_the_others_elect_another(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    other = cluster.others(leader)[0]
    # Send the request through a follower, which also returns the response.
    remove_leader(other, leader)
    # The old leader had already stepped down by the time its removal was proposed.
    assert leader.id not in ids_of(other)
    assert other.info.leader not in (0, leader.id)
    cluster.advance(6.0)
    assert exit_codes(leader) == {ExitCode.REMOVED}
    leader.kill()
    successor = cluster.wait_for_leader(but=leader)
    assert successor.put(b"k").header.revision == 2


def test_a_leader_that_nobody_relieves_is_removed_all_the_same(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    term = leader.info.term
    other, third = cluster.others(leader)
    # Drop the leadership transfer messages so that no follower takes over.
    cluster.network_filter = lambda: forget(
        cluster, lambda message: isinstance(message, TimeoutNow)
    )
    remove_leader(leader, leader)
    assert leader.info.term == term
    cluster.advance(6.0)
    assert exit_codes(leader) == {ExitCode.REMOVED}
    leader.kill()
    assert cluster.wait_for_leader(but=leader) in (other, third)


def test_a_member_that_was_away_when_it_was_removed_is_told_so(cluster: MemoryCluster) -> None:
    leader = started(cluster)
    away = cluster.others(leader)[0]
    away.kill()
    cluster.advance(1.5)
    assert error_of(leader, remove(leader, away)) == 0
    away.start()
    cluster.advance(3.0)
    # The removal is not in the member's own log, so it learned about it from its peers.
    assert exit_codes(away) == {ExitCode.REMOVED}
    assert away.id in ids_of(away)
    assert leader.put(b"k").header.revision == 2


def test_a_leader_whose_removal_is_refused_gives_the_reason_and_keeps_leading(tmp_path) -> None:
    cluster = MemoryCluster(tmp_path, "abcde", "strict-reconfig-check = false")
    leader = started(cluster)
    for each in cluster.others(leader)[:2]:
        each.kill()
    cluster.advance(1.5)
    remove(leader, leader)
    assert "majority" in leader.gateway.of(ChangeMemberRefused)[-1].detail
    assert leader.is_leader
    cluster.close()
