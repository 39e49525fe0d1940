"""Tests that the connection for log entries is replaced if it is dead, but not if it is merely slow."""

from __future__ import annotations

from zetcd.actors.raft.stalls import Stalls
from zetcd.core.raft.status import UnackedAppend
from zetcd.runtime.peers.times import PeerTimeouts


def replacements(awaited_at) -> list[int]:
    stalls = Stalls(PeerTimeouts())
    return [now for now in range(60) if stalls.overdue(awaited_at(now), now)]


def test_an_unanswered_probe_gets_new_connections_at_growing_intervals() -> None:
    assert replacements(lambda _: [UnackedAppend(2, 7, 8, 0)]) == [3, 9, 21, 45]


def test_large_messages_on_a_thin_line_keep_their_connection() -> None:
    assert not replacements(lambda now: [UnackedAppend(2, now // 20, now // 20 + 1, 1_500_000)])


def test_a_follower_that_receives_but_cannot_sync_keeps_its_connection() -> None:
    assert not replacements(lambda now: [UnackedAppend(2, 7, 8 + now, 100)])


def test_time_counts_only_while_an_answer_is_awaited() -> None:
    assert not replacements(lambda now: [UnackedAppend(2, 7, 8, 0)] if now % 3 else [])
