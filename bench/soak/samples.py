"""Soak test records, stored as one JSON object per line."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import psutil

FILE_NAME: Final = "samples.jsonl"
SAMPLE_SECONDS: Final = 15.0


class Record(msgspec.Struct, tag=True, kw_only=True):
    """An observation with a timestamp in seconds since the epoch."""

    at: float = msgspec.field(default_factory=time.time)


class ProcessSample(Record):
    """The resource usage of one process."""

    #: The member or other program that the process belongs to.
    owner: str
    name: str
    pid: int
    #: Resident anonymous memory. Unlike the proportional set size, it is not affected by other processes.
    memory_bytes: int
    descriptors: int
    threads: int
    cpu_seconds: float


class DiskSample(Record):
    """The allocated size of a directory or an in-memory store."""

    name: str
    size_bytes: int


class CallSample(Record):
    """Statistics for one type of call since the previous sample."""

    name: str
    succeeded: int
    #: The number of failed calls, keyed by exception class name.
    failed: dict[str, int]
    median_ms: float
    slowest_ms: float


class Incident(Record):
    """An injected fault or an unexpected program exit."""

    name: str
    target: str
    is_planned: bool


def append(directory: Path, *records: Record) -> None:
    """Append records with a single write call, so that several processes can share the file."""
    with (directory / FILE_NAME).open("ab", buffering=0) as file:
        file.write(msgspec.json.Encoder().encode_lines(records))


def read(directory: Path) -> list[Record]:
    """Return the records written so far, ignoring the last line if it is incomplete."""
    complete = (directory / FILE_NAME).read_bytes().rpartition(b"\n")[0]
    decoder = msgspec.json.Decoder(ProcessSample | DiskSample | CallSample | Incident)
    return decoder.decode_lines(complete)


def processes_of(pid: int) -> Iterator[tuple[str, psutil.Process]]:
    """Yield (name, process) pairs for a process tree, where the name is an actor name or ``main``."""
    with suppress(psutil.NoSuchProcess):
        root = psutil.Process(pid)
        for process in (root, *root.children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                title = " ".join(process.cmdline()).split()
                if title[:1] == ["zetcd:"]:
                    yield title[-1], process
                elif process is root:
                    yield "main", process


def sample_processes(owner: str, pid: int) -> Iterator[ProcessSample]:
    """Yield the resource usage of a process and each of its descendants."""
    for name, process in processes_of(pid):
        with suppress(psutil.Error), process.oneshot():
            memory = process.memory_info()
            held = (memory.rss - memory.shared, process.num_fds(), process.num_threads())
            yield ProcessSample(owner, name, process.pid, *held, sum(process.cpu_times()[:2]))


def sample_directory(name: str, directory: Path) -> DiskSample:
    """Return the size of a directory, tolerating files that are deleted during the scan."""
    blocks = 0
    with suppress(FileNotFoundError):
        for path in directory.rglob("*"):
            with suppress(FileNotFoundError):
                blocks += path.lstat().st_blocks
    return DiskSample(name, 512 * blocks)
