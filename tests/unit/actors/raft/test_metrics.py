"""Tests the metrics that the raft actor reports at /metrics."""

from __future__ import annotations

from collections import deque

import pytest

from tests.unit.telemetry.metrics.values import count_of, value_of
from zetcd.actors.actor import RAFT
from zetcd.actors.raft.metrics import RaftMetrics
from zetcd.core.raft.status import CoreStatus
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.raft import Heartbeat, HeartbeatResp

OWN, OTHER, THIRD = 0xA, 0xB, 0xC
HEARTBEAT = Heartbeat(OWN, OTHER, 1, 0)
ANSWER = HeartbeatResp(OTHER, OWN, 1)
ROUND_TRIP = "etcd_network_peer_round_trip_time_seconds"


def status_of(role: Role = Role.LEADER, leader: int = OWN) -> CoreStatus:
    return CoreStatus(
        node_id=OWN,
        term=1,
        vote=OWN,
        leader=leader,
        role=role,
        first_index=1,
        last_index=9,
        durable_index=9,
        committed=8,
        applying=8,
        applied=8,
        voters=(OWN, OTHER, THIRD),
        learners=(),
        is_learner=False,
        is_member=True,
        transferee=0,
        pending_conf_index=0,
        unstable_bytes=0,
        uncommitted_bytes=0,
        tail_bytes=0,
        unstable_ticks=0,
        is_storage_stalled=False,
        is_fit=True,
    )


def new_metrics() -> RaftMetrics:
    metrics = RaftMetrics(OWN, active_seconds=1.0)
    metrics.set_members((OWN, OTHER, THIRD))
    return metrics


def test_leadership() -> None:
    metrics = new_metrics()
    nobody, first = LeaderInfo(1, 0, Role.FOLLOWER), LeaderInfo(1, OTHER, Role.FOLLOWER)
    for before, after in (
        (nobody, first),
        (first, first),
        (first, nobody),
        (nobody, LeaderInfo(2, OWN, Role.LEADER)),
    ):
        metrics.record_leader_change(before, after)
    found = metrics.samples(status_of(), 0.0)
    assert value_of(found, "etcd_server_leader_changes_seen_total") == 2
    assert value_of(found, "etcd_server_has_leader") == 1
    assert value_of(found, "etcd_server_is_leader") == 1
    assert value_of(found, "etcd_server_proposals_committed_total") == 8
    lost = metrics.samples(status_of(Role.FOLLOWER, 0), 0.0)
    assert value_of(lost, "etcd_server_has_leader") == 0
    assert value_of(lost, "etcd_server_is_leader") == 0


def test_bytes_and_failures_of_each_peer() -> None:
    metrics = new_metrics()
    metrics.sent(HEARTBEAT, OTHER, 100, is_sent=True)
    metrics.sent(HEARTBEAT, OTHER, 100, is_sent=False)
    metrics.sent(ANSWER, THIRD, 7, is_sent=True)
    metrics.received(OTHER, 30, 1.0)
    found = metrics.samples(status_of(), 1.5)
    assert value_of(found, "etcd_network_peer_sent_bytes_total", "b") == 100
    assert value_of(found, "etcd_network_peer_sent_failures_total", "b") == 1
    assert value_of(found, "etcd_server_heartbeat_send_failures_total") == 1
    assert value_of(found, "etcd_network_peer_sent_bytes_total", "c") == 7
    assert value_of(found, "etcd_network_peer_received_bytes_total", "b") == 30
    assert value_of(found, "etcd_network_active_peers", "a", "b") == 1
    assert value_of(found, "etcd_network_active_peers", "a", "c") == 0
    later = metrics.samples(status_of(), 2.5)
    assert value_of(later, "etcd_network_active_peers", "a", "b") == 0
    assert value_of(later, "etcd_network_known_peers", "a", "b") == 1
    assert value_of(later, "etcd_network_known_peers", "a", "a") == 1


@pytest.mark.parametrize("seconds", [0.0, 0.4])
def test_every_member_measures_round_trips_even_beyond_the_heartbeat_interval(cluster, seconds):
    cluster.wall_seconds = cluster.clock.now
    leader = cluster.start()
    on_the_way = deque()

    def delay():
        frames, now = cluster.network.in_flight, cluster.clock.now()
        on_the_way.extend((now + seconds / 2 - 1e-6, each) for each in frames)
        frames.clear()
        while on_the_way and on_the_way[0][0] <= now:
            cluster.network.deliver(on_the_way.popleft()[1])

    cluster.network_filter = delay
    cluster.advance(10.0)
    one, two = cluster.others(leader)
    for node in (leader, one):
        found, peer = node.raft.metrics(), f"{two.id:x}"
        mean = value_of(found, ROUND_TRIP, peer) / count_of(found, ROUND_TRIP, peer)
        assert mean == pytest.approx(seconds, abs=0.1)


def test_a_member_without_its_log_has_no_leader(cluster):
    node = cluster.nodes[0]
    node.start(RAFT)
    assert value_of(node.raft.metrics(), "etcd_server_has_leader") == 0


def test_members_that_are_gone_are_not_shown() -> None:
    metrics = new_metrics()
    metrics.received(OTHER, 30, 1.0)
    metrics.set_members((OWN, THIRD))
    names = {each.labels for each in metrics.samples(status_of(), 1.0)}
    assert ("a", "c") in names
    assert ("a", "b") not in names


def test_ticks_and_reads() -> None:
    metrics = new_metrics()
    metrics.record_tick(0.002)
    metrics.record_tick(-0.001)
    metrics.read_failed()
    found = metrics.samples(status_of(), 1.0)
    assert count_of(found, "zetcd_raft_tick_lateness_seconds") == 2
    assert value_of(found, "etcd_server_read_indexes_failed_total") == 1
