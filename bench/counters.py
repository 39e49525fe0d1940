"""Counts the instructions that processes execute, using hardware performance counters if available.

Unlike timings, instruction counts are barely affected by other activity on the machine. Many virtual machines have no
performance counters, and some systems deny access to them. In that case, the benchmark runs without instruction counts.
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

#: The perf_event_open system call number for each architecture.
_SYSCALLS = {"x86_64": 298, "aarch64": 241}
#: Layout of the first version of struct perf_event_attr: type, size, config, ..., flags, ...
_ATTRIBUTES = struct.Struct("=IIQQQQQIIQ")
#: Also count events in any threads that the monitored thread starts.
_INHERIT = 1 << 1
_EXCLUDE_KERNEL = 1 << 5
_EXCLUDE_HYPERVISOR = 1 << 6
_CLOSE_ON_EXEC = 1 << 3
_COUNT = struct.Struct("=Q")
_LIBC = ctypes.CDLL(None, use_errno=True)


class Event(NamedTuple):
    """An event to count, identified by its type and number as defined in perf_event_open(2)."""

    type: int
    number: int


#: Instructions executed in user space, which even an unprivileged user is allowed to count.
INSTRUCTIONS = Event(0, 1)
#: CPU time in nanoseconds. The kernel provides this counter on every machine.
TASK_CLOCK = Event(1, 1)
_TRACEPOINT = 2


def system_calls() -> Event:
    """Return the event for system calls. Its number is 0, which counts nothing, if tracefs is not readable."""
    with contextlib.suppress(OSError):
        number = Path("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id").read_text()
        return Event(_TRACEPOINT, int(number))
    return Event(_TRACEPOINT, 0)


class Counter:
    """Counts an event across a process's existing threads and any threads they start."""

    def __init__(self, pid: int, event: Event = INSTRUCTIONS) -> None:
        """Start counting. Check `is_counting` to find out whether this machine supports the event."""
        threads = _threads(pid)
        opened = (_open(thread, event) for thread in threads)
        self._files = [FileIO(descriptor) for descriptor in opened if descriptor >= 0]

    @property
    def is_counting(self) -> bool:
        """Whether at least one performance counter is open."""
        return bool(self._files)

    def close(self) -> int:
        """Stop counting and return the total."""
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
    """Open a counter for a thread and return its file descriptor, or -1 on failure."""
    number = _SYSCALLS.get(platform.machine())
    if number is None:
        return -1
    flags = _INHERIT | _EXCLUDE_HYPERVISOR | (0 if event.type == _TRACEPOINT else _EXCLUDE_KERNEL)
    attributes = _ATTRIBUTES.pack(
        event.type, _ATTRIBUTES.size, event.number, 0, 0, 0, flags, 0, 0, 0
    )
    every_processor, no_group = -1, -1
    return int(_LIBC.syscall(number, attributes, thread, every_processor, no_group, _CLOSE_ON_EXEC))
