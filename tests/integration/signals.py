"""Suspends a process for the duration of a block."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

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
