"""Tests that a file is flushed to disk incrementally and within the rate limit."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.doubles.files import MemoryFileSystem
from zetcd.runtime.files.write_behind import (
    STEP_BYTES_MAX,
    STEP_BYTES_MIN,
    SWEEP_SECONDS,
    SWEEP_STEPS,
    Sweep,
    WriteBehind,
)


def handed_at(times: list[float], file_bytes: int) -> tuple[list[int], int]:
    """Return the total bytes submitted for writeback at each time, and the number of calls made.

    The rate is limited to one minimum-size step per second.
    """
    system = MemoryFileSystem()
    system.make_directory("/d")
    file = system.open("/d/file", is_new=True)
    file.preallocate(file_bytes)
    behind, handed = WriteBehind(file, STEP_BYTES_MIN, 0.0), []
    for now in times:
        behind.advance(now)
        handed.append(behind.submitted_bytes)
    return handed, system.calls.get("drop_cache", 0)


def test_it_keeps_to_its_rate() -> None:
    handed, calls = handed_at([0.5, 1.0, 1.5, 3.0], 4 * STEP_BYTES_MIN)
    assert handed == [0, STEP_BYTES_MIN, STEP_BYTES_MIN, 3 * STEP_BYTES_MIN]
    assert calls == 2


def test_a_long_rest_is_not_made_up_for_at_once() -> None:
    assert handed_at([100.0, 100.0], 2 * STEP_BYTES_MAX) == ([STEP_BYTES_MAX] * 2, 1)


def test_it_stays_behind_the_writer() -> None:
    assert handed_at([5.0, 9.0], STEP_BYTES_MIN + 1) == ([STEP_BYTES_MIN + 1] * 2, 1)


def steps_of_a_pass(sweep: Sweep, now: float) -> int:
    """Run one pass of the sweep and return the number of steps, excluding the first."""
    sweep.advance(now)
    steps = 0
    while sweep.wake_at() < float("inf"):
        assert sweep.wake_at() < now + SWEEP_SECONDS
        sweep.advance(sweep.wake_at())
        steps += 1
    return steps


@pytest.mark.parametrize(("size", "steps"), [(3 << 20, 2), (8 << 30, SWEEP_STEPS - 1)])
def test_a_pass_covers_the_file_in_a_bounded_number_of_steps(tmp_path: Path, size, steps) -> None:
    file = tmp_path / "store"
    file.touch()
    os.truncate(file, size)
    sweep = Sweep(file)
    assert steps_of_a_pass(sweep, 1.0) == steps
    assert sweep.offset >= size


def test_only_a_changed_file_is_passed_over_again_and_not_too_soon(tmp_path: Path) -> None:
    file = tmp_path / "store"
    sweep = Sweep(file)
    assert steps_of_a_pass(sweep, 0.0) == 0
    file.write_bytes(bytes(2 << 20))
    assert steps_of_a_pass(sweep, 10.0) == 1
    assert steps_of_a_pass(sweep, 20.0) == 0
    os.utime(file, ns=(1, 1))
    assert steps_of_a_pass(sweep, 21.0) == 0
    assert steps_of_a_pass(sweep, 30.0) == 1
