"""Runs test commands with a timeout that also covers any processes they start."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path


def run_bounded(
    command: list[str],
    directory: Path,
    seconds: float,
    environment: Mapping[str, str] | None = None,
) -> tuple[int | None, str]:
    """Run a command and return its exit code and output.

    If the command times out, it is killed along with its child processes, and the exit code is None.

    The variables in ``environment`` are added to the test process's environment.
    """
    process = subprocess.Popen(
        command,
        cwd=directory,
        env=os.environ | (environment or {}),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    try:
        said, _ = process.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        return None, process.communicate()[0]
    return process.returncode, said
