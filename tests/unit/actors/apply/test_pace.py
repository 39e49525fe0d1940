"""Tests that work slices fit their time budget regardless of item cost, and are throttled when possible."""

from __future__ import annotations

import pytest

from zetcd.actors.apply.pace import BACKLOG_MAX, SLICE_SECONDS, SlicePacer


@pytest.mark.parametrize("cost", [1e-6, 20e-6, 300e-6])
def test_a_slice_becomes_as_large_as_its_time_allows(cost: float) -> None:
    pace = SlicePacer(10_000)
    for _ in range(20):
        pace.record_slice(0.0, pace.size * cost)
    assert SLICE_SECONDS / 2 < pace.size * cost <= SLICE_SECONDS


def test_a_slice_has_one_thing_at_least_and_no_more_than_it_may() -> None:
    pace = SlicePacer(100)
    for _ in range(20):
        pace.record_slice(0.0, 0.0)
    assert pace.size == 100
    for _ in range(20):
        pace.record_slice(0.0, 5.0)
    assert pace.size == 1


def test_the_rate_is_what_was_asked_for_unless_slices_take_longer() -> None:
    pace = SlicePacer(1000, pause_seconds=0.01)
    pace.due = 100.0
    size = pace.size
    pace.record_slice(100.0, 0.0)
    assert pace.due == pytest.approx(100.0 + 0.01 * size / 1000)
    before = pace.due
    pace.record_slice(100.0, 0.5)
    assert pace.due == before + 0.5


def test_what_a_busy_machine_has_held_up_is_made_up_for_within_limits() -> None:
    pace = SlicePacer(1000, pause_seconds=0.01)
    pace.due = 100.0
    done = 0
    # Even if the task is woken only every 10 ms, it gets as much done as if every slice had run on time.
    for turn in range(100):
        now = 100.0 + turn / 100
        while now >= pace.due:
            done += pace.size
            pace.record_slice(now, 3e-6 * pace.size)
    assert 80_000 < done < 110_000
    # After a long sleep, the task does not try to make up all of the lost time in one burst.
    now, slices = 1000.0, 0
    while now >= pace.due:
        pace.record_slice(now, 3e-6 * pace.size)
        slices += 1
    assert slices < 20


def pause_after_slice(pace: SlicePacer) -> int:
    """Run a slice with a throttle factor of 9, and return the time until the next one, in slice lengths."""
    now = pace.due
    pace.record_slice(now, SLICE_SECONDS, 9.0)
    return round((pace.due - now) / SLICE_SECONDS)


def test_a_task_rests_only_while_it_is_ahead_of_the_writers() -> None:
    pace = SlicePacer(1024)
    assert pause_after_slice(pace) == 10
    pace.record_batch(2 * pace.size)
    assert [pause_after_slice(pace) for _ in range(5)] == [1, 1, 1, 10, 10]


def test_a_task_hurries_for_its_least_patient_client_and_the_next_task_rests_again() -> None:
    pace = SlicePacer(1024)
    pace.stop_pausing_at(15 * SLICE_SECONDS)
    pace.stop_pausing_at(60.0)
    assert [pause_after_slice(pace) for _ in range(3)] == [10, 10, 1]
    pace.record_batch(1_000_000)
    pace.finished()
    assert pause_after_slice(pace) == 10


def test_a_task_that_waits_for_the_disk_blocks_writes_only_when_it_is_far_behind():
    pace = SlicePacer(100)
    pace.record_batch(BACKLOG_MAX)
    assert pace.is_behind
    assert pace.wait_until(7.0)
    assert (pace.is_behind, pace.wake_at()) == (False, 7.0)
    pace.record_slice(7.0, SLICE_SECONDS)
    assert pace.is_behind
    pace.record_batch(8 * BACKLOG_MAX)
    assert not pace.wait_until(8.0)
