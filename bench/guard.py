"""Tracks benchmark directories and processes so that they are cleaned up, even after an interruption.

Every cluster has a directory under ``.bench-runs`` in the repository root, on the same file system as the repository.
The directory records the PID of each process started for the cluster, along with its start time, because PIDs can be
reused. A benchmark refuses to start if an earlier run left anything behind. ``python -m bench clean`` kills the
leftover processes and removes their directories.
"""

from __future__ import annotations

import argparse
import contextlib
import fcntl
import os
import re
import shutil
import signal
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psutil

from zetcd.runtime.lmdb.memory_directory import remove_orphans

ROOT = Path(__file__).parents[1]
#: The parent directory of all benchmark clusters. It is ignored by git.
RUNS_DIR = ROOT / ".bench-runs"
_PIDS = "pids"
#: The name of a `Directory`. Anything with another name, or without a file of pids, belongs to the user.
_NAME = re.compile(r".+-\d+-\d{9,}")
_END_SECONDS_MAX = 10.0
#: Non-empty once Ctrl-C or SIGTERM has been received.
_interrupted: list[bool] = []


class Refused(Exception):
    """Raised when a benchmark run cannot be allowed to start."""


@dataclass(frozen=True)
class Leftover:
    """A directory and any processes left over from an earlier run."""

    path: Path
    #: The PIDs of the processes that are still running.
    pids: tuple[int, ...]

    def __str__(self) -> str:
        """Describe the leftover directory and its processes."""
        running = f", with processes {', '.join(map(str, self.pids))}" if self.pids else ""
        return f"{self.path}{running}"


class Directory:
    """A cluster's working directory, which also records the processes started for that cluster."""

    def __init__(self, name: str, parent: Path = RUNS_DIR) -> None:
        """Create the directory. If `clean` manages the parent directory, lock it with `only_one` first."""
        self.path = parent / f"{name}-{os.getpid()}-{time.monotonic_ns()}"
        self.path.mkdir(mode=0o700, parents=True)
        (self.path / _PIDS).touch()

    def remember(self, pid: int) -> None:
        """Record that a process belongs to this directory's cluster."""
        with contextlib.suppress(psutil.NoSuchProcess), (self.path / _PIDS).open("a") as file:
            file.write(f"{pid} {psutil.Process(pid).create_time()}\n")

    def remove(self) -> None:
        """Remove the directory, its contents, and any in-memory stores that its members left behind."""
        remove_orphans(abandoned=self.path.resolve())
        shutil.rmtree(self.path, ignore_errors=True)


def existing_directory(text: str) -> Path:
    """Parse ``--dir``. Creating a path that is mistyped or not mounted would measure another disk."""
    if not text or not Path(text).is_dir():
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a directory; create it on the disk to measure"
        )
    return Path(text)


def leftovers(parent: Path = RUNS_DIR) -> list[Leftover]:
    """Return the directories and processes left over from earlier runs."""
    if not parent.is_dir():
        return []
    return [
        Leftover(path, tuple(each.pid for each in _running(path)))
        for path in sorted(parent.iterdir())
        if _NAME.fullmatch(path.name) and (path / _PIDS).is_file()
    ]


def _running(path: Path) -> list[psutil.Process]:
    found = []
    with contextlib.suppress(FileNotFoundError):
        for line in (path / _PIDS).read_text().splitlines():
            pid, _, started = line.partition(" ")
            with contextlib.suppress(psutil.NoSuchProcess, ValueError):
                process = psutil.Process(int(pid))
                is_same = abs(process.create_time() - float(started)) < 1
                if is_same and process.status() != psutil.STATUS_ZOMBIE:
                    found.append(process)
    return found


def clean(parent: Path = RUNS_DIR) -> list[Leftover]:
    """Kill the processes and remove the directories left over from earlier runs, and return a list of them.

    Raises:
        Refused: a benchmark is currently running.
    """
    with only_one(parent, refuse_leftovers=False):
        found = leftovers(parent)
        for each in found:
            processes = [child for own in _running(each.path) for child in _tree(own)]
            for process in processes:
                with contextlib.suppress(psutil.NoSuchProcess):
                    process.kill()
            psutil.wait_procs(processes, timeout=_END_SECONDS_MAX)
            remove_orphans(abandoned=each.path.resolve())
            shutil.rmtree(each.path, ignore_errors=True)
        return found


def _tree(process: psutil.Process) -> list[psutil.Process]:
    with contextlib.suppress(psutil.NoSuchProcess):
        return [process, *process.children(recursive=True)]
    return []


@contextlib.contextmanager
def only_one(parent: Path = RUNS_DIR, *, refuse_leftovers: bool = True) -> Iterator[None]:
    """Ensure that no other benchmark is running and that earlier runs have left nothing behind.

    Raises:
        Refused: another benchmark is running, or an earlier run was not cleaned up.
    """
    parent.mkdir(parents=True, exist_ok=True)
    with (parent / "lock").open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refused(
                "another benchmark is running: its figures and yours would be wrong"
            ) from None
        found = leftovers(parent) if refuse_leftovers else []
        if found:
            names = "\n  ".join(map(str, found))
            raise Refused(
                f"an earlier run left this (python -m bench clean removes it):\n  {names}"
            )
        yield


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Handle SIGTERM like Ctrl-C, so that all `finally` blocks run before the benchmark exits."""

    def interrupt(_number: int, _frame: object) -> None:
        _interrupted.append(True)
        raise KeyboardInterrupt

    before = {
        number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM)
    }
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        _interrupted.clear()


def end_if_interrupted() -> None:
    """Raise KeyboardInterrupt if the benchmark has been interrupted.

    The original exception can be lost, because Python ignores exceptions raised in fork handlers.
    """
    if _interrupted:
        raise KeyboardInterrupt
