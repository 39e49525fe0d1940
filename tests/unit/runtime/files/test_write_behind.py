"""Tests that a file is flushed to disk incrementally and within the rate limit."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.doubles.files import MemoryFileSystem
from zetcd.config.sections import MIB
from zetcd.runtime.files.write_behind import (
    QUEUED_BYTES_MAX,
    STEP_BYTES_MAX,
    STEP_BYTES_MIN,
    SWEEP_SECONDS,
    SWEEP_STEPS,
    TRANSIT_BYTES_MAX,
    Sweep,
    WriteBehind,
    WriteWindow,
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
    # The single step is submitted as four ranges.
    assert handed_at([100.0, 100.0], 2 * STEP_BYTES_MAX) == ([STEP_BYTES_MAX] * 2, 4)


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


class ModelDisk:
    """A disk that transfers one request at a time, and completes each one a fixed latency later."""

    def __init__(self, latency: float, bandwidth: float) -> None:
        self.latency, self.bandwidth = latency, bandwidth
        self.now = self.free_at = 0.0
        self.size = 0
        self.completions: dict[int, float] = {}
        #: For each request, the number of bytes behind which a sync of the log would have waited.
        self.queued: list[float] = []
        self.window = WriteWindow(lambda: self.now)

    def drop_cache(self, offset: int, size: int) -> None:
        assert offset == self.size
        self.size += size
        self.free_at = max(self.free_at, self.now) + size / self.bandwidth
        self.completions[self.size] = self.free_at + self.latency
        self.queued.append((self.free_at - self.now) * self.bandwidth)

    def wait_for_writeback(self, end: int) -> None:
        self.now = max(self.now, self.completions[end])

    def write(self, mib: int, step: int = MIB) -> float:
        """Continue the file, and return how long that took."""
        began, self.queued = self.now, []
        for _ in range(mib * MIB // step):
            self.window.flush(self, self.size, step)
        return self.now - began


@pytest.mark.parametrize("step", [STEP_BYTES_MIN, MIB + 1, STEP_BYTES_MAX])
def test_high_latency_does_not_limit_a_file_to_one_queue_per_round_trip(step) -> None:
    assert ModelDisk(0.5, 500e6).write(160, step) < 0.5 * 160 / 6


@pytest.mark.parametrize("latency", [0.002, 0.1, 1.0])
def test_the_queue_stays_short_if_bandwidth_is_the_limit(latency) -> None:
    disk = ModelDisk(latency, 10e6)
    disk.write(300)
    assert max(disk.queued) <= QUEUED_BYTES_MAX + 2 * MIB


def test_the_window_follows_a_disk_that_changes() -> None:
    disk = ModelDisk(0.001, 500e6)
    disk.write(300)
    disk.latency = 0.5
    assert disk.write(160) < 0.5 * 160 / 6
    disk.latency, disk.bandwidth = 0.002, 10e6
    disk.write(160)
    assert max(disk.queued) <= TRANSIT_BYTES_MAX + QUEUED_BYTES_MAX + 2 * MIB
    disk.write(50)
    assert max(disk.queued) <= QUEUED_BYTES_MAX + 2 * MIB


def test_a_stall_is_not_mistaken_for_latency() -> None:
    for before in range(15):
        disk = ModelDisk(0.002, 10e6)
        disk.write(before)
        disk.free_at += 30
        disk.write(5)
        disk.write(40)
        assert max(disk.queued) <= QUEUED_BYTES_MAX + 2 * MIB
