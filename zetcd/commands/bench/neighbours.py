"""Finds the members of zetcd and etcd that use a disk.

Both lock their files, and /proc/locks shows every lock's device and process to any user. A container sees only its own
processes.
"""

from __future__ import annotations

import fcntl
import os
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import psutil

_LOCK: Final = re.compile(r"(?m)^\d+: \w+ +\w+ +WRITE +(-?\d+) (\w+):(\w+):(\d+) ")
#: The process id that is shown for a lock on an open file description, which is how etcd locks its log.
_NO_PROCESS: Final = -1
_BLOCK_DEVICES: Final = Path("/sys/dev/block")


class _Lock(NamedTuple):
    pid: int
    device: str
    inode: int


def members_on_disk(directory: Path) -> list[str]:
    """Describe the running members that have files on the same disk as ``directory``."""
    # On Btrfs and overlays, stat reports another device than /proc/locks, so a lock of our own identifies the device.
    with tempfile.TemporaryFile(dir=directory) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        locks = list(_locks())
        own = (os.getpid(), os.fstat(file.fileno()).st_ino)
    disks = {
        disk for each in locks if (each.pid, each.inode) == own for disk in disks_of(each.device)
    }
    holders = {each.pid for each in locks if disks & disks_of(each.device)}
    found = []
    for process in psutil.process_iter(["name"], ad_value=""):
        name = process.info["name"]
        if name.startswith("zetcd:") and process.pid in holders:
            found.append(f"zetcd (process {process.pid})")
        elif name.startswith("etcd") and _may_be_holder(process.pid, locks, holders):
            found.append(f"etcd (process {process.pid})")
    return found


def _may_be_holder(pid: int, locks: list[_Lock], holders: set[int]) -> bool:
    """Return whether an etcd has its store on the disk, or may have its log there."""
    return pid in holders or (_NO_PROCESS in holders and any(each.pid == pid for each in locks))


def _locks() -> Iterator[_Lock]:
    for pid, major, minor, inode in _LOCK.findall(Path("/proc/locks").read_text()):
        yield _Lock(int(pid), f"{int(major, 16)}:{int(minor, 16)}", int(inode))


def disks_of(device: str, block_devices: Path = _BLOCK_DEVICES) -> set[str]:
    """Return the whole disks below a partition, volume or array. Devices are written as ``major:minor``."""
    entry = (block_devices / device).resolve()
    parts = [entry.parent] if (entry / "partition").exists() else entry.glob("slaves/*")
    below = [disks_of((each / "dev").read_text().strip(), block_devices) for each in parts]
    return set().union(*below) or {device}
