"""Moves hashing and compression to a second core."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from queue import SimpleQueue
from resource import RLIM_INFINITY, RLIMIT_AS, RLIMIT_DATA, getrlimit
from typing import Final

from zetcd.common.threads import NoThread, start_thread
from zetcd.runtime.processes.workers import usable_cores

#: The most jobs that are pending when `JobThread.give` returns.
PENDING_MAX: Final = 3
#: The size of a batch. Each job has to win the GIL twice, which costs little at this size.
BATCH_BYTES: Final = 512 * 1024
_ROW_COST_BYTES: Final = 256


class JobThread[T]:
    """Runs jobs that release the GIL, in order, in one daemon thread. Without a thread, it runs each job at once."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[Callable[[], T] | None] = SimpleQueue()
        self._outcomes: SimpleQueue[T | Exception] = SimpleQueue()
        self._pending = 0
        self.has_thread = False
        # Under such a limit, a thread's stack and heap would take address space that the store needs.
        is_unlimited = getrlimit(RLIMIT_AS)[0] == getrlimit(RLIMIT_DATA)[0] == RLIM_INFINITY
        if is_unlimited and usable_cores(reserved=0) > 1:
            with suppress(NoThread):
                start_thread(self._run)
                self.has_thread = True

    def close(self) -> None:
        """Let the thread end after its pending jobs, without waiting for them."""
        self._jobs.put(None)

    def _run(self) -> None:
        while (job := self._jobs.get()) is not None:
            try:
                self._outcomes.put(job())
            except Exception as error:  # noqa: BLE001 - raised again by `collect`
                self._outcomes.put(error)

    def give(self, job: Callable[[], T]) -> list[T]:
        """Add a job, and collect the oldest result if too many jobs are pending."""
        if not self.has_thread:
            return [job()]
        self._jobs.put(job)
        self._pending += 1
        return self.collect(PENDING_MAX)

    def collect(self, pending_max: int = 0) -> list[T]:
        """Wait for all but ``pending_max`` jobs. Return their results, or raise the first exception."""
        results = []
        while self._pending > pending_max:
            self._pending -= 1
            if isinstance(outcome := self._outcomes.get(), Exception):
                raise outcome
            results.append(outcome)
        return results


def batches_of(rows: Iterable[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Group key-value pairs into batches of about `BATCH_BYTES`. The last batch may be empty."""
    batch, size = [], 0
    for row in rows:
        batch.append(row)
        if (size := size + len(row[1]) + _ROW_COST_BYTES) >= BATCH_BYTES:
            yield batch
            batch, size = [], 0
    yield batch
