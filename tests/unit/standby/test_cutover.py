"""Tests for the conditions that end a cutover attempt.

Event orderings are tested in `tests/search/test_cutover.py`.
"""

from __future__ import annotations

import pytest

from tests.unit.standby.statuses import status
from zetcd.messages.standby import Outcome, StandbyRecord
from zetcd.standby.cutover import Attempt, CutoverStep, SourceState, begin, settle


def test_an_attempt_names_the_member_that_does_not_confirm():
    waiting = Attempt(1, 7, CutoverStep.CONFIRM).after(status(confirmed=(1,)))
    assert (waiting.step, waiting.reason) == (CutoverStep.CONFIRM, "no confirmation from b")
    assert waiting.after(status(confirmed=(1, 2))).step is CutoverStep.FENCE


@pytest.mark.parametrize(
    ("outcome", "is_second"), [(Outcome.REFUSED, True), (Outcome.UNKNOWN, False)]
)
def test_only_a_refused_hold_is_left_to_another_command(outcome, is_second):
    ended = Attempt(1, 7).after(status(outcome))
    assert (ended.step, ended.is_second) == (CutoverStep.END, is_second)


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (SourceState(9), "this attempt's write fence is not in place on the source"),
        (SourceState(10, (1,)), "revision changed from 9 to 10"),
        (SourceState(9, (1,), ("NOSPACE",)), "NOSPACE"),
    ],
)
def test_a_source_that_is_not_as_it_was_fenced_ends_the_attempt(state, reason):
    ended = Attempt(1, 7, CutoverStep.VERIFY, last=9).after(state)
    assert ended.step is CutoverStep.END
    assert reason in ended.reason


def test_no_attempt_begins_behind_the_fence_of_another():
    record = StandbyRecord(is_standby=True, peer=7, attempt=2)
    assert begin(record, SourceState(9, attempt=4)) == Attempt(5, 7)
    assert begin(record, SourceState(9, (3,), attempt=3)) is None


def test_a_forced_promotion_leaves_the_source_held():
    assert settle(StandbyRecord(attempt=1, revision=9, is_forced=True), (1,)) == ()


@pytest.mark.parametrize(
    ("state", "has_stopped"),
    [
        (SourceState(9, (1,)), True),
        (SourceState(12, is_standby=True), True),
        (SourceState(9, (), ("NOSPACE",)), False),
        # etcd 3.5 continues to list a fence even after another alarm has lifted it.
        (SourceState(10, (1,)), False),
    ],
)
def test_a_cutover_is_done_only_if_its_source_has_stopped(state, has_stopped):
    assert state.has_stopped_at(9) is has_stopped
