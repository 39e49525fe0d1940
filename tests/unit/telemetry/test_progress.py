"""Tests for reporting the progress of long-running work."""

from __future__ import annotations

import structlog
from structlog.testing import capture_logs

from tests.doubles.clock import ManualClock
from zetcd.telemetry.progress import LOG_SECONDS, ProgressLog, StartProgress


def test_only_long_work_is_logged_and_only_now_and_then() -> None:
    clock = ManualClock()
    progress = ProgressLog(clock.now)
    structlog.reset_defaults()
    with capture_logs() as lines:
        progress.record("short", 1, 2)
        progress.end()
        clock.advance(2 * LOG_SECONDS)
        for done in range(10):
            progress.record("long", done, 10)
            clock.advance(LOG_SECONDS / 4)
    assert [(each["event"], each["percent"]) for each in lines] == [("long", 40), ("long", 80)]
    assert progress.facts() == (("progress", "long: 90%"),)


def test_the_supervisor_sees_how_far_a_start_has_got_until_it_ends(tmp_path) -> None:
    actor, supervisor = (StartProgress(str(tmp_path), ManualClock().now) for _ in range(2))
    actor.record("loading", 1, 4)
    assert supervisor.read() == "loading: 25%"
    actor.end()
    assert (supervisor.read(), list(tmp_path.iterdir())) == ("", [])
