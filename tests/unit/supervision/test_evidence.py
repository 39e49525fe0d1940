"""Tests that the supervisor detects gateways that are down and an archiver that is dead or lagging."""

from __future__ import annotations

import time

import pytest

from zetcd.core.archive.growth import Rivalry
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.core.repair.policy import Suspicion
from zetcd.health.verdict.evidence import Cause
from zetcd.messages.health import ArchiveCondition, ReplicatorReport, StandbyCondition, WriteFailure
from zetcd.messages.state import (
    GatewayActorState,
)
from zetcd.supervision.evidence import ArchiverMonitor, GatewayFailures, ReplicatorMonitor

CURRENT = ArchiveCondition()


def test_a_gateway_counts_as_down_only_if_it_has_served_and_does_not_return():
    failures = GatewayFailures()
    for now, state in ((0, None), (60, None), (61, GatewayActorState()), (63, None)):
        assert failures.collect({"gateway-0": state}, now) == ()
    assert [each.cause for each in failures.collect({"gateway-0": None}, 66)] == [Cause.LISTENER]
    failure = WriteFailure("gateway-0", Cause.AUDIT)
    found = failures.collect({"gateway-0": GatewayActorState(write_failure=failure)}, 67)
    assert found == (failure,)


def after(watch, seconds, lag=0.0, every=0.0):
    for now in range(seconds + 1):
        if every:
            watch.record_poll(every, now)
        found = watch.condition(lag, now)
    return found


def test_a_member_without_an_archive_has_no_condition():
    assert after(ArchiverMonitor(lambda: None), 60, lag=None) is None


@pytest.mark.parametrize(
    ("ended", "archived", "window_start", "is_suspect"),
    [
        (None, 7, 2000, True),
        (1000, 7, 999, True),
        (1000, 7, 0, True),
        (1000, 7, 1001, False),
        (1000, 6, 999, False),
        (None, 6, 999, False),
    ],
)
def test_a_folder_is_suspect_while_its_window_can_hold_a_wrong_entry(
    ended, archived, window_start, is_suspect
):
    watch = ArchiverMonitor(lambda: ArchiveSummary(window_start, folder="a-1"))
    watch.record_suspicions([Suspicion(7, ended)], archived)
    assert after(watch, 1) == ArchiveCondition(own_folder="a-1", is_suspect=is_suspect)


def test_a_dead_archiver_is_noticed_without_writes_and_after_a_restart():
    watch = ArchiverMonitor(lambda: ArchiveSummary(every_seconds=10))
    assert after(watch, 19) == CURRENT
    assert watch.condition(0, 20) == ArchiveCondition(silent_seconds=20)
    watch.record_poll(10, 21)
    assert watch.condition(0, 21) == CURRENT


def test_a_failed_proof_is_reported_until_one_passes():
    summaries = [ArchiveSummary(proof_time=5)]
    watch = ArchiverMonitor(lambda: summaries[-1])
    assert after(watch, 1, every=10).has_failed_proof
    summaries.append(ArchiveSummary(proof_time=6, proved_revision=9))
    assert watch.condition(0, 2) == CURRENT


def test_a_pause_of_the_member_is_not_taken_for_one_of_the_archiver():
    watch = ArchiverMonitor(lambda: None)
    assert after(watch, 3, every=10) == watch.condition(0, 100) == CURRENT


@pytest.mark.parametrize(
    ("summary", "every", "in_time", "late"),
    [
        (None, 10, 29, 30),
        (ArchiveSummary(every_seconds=10), 600, 600, 700),
        (ArchiveSummary(every_seconds=0), 0, 25 * 3600, 27 * 3600),
        (ArchiveSummary(), 0, 300, 400),
    ],
    ids=["never written", "slow by choice", "once a day", "earlier version"],
)
def test_how_long_a_change_may_wait_follows_the_archiver(summary, every, in_time, late):
    assert after(ArchiverMonitor(lambda: summary), 60, in_time, every) == CURRENT
    assert after(ArchiverMonitor(lambda: summary), 60, late, every) == ArchiveCondition(late)


def test_a_replicator_that_falls_silent_counts_as_absent_and_its_lag_grows():
    watch = ReplicatorMonitor()
    assert watch.condition("open", 0).replicator.obstacle == "standby-no-replicator"
    watch.record_report(ReplicatorReport(30), 1)
    assert watch.condition("held", 10) == StandbyCondition("held", ReplicatorReport(30))
    assert watch.condition("open", 21).replicator == ReplicatorReport(
        20_030, "standby-no-replicator"
    )
    assert watch.condition("", 22) is None


@pytest.mark.parametrize(("age", "reported"), [(0, "a-1"), (601, "")])
def test_evidence_of_a_replaced_cluster_expires_without_the_archiver(age, reported):
    summary = ArchiveSummary(rivalry=Rivalry("a-1", "b-1", int(time.time() - age) * 1000))
    assert after(ArchiverMonitor(lambda: summary), 1).replaced_folder == reported
