"""Counts the instructions of processes, where the processor counts them for us.

Instructions hardly depend on what else a machine does; time does. Many virtual machines have no such counters, and
some systems refuse them: then there are no figures, and the rest of the benchmark goes on.
"""

from __future__ import annotations

import contextlib
import ctypes
import platform
import struct
from collections.abc import Iterable
from io import FileIO
from pathlib import Path
from typing import NamedTuple

#: Number of the system call perf_event_open by architecture.
_SYSCALLS = {"x86_64": 298, "aarch64": 241}
#: struct perf_event_attr as its first version had it: type, size, config, ..., flags, ...
_ATTRIBUTES = struct.Struct("=IIQQQQQIIQ")
#: Threads that a thread starts count with it.
_INHERIT = 1 << 1
_EXCLUDE_KERNEL = 1 << 5
_EXCLUDE_HYPERVISOR = 1 << 6
_CLOSE_ON_EXEC = 1 << 3
_COUNT = struct.Struct("=Q")
_LIBC = ctypes.CDLL(None, use_errno=True)


class Event(NamedTuple):
    """What is counted: type and number as in perf_event_open(2)."""

    type: int
    number: int


#: In programs, not in the kernel: that is what an unprivileged user may count, too.
INSTRUCTIONS = Event(0, 1)
#: Nanoseconds on a processor; the kernel counts them everywhere.
TASK_CLOCK = Event(1, 1)


class Counter:
    """Counts an event in the threads that a process has, and in those that they start."""

    def __init__(self, pid: int, event: Event = INSTRUCTIONS) -> None:
        """Begin to count; `is_counting` says whether this machine can."""
        threads = _threads(pid)
        opened = (_open(thread, event) for thread in threads)
        self._files = [FileIO(descriptor) for descriptor in opened if descriptor >= 0]

    @property
    def is_counting(self) -> bool:
        """Whether there is anything to read."""
        return bool(self._files)

    def close(self) -> int:
        """Stop, and return what was counted."""
        total = 0
        for file in self._files:
            total += _COUNT.unpack(file.read(_COUNT.size))[0]
            file.close()
        self._files = []
        return total


def _threads(pid: int) -> Iterable[int]:
    with contextlib.suppress(OSError):
        return sorted(int(each.name) for each in Path(f"/proc/{pid}/task").iterdir())
    return []


def _open(thread: int, event: Event) -> int:
    """Return a descriptor, or -1."""
    number = _SYSCALLS.get(platform.machine())
    if number is None:
        return -1
    flags = _INHERIT | _EXCLUDE_KERNEL | _EXCLUDE_HYPERVISOR
    attributes = _ATTRIBUTES.pack(
        event.type, _ATTRIBUTES.size, event.number, 0, 0, 0, flags, 0, 0, 0
    )
    every_processor, no_group = -1, -1
    return int(_LIBC.syscall(number, attributes, thread, every_processor, no_group, _CLOSE_ON_EXEC))
