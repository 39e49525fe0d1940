"""Shows the progress of long-running commands on a terminal."""

from __future__ import annotations

import sys
from typing import Self

lazy from rich.console import Console
lazy from rich.progress import Progress as ProgressBar
lazy from rich.progress import TaskID


class ProgressBars:
    """Displays progress bars on stderr if it is a terminal."""

    def __init__(self) -> None:
        self._bar: ProgressBar | None = None
        self._tasks: dict[str, TaskID] = {}

    def __enter__(self) -> Self:
        if sys.stderr and sys.stderr.isatty():
            self._bar = ProgressBar(console=Console(stderr=True), transient=True)
            self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._bar is not None:
            self._bar.stop()

    def record(self, what: str, done: int, total: int) -> None:
        """Update the progress bar labeled ``what``."""
        if self._bar is None:
            return
        if what not in self._tasks:
            self._tasks[what] = self._bar.add_task(what)
        self._bar.update(self._tasks[what], completed=done, total=total)


def show_progress(text: str) -> None:
    """Update the progress line if stderr is a terminal."""
    if sys.stderr and sys.stderr.isatty():
        sys.stderr.write(f"\r{text}\x1b[K")
        sys.stderr.flush()
