"""Loads the pages that background work is about to read, in a thread, so that the apply actor does not wait for them.

The thread repeats a task's reads ahead of it, one *window* at a time, and discards what it reads. A window is at least
as large as a slice, so a slice stays within loaded pages if the window that it starts in and the next one are loaded::

    position ──┐
       ├───────▼──────────┼──────────────────┤ · · ·
             loaded             loaded         not yet

Reading twice doubles a task's CPU time, so the thread reads nothing while it knows that the whole file is cached.

Invariant: only speed depends on the thread. If it fails, the task reads the pages itself, and reports any damage.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, wait
from functools import partial
from typing import Final, NamedTuple

from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table
from zetcd.core.mvcc.compaction import STEP_BYTES_MAX, superseded_by
from zetcd.core.mvcc.revision import pack_key, record_key_of
from zetcd.core.mvcc.state import StoreState
from zetcd.runtime.files.background import in_background
from zetcd.runtime.lmdb.backend import LmdbBackend, LmdbReadTransaction

#: How soon a task asks again whether its pages have been loaded.
POLL_SECONDS: Final = 0.002
#: A window ends after this many rows, or after `STEP_BYTES_MAX`.
_WINDOW_ROWS: Final = 2_000
#: The size of one read transaction. It is small because the writer cannot reuse pages while a transaction is open.
_STEP_ROWS: Final = 100
_STEP_BYTES: Final = 256 * 1024
#: How often the thread checks whether the whole file is cached.
_CHECK_SECONDS: Final = 0.5


class Position(NamedTuple):
    """A place in the order of all rows. Only the rows of a multi-value table need the value."""

    table: int
    key: bytes = b""
    value: bytes = b""


#: Reads some rows between two positions. Returns the next position, the number of rows, and their size in bytes.
_Step = Callable[[LmdbReadTransaction, Position, Position], tuple[Position, int, int]]


def _read_rows(
    transaction: LmdbReadTransaction, start: Position, _stop: Position
) -> tuple[Position, int, int]:
    """Read what a copy of the rows after ``start`` reads."""
    table = Table(start.table)
    last = (start.key, start.value) if start.key else None
    pairs = transaction.pairs_after(table, last, pairs_max=_STEP_ROWS, bytes_max=_STEP_BYTES)
    size = sum(len(key) + len(value) for key, value in pairs)
    if len(pairs) < _STEP_ROWS and size < _STEP_BYTES:
        return Position(table + 1), len(pairs), size
    return position_of(table, pairs[-1]), len(pairs), size


def position_of(table: Table, pair: tuple[bytes, bytes]) -> Position:
    """Return the position of a row."""
    return Position(table, pair[0], pair[1] if table in MULTI_VALUE_TABLES else b"")


def _read_history(
    transaction: LmdbReadTransaction, start: Position, stop: Position
) -> tuple[Position, int, int]:
    """Read what a compaction of the records from ``start`` reads, including the pages that its removals touch."""
    trees, index = transaction.trees, transaction.table(Table.INDEX)
    rows = size = 0
    for item in transaction.table(Table.REV).left_compressed().scan(start.key, stop.key):
        if rows >= _STEP_ROWS or size >= _STEP_BYTES:
            return Position(Table.REV, item[0]), rows, size
        rows, size = rows + 1, size + len(item[1])
        place, older = superseded_by(index, item)
        if older is not None:
            trees.check_removal(Table.INDEX, place, older)
            trees.check_removal(Table.REV, record_key_of(older), b"")
    return stop, rows, size


class _Loader:
    """Loads pages for one task on one file."""

    def __init__(self, backend: LmdbBackend, step: _Step) -> None:
        self._backend = backend
        self._reader = backend.new_reader()
        self._step = step
        self._position = Position(0)
        #: The ends of the loaded windows that lie ahead.
        self._ends: deque[Position] = deque()
        #: The window that is being loaded, and the end of the task when that began.
        self._job: tuple[Future[Position | None], Position] | None = None
        self._is_all_cached = False
        self._check_at = 0.0
        self._is_closed = False

    def is_loaded(self, position: Position, stop: Position) -> bool:
        """Return whether a slice from ``position`` can run. If not, start loading, and expect to be asked again."""
        ends, now = self._ends, time.monotonic()
        if self._job is not None:
            job, job_stop = self._job
            if not job.done():
                return False
            self._job = None
            end = job.result() if job.exception() is None else job_stop
            self._is_all_cached = end is None
            if end is None:
                # Count from now, so that a slice runs even if the loop was slow to ask again.
                self._check_at = now + _CHECK_SECONDS
                ends.clear()
            else:
                ends.append(end)
        if position < self._position:
            ends.clear()
        self._position = position
        if self._is_all_cached and now < self._check_at:
            return True
        while ends and ends[0] <= position and ends[0] < stop:
            ends.popleft()
        if len(ends) >= 2 or (ends and ends[-1] >= stop):
            return True
        checks = now >= self._check_at
        if checks:
            self._check_at = now + _CHECK_SECONDS
        load = partial(self._load, ends[-1] if ends else position, stop, checks=checks)
        self._backend.end_scan()
        self._job = in_background(load), stop
        return False

    def _load(self, at: Position, stop: Position, *, checks: bool) -> Position | None:
        """Load a window and return its end, or return None if a check finds the whole file cached."""
        if checks and self._reader.read_ahead.is_all_cached():
            return None
        rows = size = 0
        try:
            while (
                at < stop and rows < _WINDOW_ROWS and size < STEP_BYTES_MAX and not self._is_closed
            ):
                with self._backend.read_as(self._reader) as transaction:
                    following, step_rows, step_size = self._step(transaction, at, stop)
                # Only a damaged page can lead backwards.
                at = following if following > at else stop
                rows, size = rows + step_rows, size + step_size
        finally:
            self._reader.read_ahead.reset()
            self._reader.genuine.clear()
        return at

    def close(self) -> None:
        self._is_closed = True
        if self._job is not None:
            wait([self._job[0]])


class Preloading:
    """Tells whether a task's next slice can run without waiting for the disk. If not, ask again in `POLL_SECONDS`."""

    def __init__(self, backend: LmdbBackend, *, is_wanted: bool) -> None:
        self._backend = backend
        self.is_wanted = is_wanted
        self._loaders: dict[str, _Loader] = {}

    def has_copy(self, position: Position) -> bool:
        """Return whether the pages for a defragmentation's next slice are loaded."""
        return self._has("copy", _read_rows, position, Position(max(Table) + 1))

    def has_table(self, table: Table, key: bytes) -> bool:
        """Return whether the pages for the next slice of a scan of one plain table are loaded."""
        return self._has(table.name, _read_rows, Position(table, key), Position(table + 1))

    def has_history(self, state: StoreState) -> bool:
        """Return whether the pages for the scheduled compaction's next slice are loaded."""
        start = Position(Table.REV, pack_key(state.compact_next_main, state.compact_next_sub))
        stop = Position(Table.REV, pack_key(state.compact_revision + 1, 0))
        return self._has("history", _read_history, start, stop)

    def _has(self, task: str, step: _Step, position: Position, stop: Position) -> bool:
        if not (self.is_wanted and self._backend.is_checked):
            return True
        if task not in self._loaders:
            self._loaders[task] = _Loader(self._backend, step)
        return self._loaders[task].is_loaded(position, stop)

    def close(self) -> None:
        """Wait for the threads' transactions to end. Call this before closing the backend."""
        for each in self._loaders.values():
            each.close()
