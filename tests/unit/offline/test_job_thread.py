"""Tests for the thread that hashes and compresses beside an offline command."""

import os
import threading
from contextlib import closing
from functools import partial

import pytest

from tests.unit.offline.machines import LIMITED, machine
from zetcd.offline.job_thread import BATCH_BYTES, PENDING_MAX, JobThread, batches_of
from zetcd.runtime.processes.workers import usable_cores

two_cores = pytest.mark.skipif(usable_cores(reserved=0) < 2, reason="needs two cores")


@pytest.mark.parametrize("kind", ["unlimited", *LIMITED])
def test_results_come_in_order_and_few_are_pending(kind):
    results = []
    with machine(kind), closing(JobThread()) as thread:
        for number in range(50):
            results += thread.give(partial(int, number))
            assert number + 1 - len(results) <= PENDING_MAX
        assert results + thread.collect() == list(range(50))


@pytest.mark.parametrize("kind", LIMITED)
def test_a_limited_process_runs_the_jobs_itself(kind):
    with machine(kind), closing(JobThread()) as thread:
        assert thread.give(threading.get_ident) == [threading.get_ident()]


@two_cores
def test_the_caller_goes_on_while_a_job_runs_and_gets_its_error():
    released = threading.Event()
    with closing(JobThread()) as thread:
        assert thread.give(partial(released.wait, 60)) == []
        released.set()
        assert thread.collect() == [True]
        thread.give(partial(os.stat, ""))
        with pytest.raises(FileNotFoundError):
            thread.collect()


@pytest.mark.parametrize("size", [0, 3_000, 2 * BATCH_BYTES])
def test_batches_are_bounded_and_lose_nothing(size):
    value = bytes(size)
    rows = [(b"%d" % number, value) for number in range(5_000)]
    batches = list(batches_of(rows))
    assert [row for batch in batches for row in batch] == rows
    assert max(map(len, batches)) <= 1 + BATCH_BYTES // max(size, 256)
