"""Asks the kernel whether a process is running, sleeping or stopped.

Only the main thread is checked, because ZeroMQ's I/O threads continue to receive messages even when an actor is stuck.
"""

from __future__ import annotations

import os
from typing import Final, NamedTuple

from zetcd.common.process_list import stat_fields

#: Field indexes in /proc/<pid>/task/<tid>/stat, counting from the first field after the command name.
_MAJOR_FAULTS: Final = 9
_USER_TICKS: Final = 11
_SYSTEM_TICKS: Final = 12
_TICKS_PER_SECOND: Final = os.sysconf("SC_CLK_TCK")


class Activity(NamedTuple):
    """A sample of a thread's state and resource usage."""

    #: The thread's state code, as shown by ``ps``.
    state: bytes
    cpu_seconds: float = 0.0
    #: The number of major page faults, meaning those that required a disk read.
    page_faults: int = 0

    @property
    def is_runnable(self) -> bool:
        """Whether the thread is running or waiting for a CPU."""
        return self.state == b"R"

    @property
    def waits_for_disk(self) -> bool:
        """Whether the thread is in uninterruptible sleep."""
        return self.state == b"D"

    @property
    def is_stopped(self) -> bool:
        """Whether the thread has exited or has been stopped by a signal."""
        return self.state in (b"T", b"Z", b"X")

    def was_active_since(self, before: Activity) -> bool:
        """Return whether the thread has used CPU time or paged in data since an earlier sample."""
        return self.cpu_seconds > before.cpu_seconds or self.page_faults > before.page_faults


def activity_of(pid: int) -> Activity | None:
    """Sample a process's main thread without blocking. Return None if the kernel provides no data."""
    try:
        fields = stat_fields(f"{pid}/task/{pid}")
        ticks = int(fields[_USER_TICKS]) + int(fields[_SYSTEM_TICKS])
        return Activity(fields[0], ticks / _TICKS_PER_SECOND, int(fields[_MAJOR_FAULTS]))
    except OSError, IndexError:
        return None
