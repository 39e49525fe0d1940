"""Tests that log messages about rejected requests are rate-limited but still count every rejection."""

from __future__ import annotations

import structlog

from zetcd.actors.gateway.refusals import RefusalLog


def test_each_line_counts_the_refusals_since_the_last_one() -> None:
    log = RefusalLog()
    with structlog.testing.capture_logs() as lines:
        for now, count in ((10.0, 2), (11.0, 5), (16.0, 9), (30.0, 9)):
            log.write({"streams": count}, now)
    assert [(line["limit"], line["count"]) for line in lines] == [("streams", 2), ("streams", 7)]
    assert "gateway.streams-max" in lines[0]["advice"]
