"""Measures a member's memory usage, including its open files on a tmpfs."""

from __future__ import annotations

import os
import stat
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil

from bench.results import Memory


def memory_of(pid: int) -> Memory:
    """Return the memory usage of a process and its descendants, counting shared pages and files only once."""
    sizes: Counter[str] = Counter()
    for each in _tree(pid):
        with suppress(OSError):
            for line in Path(f"/proc/{each}/smaps_rollup").read_text().splitlines()[1:]:
                name, kibibytes, _ = line.split()
                sizes[name] += 1024 * int(kibibytes)
    return Memory(sizes["Pss_Anon:"], tmpfs_bytes_of(pid), sizes["Pss_File:"])


def tmpfs_bytes_of(pid: int) -> int:
    """Return the size of the files that a process and its descendants hold in memory. This walks no pages."""
    files: dict[tuple[int, int], int] = {}
    for each in _tree(pid):
        with suppress(OSError):
            files.update(_tmpfs_files(each))
    return sum(files.values())


def _tree(pid: int) -> list[int]:
    with suppress(psutil.NoSuchProcess):
        return [pid, *(each.pid for each in psutil.Process(pid).children(recursive=True))]
    return []


def _tmpfs_files(pid: int) -> Iterator[tuple[tuple[int, int], int]]:
    """Yield the (device, inode) pair and allocated size of each file that a process has open on a tmpfs."""
    mounts = Path(f"/proc/{pid}/mountinfo").read_text().splitlines()
    in_memory = {line.split()[2] for line in mounts if " - tmpfs " in line}
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            file = link.stat()
            device = f"{os.major(file.st_dev)}:{os.minor(file.st_dev)}"
            # A snapshot is built in a memfd, whose tmpfs is not among the mounts.
            is_memfd = str(link.readlink()).startswith("/memfd:")
            if stat.S_ISREG(file.st_mode) and (is_memfd or device in in_memory):
                yield (file.st_dev, file.st_ino), 512 * file.st_blocks
