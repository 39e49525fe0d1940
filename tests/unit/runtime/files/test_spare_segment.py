"""Tests for the pace at which a spare segment is filled, against a model of a disk."""

import pytest

from zetcd.runtime.files.spare_segment import STEP_BYTES_MAX, FillPacer


def steps(latency, bandwidth, log_rate):
    pace, times = FillPacer(latency, log_rate), []
    while len(times) < 30 and not pace.is_bandwidth_low:
        times.append(latency + pace.step_bytes / bandwidth)
        pace.record_write(times[-1])
    return pace, times


def test_steps_grow_if_only_latency_limits_the_disk():
    pace, _ = steps(0.1, 1e9, 20e6)
    assert pace.step_bytes == STEP_BYTES_MAX
    assert not pace.is_bandwidth_low


@pytest.mark.parametrize("bandwidth", [2e6, 10e6, 100e6])
def test_a_step_occupies_the_disk_for_one_latency_at_most(bandwidth):
    pace, times = steps(0.1, bandwidth, 1e5)
    assert max(times[2:]) <= 0.2
    assert not pace.is_bandwidth_low


def test_filling_ends_if_the_log_needs_the_bandwidth():
    pace, times = steps(0.01, 10e6, 5e6)
    assert pace.is_bandwidth_low
    assert len(times) <= 4
