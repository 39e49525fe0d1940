"""Tests that process metrics are plausible for the current process and unchanged for a dead one."""

from __future__ import annotations

import mmap
import os
import time

import pytest

from zetcd.runtime.processes.metrics import ProcessMetrics, ProcessSampler


def test_metrics_of_this_process() -> None:
    now = time.monotonic()
    metrics = ProcessSampler(os.getpid(), now - 10).sample(now)
    assert metrics.rss_bytes > 1 << 20
    assert metrics.fds >= 3
    assert metrics.threads >= 1
    assert metrics.cpu_percent == pytest.approx(metrics.cpu_seconds * 10)


def test_memory_that_processes_share_counts_once() -> None:
    """A forked child that has not modified any memory adds almost nothing to the combined total."""
    content = bytearray(os.urandom(1 << 20)) * 64
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(writer)
        os.read(reader, 1)
        os._exit(0)
    both = [ProcessSampler(pid, 0.0).sample(10.0) for pid in (os.getpid(), child)]
    os.close(writer)
    os.waitpid(child, 0)
    os.close(reader)
    assert sum(each.rss_bytes for each in both) > 2 * len(content)
    assert sum(each.memory_bytes for each in both) < both[0].rss_bytes + len(content) // 2


@pytest.mark.parametrize(("flags", "seconds"), [(mmap.MAP_PRIVATE, 0.5), (mmap.MAP_SHARED, 30.0)])
def test_memory_follows_an_allocation_and_its_release(flags, seconds):
    """Private memory shows in the next sample, and shared memory once the pages have been walked again."""
    sampler, size = ProcessSampler(os.getpid(), 0.0), 64 << 20
    before = sampler.sample(1.0).memory_bytes
    with mmap.mmap(-1, size, flags=flags | mmap.MAP_POPULATE):
        during = sampler.sample(1.0 + seconds).memory_bytes
    after = sampler.sample(100.0).memory_bytes
    assert min(during - before, during - after) > size // 2


def test_the_percentage_is_that_of_the_time_between_two_samples() -> None:
    sampler = ProcessSampler(os.getpid(), 0.0)
    first = sampler.sample(1.0)
    second = sampler.sample(1_000_001.0)
    assert second.cpu_seconds >= first.cpu_seconds
    assert second.cpu_percent < 0.1


def test_samples_too_close_to_each_other_are_the_same() -> None:
    sampler = ProcessSampler(os.getpid(), 0.0)
    assert sampler.sample(0.1) == ProcessMetrics()
    assert sampler.sample(1.0) is sampler.sample(1.1)


def test_a_process_that_is_gone_keeps_its_last_metrics() -> None:
    child = os.fork()
    if child == 0:
        os._exit(0)
    os.waitpid(child, 0)
    assert ProcessSampler(child, 0.0).sample(10.0) == ProcessMetrics()
