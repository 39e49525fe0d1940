"""Runs file operations in background threads so that event loops do not block on disk I/O.

Even calling ``stat`` or reading a cached file can block for as long as the disk is stalled. Daemon threads are used so
that a stalled disk does not delay interpreter shutdown. A process must not fork after starting one of these threads.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial
from queue import Queue, SimpleQueue
from typing import Final

import structlog

from zetcd.common.threads import NoThread, keep_running, start_thread
from zetcd.runtime.processes.crash_log import report_crash
from zetcd.runtime.processes.shortage import log_shortage

#: How often certificates and keys are checked for changes.
POLL_SECONDS: Final = 0.5
#: How long `LatestResult` waits for a new result. A healthy disk responds much faster.
_TIMEOUT_SECONDS: Final = 0.25

#: A job does its blocking work, and returns the function that announces the outcome.
_Job = Callable[[], Callable[[], None]]
#: The inboxes of the lasting threads that have no job.
_idle: list[SimpleQueue[_Job]] = []
os.register_at_fork(after_in_child=_idle.clear)


def keep_threads(count: int) -> None:
    """Start lasting threads for `in_background`, one for each job that can be in progress at the same time."""
    for _ in range(count):
        inbox: SimpleQueue[_Job] = SimpleQueue()
        start_thread(partial(keep_running, partial(_run_jobs, inbox)))
        _idle.append(inbox)


def _run_job(job: _Job) -> None:
    announce = job()
    announce()


def _run_jobs(inbox: SimpleQueue[_Job]) -> None:
    while True:
        announce = inbox.get()()
        # The job's owner must find this thread idle if it starts its next job at once.
        _idle.append(inbox)
        announce()


def in_background[T](function: Callable[[], T]) -> Future[T]:
    """Call ``function`` in a thread of its own, and return a future for its result or exception.

    If no lasting thread is idle and no new one can start, the future fails with `NoThread`.
    """
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def job() -> Callable[[], None]:
        try:
            return partial(future.set_result, function())
        except Exception as error:  # noqa: BLE001 - raised again by `Future.result`
            return partial(future.set_exception, error)

    try:
        _idle.pop().put(job)
    except IndexError:
        try:
            start_thread(partial(_run_job, job))
        except NoThread as error:
            log_shortage("a background job", error)
            future.set_exception(error)
    return future


class TaskRunner:
    """Runs tasks in threads, and creates everything that they wait on, so that the simulator can schedule them."""

    def start[T](self, function: Callable[[], T]) -> Future[T]:
        return in_background(function)

    def event(self) -> threading.Event:
        return threading.Event()

    def queue(self) -> Queue[str]:
        return Queue()


THREADS: Final = TaskRunner()


@contextmanager
def run_concurrently(function: Callable[[], None]) -> Iterator[None]:
    """Call ``function`` while a ``with`` block runs, and wait for both. The process may fork afterwards."""
    with ThreadPoolExecutor(1) as thread:
        future = thread.submit(function)
        yield
    future.result()


def poll_in_background(check: Callable[[], None]) -> None:
    """Call ``check`` every `POLL_SECONDS` until the process exits.

    Any changes that ``check`` makes to shared state must be atomic.
    """

    def run() -> None:
        while True:
            time.sleep(POLL_SECONDS)
            try:
                check()
            except Exception as error:  # noqa: BLE001 - the next check must still happen
                report_crash("checking files for changes failed", error)
                structlog.get_logger().exception("checking files for changes failed")

    start_thread(partial(keep_running, run))


class LatestResult[T]:
    """Wraps a function that accesses files, falling back to its previous result while the disk is stalled.

    Only one call is in progress at a time, so each disk stall causes just one brief delay for the caller.
    """

    def __init__(self, function: Callable[[], T], initial: T) -> None:
        """Wrap the function, using ``initial`` as its result until the first call completes."""
        self._function = function
        self._result = initial
        self._call: Future[T] | None = None

    def __call__(self) -> T:
        """Return the function's latest result, or re-raise its exception."""
        call = self._call
        if call is None:
            call = self._call = in_background(self._function)
            wait([call], _TIMEOUT_SECONDS)
        if call.done():
            self._call = None
            self._result = call.result()
        return self._result

    def finish(self) -> None:
        """Wait without a timeout for any call in progress to finish."""
        if self._call is not None:
            wait([self._call])
