"""Tests that a member logs a message if it may have the only copy of acknowledged writes."""

from __future__ import annotations

import pytest
from structlog.testing import capture_logs

from tests.unit.core.raft.nodes import entry, node_of, start_of
from zetcd.actors.raft.history_log import HistoryLog
from zetcd.config import parse_config
from zetcd.messages.raft import Append, Greeting, History, HistoryOrigin


@pytest.mark.parametrize(("commit", "errors"), [(3, 1), (2, 0)])
def test_a_leader_that_contradicts_a_committed_entry_is_reported(commit: int, errors: int) -> None:
    core, log = node_of(start_of(1, 2, 2, commit=commit)), HistoryLog(parse_config(""))
    core.step(Append(2, 1, 3, 3, 3, 3, (entry(4, 3),)))
    with capture_logs() as said:
        for now in (0.0, 5.0, 6.0):
            log.check(core, now)
    assert ["only copy" in each["mend"] for each in said] == [True] * errors


@pytest.mark.parametrize(("fork_index", "warnings"), [(2, 1), (3, 0)])
def test_a_member_that_continued_beyond_a_forced_fork_warns(fork_index: int, warnings: int) -> None:
    core = node_of(start_of(1, 2, 2, commit=3))
    forced = History(9, HistoryOrigin.FORCED, fork_index=fork_index)
    with capture_logs() as said:
        HistoryLog(parse_config("")).removed(core, Greeting(2, 1, 0, forced, 2))
    assert [each["fork_index"] for each in said] == [fork_index] * warnings
