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
    files: dict[tuple[int, int], int] = {}
    with suppress(psutil.NoSuchProcess):
        root = psutil.Process(pid)
        for process in (root, *root.children(recursive=True)):
            with suppress(OSError):
                for line in Path(f"/proc/{process.pid}/smaps_rollup").read_text().splitlines()[1:]:
                    name, kibibytes, _ = line.split()
                    sizes[name] += 1024 * int(kibibytes)
                files.update(_tmpfs_files(process.pid))
    return Memory(sizes["Pss_Anon:"], sum(files.values()), sizes["Pss_File:"])


def _tmpfs_files(pid: int) -> Iterator[tuple[tuple[int, int], int]]:
    """Yield the (device, inode) pair and allocated size of each file that a process has open on a tmpfs."""
    mounts = Path(f"/proc/{pid}/mountinfo").read_text().splitlines()
    in_memory = {line.split()[2] for line in mounts if " - tmpfs " in line}
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            file = link.stat()
            device = f"{os.major(file.st_dev)}:{os.minor(file.st_dev)}"
            if stat.S_ISREG(file.st_mode) and device in in_memory:
                yield (file.st_dev, file.st_ino), 512 * file.st_blocks
