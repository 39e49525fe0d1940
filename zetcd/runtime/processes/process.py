"""Sets a process's name, priority and resource limits, and makes it exit when its parent dies.

This module supports only Linux. Failing to set the process name must never be fatal.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import resource
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Final

import structlog

from zetcd.common.process_list import show_command_line, stat_fields

_PR_SET_PDEATHSIG: Final = 1
_PR_SET_NAME: Final = 15
#: The kernel's length limit for a process name.
_NAME_BYTES_MAX: Final = 15
#: The index of the starttime field in /proc/self/stat, counting from the first field after the command name.
_START_FIELD: Final = 19

#: The state codes in /proc/<pid>/stat for stopped, zombie and dead processes.
_STOPPED_STATES: Final = (b"T", b"Z", b"X")

#: Sets the scheduling policy through pthreads, as libzmq does. musl does not implement the ``sched_*`` functions.
_SCHEDULING_CALLS: Final = """
import ctypes, os, threading
os.nice(0)
libc, thread = ctypes.CDLL(None), ctypes.c_ulong(threading.get_ident())
policy, parameters = ctypes.c_int(), ctypes.create_string_buffer(256)
raise SystemExit(
    libc.pthread_getschedparam(thread, ctypes.byref(policy), parameters)
    or libc.pthread_setschedparam(thread, policy, parameters)
)
"""
_LIBC: Final = ctypes.CDLL(None)


def die_with_parent(parent_pid: int) -> None:
    """Make the kernel kill this process when its parent dies. Exit now if the parent is already dead.

    Args:
        parent_pid: the parent's pid, recorded before the fork. It is needed because the kernel sends no signal if the
            parent died before this call.
    """
    _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent_pid:
        os._exit(1)


def set_process_name(name: str, arguments: str) -> None:
    """Set the process name shown by ``ps`` and ``top``.

    Args:
        name: the short process name. The kernel limits it to 15 bytes.
        arguments: the command line to display. It is truncated to the length of the original command line.
    """
    _LIBC.prctl(_PR_SET_NAME, name.encode()[:_NAME_BYTES_MAX])
    show_command_line(arguments)


def is_scheduling_forbidden() -> bool:
    """Return whether a seccomp filter blocks the scheduling system calls used by libzmq and the actors.

    The calls are tested in a child process, because the filter cannot be inspected and may kill the caller.
    """
    if b"Seccomp:\t2" not in Path("/proc/self/status").read_bytes():
        return False
    command = [sys.executable, "-ISc", _SCHEDULING_CALLS]
    return subprocess.call(command, stderr=subprocess.DEVNULL) != 0  # noqa: S603 - a fixed program


def raise_priority(nice: int) -> None:
    """Raise the priority of this thread and any threads it starts, if the operating system allows it."""
    try:
        os.nice(nice)
    except PermissionError:
        structlog.get_logger().debug("keeping the default scheduling priority", nice=nice)


def use_batch_scheduling() -> None:
    """Prevent this process from preempting others when it wakes up. See SCHED_BATCH in sched(7).

    Threads started later inherit the scheduling policy. If an administrator has already set a different policy for this
    process, it is left unchanged. With musl, the functions fail or are missing, and the policy stays as it is too.
    """
    with contextlib.suppress(OSError, AttributeError):
        if os.sched_getscheduler(0) == os.SCHED_OTHER:
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def reuse_large_buffers() -> None:
    """Make glibc retain up to 8 MiB of freed memory, to avoid new page faults for every large log entry.

    Allocating and freeing one large block is enough to raise glibc's malloc thresholds. Unlike calling ``mallopt``,
    this does not disable their dynamic adjustment. See mallopt(3).
    """
    bytes(4 * 1024 * 1024)


def trim_heap() -> None:
    """Release freed memory to the operating system, if the C library supports it."""
    with contextlib.suppress(AttributeError):
        _LIBC.malloc_trim(0)


def raise_descriptor_limit() -> int:
    """Raise the limit on open files to the hard limit, for this process and its children.

    Each client connection requires a file descriptor, and the usual soft limit of 1024 is intended for programs that
    use select. Go programs, including etcd, raise the limit in the same way.

    Returns:
        The new limit.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
            soft = hard
    return soft if soft != resource.RLIM_INFINITY else sys.maxsize


def is_stopped(pid: int) -> bool:
    """Return whether a process has exited or been stopped by a signal (SIGSTOP). This does not block.

    A process that is waiting for disk I/O or is paused in a debugger does not count as stopped.
    """
    try:
        return stat_fields(pid)[0] in _STOPPED_STATES
    except OSError:
        return True


def process_age_seconds() -> float:
    """Return the number of seconds since this process was forked, accurate to 10 ms.

    Return 0 if the kernel does not report the start time.
    """
    try:
        started = int(stat_fields()[_START_FIELD]) / os.sysconf("SC_CLK_TCK")
    except OSError, ValueError, IndexError:
        return 0.0
    return max(0.0, time.clock_gettime(time.CLOCK_BOOTTIME) - started)


def sibling_command(name: str) -> str:
    """Return the command for running ``name`` from the same installation as the current program."""
    sibling = Path(sys.argv[0]).with_name(name)
    return str(sibling) if "/" in sys.argv[0] and sibling.exists() else name
