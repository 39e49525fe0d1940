"""Tests where a recovery starts, whatever the clock shows."""

import pytest

from zetcd.common.revisions import MOVE, Recovery

NOW = 1_800_000_000
YEAR = 366 * 86_400
KINDS = [Recovery(), Recovery(1_000), MOVE]


@pytest.mark.parametrize("first", KINDS)
@pytest.mark.parametrize("second", KINDS)
def test_a_second_recovery_starts_above_the_elections_of_the_first(first, second):
    reached = first.start(7, 5, NOW).term + 30
    assert second.start(7, 5, NOW + 60).term > reached > 10**6


def test_a_copy_that_is_just_ahead_of_the_clock_does_not_lift_the_term_above_later_floors():
    ahead = MOVE.start(7, 5, NOW).term + 3
    assert ahead < MOVE.start(7, ahead, NOW).term < MOVE.start(7, 5, NOW + 10).term


@pytest.mark.parametrize(
    ("term", "now"), [(5, 0), (5, 1_767_225_610), (10**8, NOW), (2 * 10**9, 10**12), (2**40, NOW)]
)
def test_a_wrong_clock_leaves_room_for_elections_that_the_copy_missed(term, now):
    assert MOVE.start(7, term, now).term == term + 1_000


@pytest.mark.parametrize("now", [NOW + 50 * YEAR, 10**12])
def test_terms_fit_into_31_bits(now):
    assert MOVE.start(7, 5, now).term < 2**31 - 10**8


def test_only_a_move_keeps_the_revision_and_the_leases():
    starts = [each.start(7, 5, NOW) for each in KINDS]
    assert [(e.revision > 7, e.ends_leases) for e in starts] == [(True, True)] * 2 + [
        (False, False)
    ]
