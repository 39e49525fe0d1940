"""Whom a proposal waits for."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from zetcd.gateway.batch_wait import WINDOW_SECONDS, WINDOW_SECONDS_MAX, BatchWait

NOW = 100.0


def follow(wait: BatchWait, answers: int, arrivals: int, now: float) -> None:
    """Let so many requests follow so many answers before the window closes."""
    wait.answered(answers)
    for _ in range(arrivals):
        wait.arrived()
        wait.is_expected(arrivals, now)
    wait.is_expected(arrivals, now + WINDOW_SECONDS)


def test_without_answers_nobody_is_expected() -> None:
    wait = BatchWait()
    wait.arrived()
    assert wait.leave_at(1) == 0
    assert not wait.is_expected(1, NOW)


def test_the_only_client_is_its_own_company() -> None:
    wait = BatchWait()
    wait.answered(1)
    assert wait.is_expected(0, NOW)
    wait.arrived()
    assert not wait.is_expected(1, NOW)


def test_the_first_of_many_waits_for_the_others() -> None:
    wait = BatchWait()
    wait.answered(3)
    waited = []
    for waiting in range(1, 4):
        wait.arrived()
        waited.append(wait.is_expected(waiting, NOW))
    assert waited == [True, True, False]


def test_it_says_when_they_leave_without_being_asked_to() -> None:
    """A gateway does not look at its queue for every request that comes."""
    wait = BatchWait()
    wait.answered(3)
    wait.arrived()
    assert wait.leave_at(1) == 0  # nobody has said yet when the window began
    assert wait.is_expected(1, NOW)
    assert wait.leave_at(1) == NOW + WINDOW_SECONDS
    wait.arrived()
    wait.arrived()
    assert wait.leave_at(3) == 0


def test_it_waits_no_longer_than_the_window() -> None:
    wait = BatchWait()
    wait.answered(3)
    wait.arrived()
    assert wait.is_expected(1, NOW)
    assert wait.leave_at(1) == NOW + WINDOW_SECONDS
    wait.answered(5)
    assert wait.is_expected(1, NOW + WINDOW_SECONDS / 2)
    assert wait.leave_at(1) == NOW + WINDOW_SECONDS
    assert not wait.is_expected(1, wait.leave_at(1))


@pytest.mark.parametrize(
    ("took", "window"), [(0.001, WINDOW_SECONDS), (0.01, 0.01), (3.0, WINDOW_SECONDS_MAX)]
)
def test_the_window_lasts_as_long_as_its_first_answers_took(took: float, window: float) -> None:
    wait = BatchWait()
    wait.answered(3, took)
    wait.answered(3, 5.0)
    wait.arrived()
    assert wait.is_expected(1, NOW)
    assert wait.leave_at(1) == NOW + window


def test_it_learns_that_nobody_follows_and_that_they_follow_again() -> None:
    wait = BatchWait()
    for turn in range(10):
        follow(wait, 10, 0, NOW + turn)
    wait.answered(10)
    wait.arrived()
    assert not wait.is_expected(1, NOW + 20)
    wait.is_expected(1, NOW + 21)
    for turn in range(10):
        follow(wait, 10, 10, NOW + 30 + turn)
    wait.answered(10)
    wait.arrived()
    assert wait.is_expected(1, NOW + 50)


@given(st.lists(st.tuples(st.integers(0, 50), st.integers(0, 50), st.floats(0, 0.01))))
def test_nobody_is_held_longer_than_a_window_after_answers(
    turns: list[tuple[int, int, float]],
) -> None:
    wait, now, asked_to_wait_since = BatchWait(), NOW, float("inf")
    for answers, arrivals, seconds in turns:
        now += seconds
        if answers:
            wait.answered(answers)
        for _ in range(arrivals):
            wait.arrived()
        if wait.is_expected(arrivals, now):
            asked_to_wait_since = min(asked_to_wait_since, now)
            assert now - asked_to_wait_since < WINDOW_SECONDS
            assert now < wait.leave_at(arrivals) <= now + WINDOW_SECONDS
        else:
            asked_to_wait_since = float("inf")
