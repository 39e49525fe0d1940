"""Helpers for reading a file while another process is appending to it."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

import psutil

from tests.waiting import poll

_BUSY = (psutil.STATUS_RUNNING, psutil.STATUS_DISK_SLEEP)
#: A supervisor that is still starting may not become idle for a long time.
_DRAIN_SECONDS = 3.0


def drain_log_queue(supervisor_pid: int) -> None:
    """Wait until a supervisor's threads are idle, which means that its actors' log lines have been written."""

    def is_idle() -> bool:
        try:
            threads = [psutil.Process(each.id) for each in psutil.Process(supervisor_pid).threads()]
            # Check the threads twice, in case a line was handed to another thread during the first pass.
            return not any(each.status() in _BUSY for each in threads * 2)
        except psutil.NoSuchProcess as error:
            return error.pid == supervisor_pid

    poll(is_idle, _DRAIN_SECONDS, pause=lambda: time.sleep(0.01))


def whole_lines(path: Path) -> str:
    """Return the file's complete lines. Linux exposes a write page by page, so the last line may be partial."""
    written = path.read_bytes()
    return written[: written.rfind(b"\n") + 1].decode()


def json_lines(path: Path) -> list[Any]:
    """Parse each complete line in the file as JSON."""
    return [json.loads(line) for line in whole_lines(path).split("\n")[:-1]]
