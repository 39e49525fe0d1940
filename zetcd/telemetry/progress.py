"""Reports the progress of long-running work in the log and in `zetcd status`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import structlog

#: The interval between log lines. Work that finishes sooner logs none.
LOG_SECONDS: Final = 5.0

#: A callback that receives a description of the work, the amount done and the total amount.
Progress = Callable[[str, int, int], None]


def no_progress(_what: str, _done: int, _total: int) -> None:
    """Ignore a progress report."""


class ProgressLog:
    """Tracks one task at a time."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._next_line = 0.0
        #: A description of the work in progress, or an empty string if there is none.
        self.text = ""

    def record(self, what: str, done: int, total: int) -> None:
        """Record that ``done`` of ``total`` units are complete."""
        now, percent = self._now(), min(100, 100 * done // max(1, total))
        if not self.text:
            self._next_line = now + LOG_SECONDS
        self.text = f"{what}: {percent}%"
        if now >= self._next_line:
            self._next_line = now + LOG_SECONDS
            structlog.get_logger().info(what, percent=percent)

    def end(self) -> None:
        self.text = ""

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (("progress", self.text),) if self.text else ()


class StartProgress(ProgressLog):
    """Shares the apply actor's progress through a file, because an actor cannot report until it has started."""

    def __init__(self, directory: str, now: Callable[[], float]) -> None:
        super().__init__(now)
        self._path = Path(directory) / "apply-progress"

    def record(self, what: str, done: int, total: int) -> None:
        before = self.text
        super().record(what, done, total)
        if self.text != before:
            with suppress(OSError):
                self._path.write_text(self.text)

    def end(self) -> None:
        super().end()
        with suppress(OSError):
            self._path.unlink()

    def read(self) -> str:
        """Return the progress that another process has noted, or an empty string."""
        with suppress(OSError, UnicodeDecodeError):
            return self._path.read_text()
        return ""
