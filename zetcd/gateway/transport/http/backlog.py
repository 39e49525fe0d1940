"""Spreads long JSON translations over several event loop iterations by queuing them as per-connection jobs.

Connections are served round-robin, with roughly `ITERATION_WORK_MAX` units of work per event loop iteration.
Translation is paused for clients that are not reading.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from zetcd.gateway.transport.http.connection import HttpConnection, HttpShared, Job

#: Maximum amount of work per event loop iteration, measured in JSON fields. Each field takes about 1.5 µs.
ITERATION_WORK_MAX: Final = 3_000
#: A connection runs short jobs up to this much work before the next is served, so that they share a write.
_CONNECTION_WORK_MAX: Final = 500
#: Once a connection has this much pending output, its translation jobs are paused until the next event loop iteration.
_OUTPUT_BYTES_MAX: Final = 256 * 1024


def work_of(text: bytes) -> int:
    """Estimate the cost of translating a chunk of JSON."""
    return 1 + text.count(b":") + len(text) // 256


def once(action: Callable[[], object]) -> Iterator[int]:
    """Wrap a quick action as a single-step job."""
    action()
    yield 1


def add(connection: HttpConnection, job: Job, size: int) -> None:
    """Append a job to the connection's queue. ``size`` is the job's memory usage in bytes."""
    connection.backlog.append((job, size))
    connection.backlog_bytes += size
    connection.shared.queued_bytes += size
    wake(connection)


def wake(connection: HttpConnection) -> None:
    """Resume a connection's pending jobs, if any."""
    if connection.backlog:
        connection.shared.busy[connection.number] = connection


def work(shared: HttpShared, after: Callable[[HttpConnection, Exception | None], None]) -> None:
    """Run jobs for one event loop iteration, calling ``after`` for each connection whose jobs finish or fail."""
    full: list[HttpConnection] = []
    done = 0
    while shared.busy and done < ITERATION_WORK_MAX:
        connection = shared.busy.pop(next(iter(shared.busy)))
        if not connection.backlog or (connection.is_paused and not connection.is_collecting):
            continue
        if connection.output_bytes >= _OUTPUT_BYTES_MAX and not connection.is_collecting:
            full.append(connection)
            continue
        try:
            done += _steps(connection)
        except Exception as error:
            after(connection, error)
            continue
        if connection.backlog:
            wake(connection)
        else:
            after(connection, None)
    for connection in full:
        wake(connection)
    shared.iteration_work = 0


def _steps(connection: HttpConnection) -> int:
    done = _step(connection)
    while connection.backlog and connection.output_bytes and done < _CONNECTION_WORK_MAX:
        done += _step(connection)
    return done


def _step(connection: HttpConnection) -> int:
    first = connection.backlog[0]
    before = connection.output_bytes
    done = next(first[0], None)
    # The backlog may already be empty, because it is cleared when the request ends.
    if done is None and connection.backlog and connection.backlog[0] is first:
        connection.backlog.popleft()
        connection.backlog_bytes -= first[1]
        connection.shared.queued_bytes -= first[1]
        connection.shared.dirty[connection.number] = connection
    return (done or 1) + max(0, connection.output_bytes - before) // 512
