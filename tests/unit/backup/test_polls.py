"""Tests that changes are timestamped regardless of how the object store behaves."""

from __future__ import annotations

from contextlib import closing, suppress
from threading import Event

import pytest

from tests.unit.backup.archives import archive_of
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.polls import POLLS_MAX, Polls
from zetcd.core.archive.committed import ReportedCommit


@pytest.mark.parametrize("begins_at", [1, 25], ids=["fails later", "fails from the start"])
def test_every_second_of_an_outage_can_be_restored(tmp_path, history, begins_at):
    place, away = tmp_path / "archive", tmp_path / "away"
    stored, second, last, archiver = archive_of(place), 0, {}, None
    history.name_history(7)
    polls = Polls(lambda: history.seen()._replace(history=f"{7:016x}"), lambda: second * 1000)
    for second in range(1, 28):
        history.add_entries(1)
        last[second] = history.storage.last_index
        if second in (3, 24):
            place.rename(away) if second == 3 else away.rename(place)
        if second == begins_at:
            archiver = Archiver(history.paths, stored, polls, seconds_max=0.0)
        if archiver is not None and second in (1, 2, 3, 5, 9, 17, 26, 27):
            with suppress(OSError):
                archiver.step(second, second * 1000)
        else:
            polls.poll()
    with closing(archiver):
        assert {
            e: find(stored, RestoreTarget(wall_ms=e * 1000 + 500)).index for e in range(1, 27)
        } == {e: last[e] for e in range(1, 27)}
    assert len(polls.after(0)) == 1, "what is archived is forgotten"


def test_polls_are_bounded_and_those_of_another_history_are_dropped():
    seen = MemberObservation(history="1")
    polls = Polls(lambda: seen)
    for _ in range(9):
        polls.poll()
    assert [each.number for each in polls.after(0)] == [1, 9]
    for index in range(POLLS_MAX + 9):
        seen = MemberObservation(ReportedCommit(1, index), history="1")
        polls.poll()
    assert POLLS_MAX // 2 < len(polls.after(0)) <= POLLS_MAX
    seen = MemberObservation(history="2")
    polls.poll()
    assert [each.observation for each in polls.after(0)] == [seen]


def test_the_member_is_polled_while_the_archiver_does_not():
    asked = Event()
    polls = Polls(lambda: asked.set() or MemberObservation())
    with polls.every_second():
        assert asked.wait(60)
    assert polls.after(0)
