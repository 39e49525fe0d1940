"""Tests that a gateway detects whether its clients can write, without generating load when it is idle."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.gateway.stage import NODE, TERM, Stage, options_of
from zetcd.errors import (
    CannotEncrypt,
    LeaseNotFound,
    LimitReached,
    PermissionDenied,
    RateLimited,
    RequestTooManyRequests,
    UnknownError,
)
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.backlog import AuditBacklog
from zetcd.gateway.pending import Pending
from zetcd.gateway.writes.write_check import IDLE_SECONDS
from zetcd.health.verdict.evidence import Cause
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.node import LeaderInfo, ProposeRefused, Role
from zetcd.messages.standby import Phase, RoleChanged, StandbyRecord

PUT = PutRequest(b"key", b"value")


class Checked(Stage):
    """A stage that runs the write check once per second. The real actor runs it twice per second."""

    def run(self, seconds, each_second=lambda: None, listeners=""):
        """Run for the given number of seconds and return the result of each check."""
        found = []
        for _ in range(int(seconds)):
            self.turn(1.0)
            found.append(self.gateway.service.write_check.check(self.now, listeners))
            self.turn()
            each_second()
        return [each and each[0] for each in found]

    def put(self, deadline_ms=0):
        self.hello()
        self.request(PUT, deadline_ms=deadline_ms)
        self.turn()
        self.turn(0.05)


def test_an_idle_gateway_probes_rarely_and_makes_no_revision():
    stage = Checked()
    revision = stage.gateway.service.header().revision
    assert not any(stage.run(2 * IDLE_SECONDS + 10, stage.commit))
    assert stage.index == 2
    assert stage.gateway.service.header().revision == revision


def test_real_writes_make_the_probe_needless():
    stage = Checked()
    for _ in range(3):
        stage.put()
        assert not any(stage.run(IDLE_SECONDS / 2, stage.commit))
    assert stage.index == 3


def test_probes_without_an_answer_are_a_failure_until_one_is_answered():
    stage = Checked()
    assert not any(stage.run(IDLE_SECONDS))
    assert stage.run(600)[15:] == [Cause.UNKNOWN] * 585
    assert len(stage.proposals()) < 60, "they become rarer"
    assert stage.run(62, stage.commit)[-1] is None


def test_a_lost_write_is_no_failure_if_the_probe_behind_it_passes():
    stage = Checked()
    stage.run(1)
    stage.put()
    assert len(stage.proposals()) == 1
    assert not any(stage.run(30, stage.commit))
    assert stage.index == 1


@pytest.mark.parametrize("recovery", ["a write", "a probe", "an election"])
def test_writes_that_fail_for_an_unknown_cause_count_though_probes_pass(recovery):
    stage = Checked()

    def fail():
        stage.commit()
        stage.put()
        for each in stage.proposals():
            stage.step_node(ProposeRefused(each.batch_id, UnknownError.number))

    assert stage.run(20, fail)[8:] == [Cause.UNKNOWN] * 12
    if recovery == "a write":
        stage.put()
        stage.commit()
    elif recovery == "an election":
        stage.step_node(LeaderInfo(TERM + 1, NODE + 1, Role.FOLLOWER))
    assert stage.run(8 if recovery == "a probe" else 1, stage.commit)[-1] is None


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (PUT, PermissionDenied),
        (PUT, LimitReached),
        (PUT, RateLimited),
        (PUT, RequestTooManyRequests),
        (PUT, LeaseNotFound),
        (PUT, CannotEncrypt),
        (RangeRequest(b"key"), UnknownError),
    ],
)
def test_errors_that_say_nothing_of_the_writes_of_others_are_no_evidence(request_, error):
    stage = Checked()

    def fail():
        pending = Pending(None, 1, request_, started=stage.now, deadline=stage.now + 7)
        stage.gateway.service.failures.failed(pending, error(), stage.now)

    assert not any(stage.run(20, fail))
    assert not stage.proposals()


def test_a_deadline_that_is_too_short_is_no_evidence():
    stage = Checked()

    def time_out():
        stage.put(deadline_ms=10)
        assert stage.error(stage.next_request_id).text.endswith("timed out")
        stage.commit()

    assert not any(stage.run(20, time_out))


def test_nothing_is_probed_or_counted_without_a_leader():
    stage = Checked(has_leader=False)
    assert not any(stage.run(10, stage.put) + stage.run(IDLE_SECONDS))
    stage.proposals()
    stage.step_node(LeaderInfo(TERM, NODE, Role.LEADER))
    assert not any(stage.run(20))
    assert not stage.proposals()


def test_a_full_store_is_found_without_raising_the_alarm():
    stage = Checked(replace(options_of(), quota_bytes=1))
    assert stage.run(5) == [None, None, Cause.QUOTA, Cause.QUOTA, Cause.QUOTA]
    assert not stage.proposals()


def test_a_required_audit_log_is_checked_without_a_line():
    backlog, lines = AuditBacklog(is_required=True), []
    audit = Audit(
        "node0", read_share=1, random=lambda: 0.0, wall_seconds=lambda: 0.0, backlog=backlog
    )
    stage = Checked(replace(options_of(), audit=audit))

    def write(*, has_failed=False):
        if (batch := audit.take(stage.now)) is not None:
            lines.append(batch.count)
            backlog.written(has_failed=has_failed)

    assert not any(stage.run(10, write))
    assert stage.run(10, lambda: write(has_failed=True))[-1] is Cause.AUDIT
    assert stage.run(2, write)[-1] is None
    assert set(lines) == {0}


def test_a_listener_counts_only_if_it_stays_closed():
    stage = Checked()
    assert not any(stage.run(2, listeners="closed") + stage.run(1))
    assert stage.run(3, listeners="closed")[-1] is Cause.LISTENER


def test_the_limit_on_sessions_is_named_once_it_is_reached():
    stage = Stage(options_of(sessions_max=1))
    assert not stage.gateway.limit_reached()
    stage.hello()
    assert "sessions-max" in stage.gateway.limit_reached()


@pytest.mark.parametrize(("is_standby", "phase"), [(False, Phase.HELD), (True, Phase.ABANDONED)])
def test_a_hold_counts_only_if_it_does_not_end(is_standby, phase):
    stage = Checked()

    def run(seconds, attempt, phase):
        record = StandbyRecord(is_standby, 7, attempt, phase)
        stage.gateway.step_node(RoleChanged(record, 100), stage.now)
        return stage.run(seconds)

    assert not any(run(7, 1, phase) + run(7, 2, phase))
    assert run(5, 2, phase)[-1] is Cause.HELD
    assert not any(run(1, 2, Phase.OPEN))
