"""Tests that the supervisor summarizes its node's health and never bases a verdict on a stale view."""

from __future__ import annotations

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.config import config_from_table
from zetcd.health import Status, Writes
from zetcd.messages.cluster import AlarmAction, AlarmMember, AlarmRequest, AlarmType
from zetcd.messages.node import MetricSample
from zetcd.messages.state import (
    ActorStates,
    ApplyActorState,
    CertificateFile,
    PeerTlsActorState,
    WalActorState,
)
from zetcd.supervision.health import NodeHealth, verdict_metrics

VIEW = view_of(described("a leader\nb\nc"))


def health():
    return NodeHealth(config_from_table({}))


def test_a_silent_raft_makes_the_verdict_unknown():
    node = health()
    assert node.verdict(0, NOW).status is Status.UNKNOWN
    node.record_view(VIEW, ActorStates(), {}, 10)
    assert node.verdict(11, NOW).status is Status.HEALTHY
    assert "unresponsive for 9 s" in node.verdict(19, NOW).summary


def test_alarms_and_certificates_come_from_the_actors_states():
    node = health()
    states = ActorStates(
        apply=ApplyActorState(alarms=(AlarmMember(0xA1, AlarmType.NOSPACE),)),
        peer_tls=PeerTlsActorState((CertificateFile("peer", "cert-file", NOW),)),
    )
    condition = node.record_view(VIEW, states, {}, 0)
    assert condition.alarms == (AlarmMember(0xA1, AlarmType.NOSPACE),)
    assert condition.certificates == (("peer cert-file", NOW),)
    verdict = node.verdict(0, NOW)
    assert verdict.writes is Writes.REFUSED
    assert MetricSample("zetcd_cluster_status", 1, ("unavailable",)) in verdict_metrics(verdict)
    assert MetricSample("zetcd_cluster_writable", 0) in verdict_metrics(verdict)


def test_only_a_member_with_the_setting_disarms_nospace():
    states = ActorStates(
        apply=ApplyActorState(used_bytes=4096, alarms=(AlarmMember(0xA2, AlarmType.NOSPACE),))
    )

    def requests(node):
        found = []
        for now in range(8):
            node.record_view(VIEW, states, {}, now)
            found += node.disarms(now)
        return found

    assert requests(health()) == []
    assert requests(NodeHealth(config_from_table({"auto-disarm-nospace": True}))) == [
        AlarmRequest(AlarmAction.DEACTIVATE, 0xA2, AlarmType.NOSPACE)
    ]


def test_restarts_and_slow_fsyncs_are_forgotten_in_time():
    node = health()

    def at(now, restarts, seconds, count):
        wal = WalActorState(fsync_count=count, fsync_seconds=seconds)
        condition = node.record_view(VIEW, ActorStates(wal=wal), {"apply-0": restarts}, now)
        return condition.restarts, condition.fsync_ms

    assert at(0, 0, 0, 0) == ((), 0)
    assert at(10, 1, 2, 2) == ((("apply-0", 1),), 0)
    assert at(40, 3, 4, 20) == ((("apply-0", 3),), 200)
    assert at(1000, 3, 4, 20) == ((), 0)
