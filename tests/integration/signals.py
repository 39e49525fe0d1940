"""Suspends a process, or sends a signal to one of its threads."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import psutil

from tests.integration.cluster import wait_until


@contextlib.contextmanager
def stopped(pid: int) -> Iterator[None]:
    """Suspend a process with SIGSTOP for the duration of the block. It may be killed in the meantime."""
    process = psutil.Process(pid)
    process.suspend()
    try:
        wait_until(lambda: process.status() == psutil.STATUS_STOPPED, f"{pid} stands still")
        yield
    finally:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.resume()


def signal_another_thread(pid: int, number: int) -> None:
    """Wait until a process is idle, and send it a signal that its main thread does not receive."""

    def is_blocked_in(thread: psutil.Process) -> bool:
        mask = Path(f"/proc/{thread.pid}/status").read_text().partition("SigBlk:")[2].split()[0]
        return bool(int(mask, 16) & (1 << (number - 1)))

    threads = [psutil.Process(each.id) for each in psutil.Process(pid).threads()]
    wait_until(lambda: all(each.status() == psutil.STATUS_SLEEPING for each in threads))
    other = next(each for each in threads if each.pid != pid and not is_blocked_in(each))
    os.kill(other.pid, number)
