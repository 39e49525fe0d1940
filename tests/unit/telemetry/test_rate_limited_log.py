"""Tests that repeated warnings are rate limited."""

from __future__ import annotations

import structlog
from structlog.testing import capture_logs

from zetcd.telemetry.rate_limited_log import WARNINGS_MAX, RateLimitedLog


def test_the_same_trouble_of_the_same_one_is_told_once_in_a_while() -> None:
    structlog.reset_defaults()
    with capture_logs() as logs:
        limited = RateLimitedLog()
        for now, whose in ((0.0, "a"), (1.0, "a"), (1.0, "b"), (4.9, "a"), (5.1, "a")):
            limited.warn("refused", OSError("no"), now, whose, peer=f"{whose} at {now}")
        limited.warn("refused", "another reason", 5.2, "a", peer="a at 5.2")
    assert [(each["peer"], each["error"]) for each in logs] == [
        ("a at 0.0", "no"),
        ("b at 1.0", "no"),
        ("a at 5.1", "no"),
        ("a at 5.2", "another reason"),
    ]


def test_a_flood_from_many_addresses_is_counted_instead_of_logged() -> None:
    structlog.reset_defaults()
    with capture_logs() as logs:
        limited = RateLimitedLog()
        for number in range(1_000):
            limited.warn("refused", "no", 0.0, str(number))
        assert len(logs) == WARNINGS_MAX
        limited.warn("refused", "no", 5.0, "0")
    assert logs[-1]["omitted_before"] == 1_000 - WARNINGS_MAX
