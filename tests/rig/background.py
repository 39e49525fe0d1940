"""Runs a test's clients in threads."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Self

from tests.waiting import wait_until


class Background:
    """Calls `work` in ``threads`` threads during a ``with`` block. An exception in one of them fails the test."""

    def __init__(self, threads: int = 1) -> None:
        self._count = threads
        self._ending = threading.Event()
        self._threads: list[threading.Thread] = []
        self._failures: list[BaseException] = []

    def work(self, number: int) -> None:
        """Do the work of one thread for as long as `continues` returns true."""
        raise NotImplementedError

    def continues(self, pause_seconds: float = 0.0) -> bool:
        """Pause, and return whether the work is still wanted."""
        return not self._ending.wait(pause_seconds)

    def start(self) -> None:
        self._ending.clear()
        self._threads = [
            threading.Thread(target=self._guard, args=(each,), daemon=True)
            for each in range(self._count)
        ]
        for thread in self._threads:
            thread.start()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self._join()
        if kind is None:
            self.assert_well()

    def stop(self) -> None:
        """End the work early, and wait for its last calls."""
        self._join()
        self.assert_well()

    def assert_well(self) -> None:
        if self._failures:
            raise self._failures[0]

    def wait(self, condition: Callable[[], object], what: str) -> None:
        """Wait until the work has made ``condition`` true."""
        wait_until(lambda: self.assert_well() or condition(), what)

    def _join(self) -> None:
        self._ending.set()
        wait_until(lambda: not any(each.is_alive() for each in self._threads), "the clients end")

    def _guard(self, number: int) -> None:
        try:
            self.work(number)
        except BaseException as failure:  # noqa: BLE001 - raised again where the test waits
            self._failures.append(failure)
