"""Tests what the raft actor reports about health, and about the index that the store must reach before serving."""

from __future__ import annotations

from dataclasses import replace

from tests.doubles.files import MemoryFileSystem
from tests.unit.actors.memory_cluster import MemoryCluster, MemoryNode
from tests.unit.core.raft.nodes import node_of, persist, start_of
from zetcd.actors.actor import APPLY
from zetcd.actors.raft.health import with_serving_state
from zetcd.health.verdict import Status, codes
from zetcd.health.verdict.assessment import assess
from zetcd.messages.health import ClusterView
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.raft import Append, EntryType, Heartbeat, LogEntry, LogIdentity
from zetcd.runtime.peers.lane_monitor import LinkState
from zetcd.runtime.peers.links import KIND_CONTROL


def serves_from(node: MemoryNode) -> int | None:
    return node.gateway.of(LeaderInfo)[-1].serves_from


def write(node: MemoryNode) -> int:
    """Write a few keys and return the log index of the last write."""
    for number in range(5):
        node.put(b"k%d" % number)
    node.cluster.advance(0.5)
    return node.status().committed


def test_a_founder_serves_only_once_its_log_counts(cluster: MemoryCluster) -> None:
    first = cluster.nodes[0]
    first.start()
    cluster.advance(2.0)
    assert serves_from(first) is None
    for node in cluster.others(first):
        node.start()
    cluster.wait_for_leader()
    cluster.advance(0.5)
    assert serves_from(first) is not None


def test_a_new_log_serves_from_what_the_cluster_had(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    index, lost = write(leader), cluster.others(leader)[0]
    lost.kill()
    lost.disk = MemoryFileSystem()
    lost.start()
    cluster.advance(3.0)
    assert serves_from(lost) >= index


def test_a_member_that_starts_alone_serves_from_what_it_had(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    index = write(leader)
    # The commit index is not persisted until the next entry is written.
    leader.put(b"last")
    for node in cluster.nodes:
        node.kill()
    leader.start()
    cluster.advance(0.5)
    assert index <= serves_from(leader) <= leader.status().applied


def test_a_new_apply_must_get_as_far_as_the_old_one(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    index = write(leader)
    leader.kill(APPLY)
    leader.start(APPLY)
    cluster.settle()
    assert serves_from(leader) == index


def test_a_follower_that_is_heard_but_hears_no_leader_is_not_ok(cluster):
    leader = cluster.start()
    write(leader)
    deaf, other = cluster.others(leader)
    cluster.network.states[leader.id, deaf.id] = LinkState("url", 1, is_closed=True)
    cluster.advance(4.0)
    for node in (leader, other):
        verdict = assess(node.supervisor.of(ClusterView)[-1], 0.0)
        assert (verdict.status, verdict.failures_tolerated) == (Status.AT_RISK, 0)
        (finding,) = verdict.findings
        assert (finding.code, finding.members) == (codes.MEMBER_BEHIND, (f"{deaf.id:x}",))
    cluster.network.states.clear()
    cluster.advance(2.0)
    assert assess(leader.supervisor.of(ClusterView)[-1], 0.0).status is Status.HEALTHY


def test_reports_from_before_an_election_make_no_follower_behind(cluster):
    old = cluster.start()
    write(old)
    cluster.advance(3.0)

    def lose_reports():
        frames = cluster.network.in_flight
        for frame in [each for each in frames if each.kind == KIND_CONTROL]:
            frames.remove(frame)

    cluster.network_filter = lose_reports
    old.kill()
    for node in cluster.others(old):
        cluster.network.states[node.id, old.id] = LinkState("url", 1, is_closed=True)
    leader = cluster.wait_for_leader(but=old)
    cluster.advance(0.7)
    view = leader.supervisor.of(ClusterView)[-1]
    assert {each.leader for each in view.reports} == {old.id}
    assert [each.is_behind for each in view.own.followers if each.id != old.id] == [False]


def test_a_new_log_of_two_voters_serves_only_once_its_admission_is_applied() -> None:
    """The new leader does not know yet that its predecessor, whose disk is lost, committed entry 2."""
    core = node_of(
        replace(start_of(voters=(1, 2)), log_identity=LogIdentity(11, is_recovering=True))
    )
    entries = tuple(
        LogEntry(EntryType.NORMAL, term, index, b"") for index, term in enumerate((4, 4, 5, 5), 1)
    )
    core.step(Append(2, 1, 5, 0, 0, 1, entries))
    persist(core)
    core.step(Heartbeat(2, 1, 5, 1, admitted_log_id=11, admitted_index=4))
    info = with_serving_state(LeaderInfo(5, 2, Role.FOLLOWER, serves_from=None), core)
    assert (core.committed, info.is_recovering, info.serves_from) == (1, False, 4)
