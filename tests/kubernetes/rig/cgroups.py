"""Manages each simulated machine's cgroups, which are nested under those of the creating process."""

import errno
import re
from contextlib import suppress
from pathlib import Path

from tests.kubernetes.rig.waiting import until

_ROOT = Path("/sys/fs/cgroup")
CONTROLLERS = (
    "cpu",
    "cpuacct",
    "cpuset",
    "memory",
    "devices",
    "freezer",
    "blkio",
    "pids",
    "systemd",
)


def own_cgroups():
    """Return this process's directory in each separately mounted cgroup v1 hierarchy."""
    found = re.findall(
        r"^\d+:(?:name=)?(\w+):/(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE
    )
    return {name: _ROOT / name / path for name, path in found if name in CONTROLLERS}


def make_cgroup(directory):
    directory.mkdir(exist_ok=True)
    # Processes cannot join a new cpuset until it has been assigned CPUs and memory nodes.
    for name in ("cpuset.cpus", "cpuset.mems"):
        if (directory / name).exists():
            (directory / name).write_text((directory.parent / name).read_text())


def remove_cgroup(directory):
    """Remove a cgroup recursively, retrying until the kernel has released its exited processes."""
    until(lambda: _try_to_remove(directory), f"the cgroup {directory} to be empty", interval=0.1)


def _try_to_remove(directory):
    below = [each for each in directory.rglob("*") if each.is_dir()]
    try:
        for each in sorted([directory, *below], reverse=True):
            with suppress(FileNotFoundError):
                each.rmdir()
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        return False
    return True
