"""Tests for the pace at which a spare segment is filled, against a model of a disk."""

from types import SimpleNamespace

import pytest

from zetcd.config.sections import MIB
from zetcd.runtime.files import spare_segment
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


def fill_changing_disk(monkeypatch, before, after):
    """Fill 32 MiB, and return the size of each step. The disk's latency and bandwidth change after the first one."""
    now, sizes = 0.0, []

    def pwrite(_descriptor, zeros, _offset):
        nonlocal now
        latency, bandwidth = after if sizes else before
        now += latency + len(zeros) / bandwidth
        if len(zeros) >= spare_segment.STEP_BYTES_MIN:
            sizes.append(len(zeros))
        return len(zeros)

    monkeypatch.setattr(spare_segment, "os", SimpleNamespace(pwrite=pwrite))
    monkeypatch.setattr(spare_segment, "time", SimpleNamespace(monotonic=lambda: now))
    never = SimpleNamespace(wait=lambda _: False, is_set=lambda: False)
    assert spare_segment._fill(-1, 32 * MIB, FillPacer(before[0], 1e5), never) == 32 * MIB
    return sizes


@pytest.mark.parametrize(("before", "after"), [(0.002, 0.1), (0.02, 1.0), (0.4, 1.0)])
def test_steps_grow_if_the_latency_rises_during_the_fill(monkeypatch, before, after):
    assert len(fill_changing_disk(monkeypatch, (before, 1e9), (after, 1e9))) <= 15


@pytest.mark.parametrize("latency", [0.01, 0.3])
def test_steps_shrink_if_the_bandwidth_drops_during_the_fill(monkeypatch, latency):
    sizes = fill_changing_disk(monkeypatch, (latency, 1e9), (0.01, 2e6))
    assert set(sizes[3:]) == {spare_segment.STEP_BYTES_MIN}
