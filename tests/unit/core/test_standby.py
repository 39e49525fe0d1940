"""Tests for cluster role transitions."""

from __future__ import annotations

import pytest

from zetcd.core.standby import ClientMode, client_mode, switch
from zetcd.messages.standby import Phase, StandbyRecord, SwitchRequest
from zetcd.messages.standby import SwitchAction as Do

PEER, MEMBERS, REVISION = 7, (1, 2), 40
STANDBY, PRIMARY = StandbyRecord(is_standby=True, peer=PEER), StandbyRecord()
HOLD = SwitchRequest(Do.HOLD, 1, PEER)
CONFIRMS = [SwitchRequest(Do.CONFIRM, 1, PEER, member_id=each) for each in MEMBERS]
ABANDON, RESUME = SwitchRequest(Do.ABANDON, 1, PEER), SwitchRequest(Do.RESUME, 1, PEER)
PROMOTE, DEMOTE = (SwitchRequest(each, 1, PEER, REVISION) for each in (Do.PROMOTE, Do.DEMOTE))


def after(record, *requests):
    for request in requests:
        record, refusal = switch(record, request, MEMBERS, REVISION)
        assert refusal == ""
    return record


@pytest.mark.parametrize(
    ("record", "requests", "words"),
    [
        (STANDBY, [HOLD, HOLD], "is in the held phase (cutover attempt 1)"),
        (STANDBY, [SwitchRequest(Do.HOLD, 1, 8)], "follows cluster 7, not 8"),
        (STANDBY, [HOLD, CONFIRMS[0], PROMOTE], "members 2 have not confirmed"),
        (STANDBY, [HOLD, *CONFIRMS, SwitchRequest(Do.PROMOTE, 1, PEER, 41)], "not at 41"),
        (STANDBY, [HOLD, *CONFIRMS, ABANDON, PROMOTE], "is in the abandoned phase"),
        (STANDBY, [HOLD, RESUME], "is in the held phase"),
        (STANDBY, [HOLD, ABANDON, RESUME, HOLD], "must be above 1"),
        (STANDBY, [HOLD, ABANDON, RESUME, SwitchRequest(Do.HOLD, 2, PEER), CONFIRMS[0]], "be 2"),
        (STANDBY, [HOLD, *CONFIRMS, PROMOTE, ABANDON], "is a primary"),
        (PRIMARY, [RESUME, HOLD], "must be above 1"),
        (PRIMARY, [HOLD, SwitchRequest(Do.RESUME, 1, 8)], "is held by cluster 7"),
        (PRIMARY, [HOLD, RESUME, DEMOTE], "is in the open phase"),
        (PRIMARY, [SwitchRequest(Do.FORCE)], "is a primary"),
    ],
)
def test_a_late_or_foreign_request_changes_nothing(record, requests, words):
    before = after(record, *requests[:-1])
    unchanged, refusal = switch(before, requests[-1], MEMBERS, REVISION)
    assert unchanged == before
    assert words in refusal


def test_two_clusters_exchange_their_roles():
    assert after(STANDBY, HOLD, *CONFIRMS, PROMOTE) == StandbyRecord(False, PEER, 1, revision=40)
    assert after(PRIMARY, HOLD, DEMOTE) == StandbyRecord(True, PEER, 1, revision=40)


def test_force_promotes_in_any_phase():
    forced = after(STANDBY, HOLD, ABANDON, SwitchRequest(Do.FORCE, 1, PEER))
    assert (forced.is_standby, forced.phase, forced.is_forced) == (False, Phase.OPEN, True)


def test_clients_are_passed_only_by_a_current_standby_that_was_never_promoted():
    promoted = after(STANDBY, HOLD, *CONFIRMS, PROMOTE)
    demoted = after(promoted, *(SwitchRequest(each, 2, PEER, 40) for each in (Do.HOLD, Do.DEMOTE)))
    assert client_mode(STANDBY, is_current=True) is ClientMode.PASSED
    assert client_mode(STANDBY, is_current=False) is ClientMode.WAITING
    for record in (PRIMARY, after(STANDBY, HOLD), after(STANDBY, HOLD, ABANDON)):
        assert client_mode(record, is_current=True) is ClientMode.WAITING
    for record in (promoted, demoted):
        assert client_mode(record, is_current=True) is ClientMode.SERVED
