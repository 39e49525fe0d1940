"""Tests that event counters cover all threads of a process, and report when counting is unavailable."""

from __future__ import annotations

import os
import threading
import time

import pytest

from bench.counters import TASK_CLOCK, Counter, Event


def _compute(seconds: float) -> None:
    began = time.thread_time()
    while time.thread_time() - began < seconds:
        pass


def test_threads_that_begin_later_are_counted_too() -> None:
    counter = Counter(os.getpid(), TASK_CLOCK)
    if not counter.is_counting:
        pytest.skip("this system refuses perf_event_open")
    _compute(0.02)
    thread = threading.Thread(target=_compute, args=(0.02,))
    thread.start()
    thread.join()
    assert counter.close() >= 0.038e9
    assert not counter.is_counting


def test_what_nobody_can_count_is_not_counted() -> None:
    for counter in (Counter(os.getpid(), Event(2**31, 0)), Counter(2**22 + 1, TASK_CLOCK)):
        assert not counter.is_counting
        assert counter.close() == 0
