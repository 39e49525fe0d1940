"""Recognizes a full disk from outside, because a member that keeps exiting cannot report it."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from zetcd.common.go_text import size_text
from zetcd.config import Config


def full_disks(config: Config) -> tuple[str, ...]:
    """Describe each disk of a member that lacks the space for the next segment of its log, or for any new file."""
    found: dict[int, str] = {}
    for directory in (config.data_dir, config.wal_dir):
        with suppress(OSError):
            if lack := shortage(os.statvfs(directory), config.wal.segment_bytes):
                found.setdefault(
                    Path(directory).stat().st_dev,
                    f"The disk of {directory} is full: {lack}. Free some space, but delete none of the member's "
                    'files. See "A full disk" in: zetcd manual troubleshooting',
                )
    return tuple(found.values())


def shortage(disk: os.statvfs_result, needed_bytes: int) -> str:
    """Return what a disk lacks, or an empty string. A total of 0 means that the file system does not report it."""
    free = disk.f_bavail * disk.f_frsize
    if disk.f_blocks and free < needed_bytes:
        return f"it has {size_text(free)} free, and the log needs {size_text(needed_bytes)}"
    return "it has no free inodes" if disk.f_files and not disk.f_favail else ""
