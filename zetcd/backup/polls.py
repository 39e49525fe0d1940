"""Polls the member every second, even while the archiver is blocked on the object store or backing off.

Polling provides the timestamps for archived changes, and lets the member know that its archiver is running.

The member does not test the archiver's lock instead, because an archiver that started during the test would find the
lock held and exit.
"""

from __future__ import annotations

import time
from bisect import bisect_right
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Event, Lock, Thread
from typing import Final, NamedTuple

from zetcd.backup.member_state import MemberObservation
from zetcd.common.scalars import Index

#: The interval between log polls. This also determines the precision of point-in-time restores.
POLL_SECONDS: Final = 1.0
#: How late the archiver's own poll can be before the background thread polls instead.
_LATE_SECONDS: Final = 0.2
#: The maximum number of poll results to retain, enough for five hours of continuous writes. When the limit is reached,
#: every other result in the older half is dropped.
POLLS_MAX: Final = 18_000


class Poll(NamedTuple):
    """The result of polling the member once."""

    #: The poll's sequence number, which increases even if the clock moves backward.
    number: int
    wall_ms: int
    observation: MemberObservation

    @property
    def committed(self) -> Index:
        """The highest index that the member reported as committed or applied."""
        said, applied = self.observation.reported, self.observation.applied
        return max(said.committed if said else 0, applied.index if applied else 0)


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000


class Polls:
    """Stores poll results until the corresponding entries are archived. This class is thread-safe."""

    def __init__(
        self, query_member: Callable[[], MemberObservation], wall_ms: Callable[[], int] = _wall_ms
    ) -> None:
        self._query_member = query_member
        self._wall_ms = wall_ms
        self._lock = Lock()
        self._results: list[Poll] = []
        self._count = 0
        self._history = ""
        self._polled_at = float("-inf")

    def poll(self) -> MemberObservation:
        """Poll the member and record its response with a timestamp."""
        with self._lock:
            self._polled_at = time.monotonic()
            seen, kept = self._query_member(), self._results
            if seen.history and seen.history != self._history:
                if self._history:
                    kept.clear()
                self._history = seen.history
            # In a run of identical responses, only the first and last need to be kept.
            if [each.observation for each in kept[-2:]] == [seen, seen]:
                kept.pop()
            if len(kept) >= POLLS_MAX:
                del kept[1 : POLLS_MAX // 2 : 2]
            self._count += 1
            kept.append(Poll(self._count, self._wall_ms(), seen))
            return seen

    def after(self, number: int) -> list[Poll]:
        """Return the polls whose sequence number is greater than ``number``."""
        with self._lock:
            return self._results[
                bisect_right(self._results, number, key=lambda each: each.number) :
            ]

    def forget(self, archived: Index) -> None:
        """Discard the poll results for archived entries.

        The latest result for an archived entry is kept, as a lower bound on the time of the next change.
        """
        with self._lock:
            kept = self._results
            newer = (at for at, each in enumerate(kept) if each.committed > archived)
            del kept[: max(0, next(newer, len(kept)) - 1)]

    def clear(self) -> None:
        """Discard all poll results, because they may belong to a different fork of the history."""
        with self._lock:
            self._results.clear()

    @contextmanager
    def every_second(self) -> Iterator[None]:
        """While the context is active, poll from a background thread whenever the archiver's own poll is late."""
        stop = Event()
        thread = Thread(target=self._fill_in, args=(stop,), name="polls")
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def _fill_in(self, stop: Event) -> None:
        own_at = float("inf")
        while not stop.is_set():
            late = 0.0 if self._polled_at == own_at else _LATE_SECONDS
            left = self._polled_at + POLL_SECONDS + late - time.monotonic()
            if left > 0:
                stop.wait(left)
                continue
            # The archiver's own poll will hit the same error and report it.
            with suppress(Exception):
                self.poll()
            own_at = self._polled_at
