"""Tests that a warning is logged when a member receives messages from a peer but cannot connect to it."""

from __future__ import annotations

from collections.abc import Container

import pytest
from structlog.testing import capture_logs

from zetcd.actors.raft.peer_log import PeerLog
from zetcd.messages.cluster import Member


@pytest.mark.parametrize(
    ("heard_until", "connected", "warned_at"),
    [
        pytest.param(40, (), [10], id="blocked"),
        pytest.param(40, range(9, 40), [], id="slow to connect"),
        pytest.param(3, range(3), [], id="stopped"),
        pytest.param(40, range(15, 20), [10, 30], id="blocked twice"),
    ],
)
def test_a_blocked_direction_is_logged_once(
    heard_until: int, connected: Container[int], warned_at: list[int]
) -> None:
    members = [Member(id=each, name=f"node{each}", peer_urls=()) for each in (1, 2)]
    log, found = PeerLog(silent_seconds=2, connect_seconds=10), []
    for now in range(40):
        with capture_logs() as lines:
            log.check(members, {2: min(now, heard_until)}, now)
            lines.clear()
            log.check_connections(members, lambda _, now=now: now in connected, now)
        found += [(now, each["log_level"], each["peer_name"]) for each in lines]
    assert found == [(now, "warning", "node2") for now in warned_at]
