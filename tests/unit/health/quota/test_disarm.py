"""Tests that the NOSPACE alarm is disarmed once every member has had free space for a while.

The delay increases each time the alarm recurs.
"""

from __future__ import annotations

from itertools import pairwise

import pytest

from tests.datadriven.health_text import described, view_of
from zetcd.health.quota.disarm import WAIT_SECONDS_MAX, AutoDisarm
from zetcd.health.verdict.roster import roster_of
from zetcd.messages.cluster import AlarmMember, AlarmType


def roster(text):
    return roster_of(view_of(described(text)))


ROOM = roster("a leader alarm=NOSPACE store=79\nb\nc")
FULL = roster("a leader alarm=NOSPACE\nb store=80\nc")
OFF = roster("a leader\nb\nc")


def first_due(disarm, known, start, seconds=700):
    return next((now for now in range(start, start + seconds) if disarm.due(known, now)), None)


@pytest.mark.parametrize(
    "text",
    [
        "a leader alarm=NOSPACE\nb\nc store=80",
        "a leader alarm=NOSPACE\nb\nc learner store=99",
        "a leader alarm=NOSPACE\nb\nc down",
        "a leader alarm=NOSPACE\nb\nc unreported",
        "a leader alarm=NOSPACE\nb\nc store=0",
        "a leader alarm=NOSPACE\nb\nc fails=quota-reached",
        "a alarm=NOSPACE\nb\nc",
        "a leader alarm=CORRUPT\nb\nc",
    ],
)
def test_it_stays_on_unless_every_member_is_known_to_have_room(text):
    assert first_due(AutoDisarm(), roster(text), 0, 20) is None


def test_every_nospace_goes_off_and_no_other_alarm():
    known = roster("a leader alarm=NOSPACE\nb alarm=NOSPACE,CORRUPT\nc\nd unstarted learner")
    disarm = AutoDisarm()
    assert disarm.due(known, 0) == ()
    assert disarm.due(known, 5) == tuple(AlarmMember(e, AlarmType.NOSPACE) for e in (0xA1, 0xA2))


def test_room_must_last():
    disarm = AutoDisarm()
    assert not any(disarm.due(FULL if now % 4 == 3 else ROOM, now) for now in range(40))
    assert first_due(disarm, ROOM, 40) == 45


@pytest.mark.parametrize("sees_it_off", [True, False])
def test_an_alarm_that_comes_back_at_once_stays_longer_each_time(sees_it_off):
    disarm, times = AutoDisarm(), [0]
    for _ in range(9):
        times.append(first_due(disarm, ROOM, times[-1]))
        if sees_it_off:
            disarm.due(OFF, times[-1])
    waits = [later - earlier for earlier, later in pairwise(times)]
    assert waits == [5, 10, 20, 40, 80, 160, 320, 600, 600]
    disarm.due(OFF, times[-1])
    later = times[-1] + int(WAIT_SECONDS_MAX)
    assert first_due(disarm, ROOM, later) == later + 5


def test_a_member_waits_longer_also_when_another_one_has_disarmed():
    disarm = AutoDisarm()
    assert first_due(disarm, ROOM, 0, 4) is None
    disarm.due(OFF, 4)
    assert first_due(disarm, ROOM, 5) == 15
