"""Measures how much memory is available on the machine and within this process's cgroups.

The page cache and ZFS's cache count as free memory because the kernel can reclaim them. Files on tmpfs count as used
memory.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.runtime.processes.shortage import is_shortage


class _Names(NamedTuple):
    """The names of the memory limit files and ``memory.stat`` fields for one cgroup version."""

    limits: tuple[str, ...]
    private: tuple[str, ...]
    shared: str


_V1: Final = _Names(("memory.limit_in_bytes",), ("total_rss",), "total_shmem")
_V2: Final = _Names(
    ("memory.max", "memory.high"), ("anon", "sock", "pagetables", "slab_unreclaimable"), "shmem"
)
#: cgroup v1 represents "no limit" as a value greater than this.
_LIMIT_MAX: Final = 1 << 60
#: The latest content of each file. Without it, a lack of descriptors would look like a lack of memory.
_last_texts: dict[Path, str] = {}


class Memory:
    """Reads this process's memory limits. They are not cached, because a pod can be resized while running."""

    def __init__(self, cgroups: Path = Path("/sys/fs/cgroup"), proc: Path = Path("/proc")) -> None:
        """Find this process's cgroup and its ancestors. In a container, the container's cgroup is the root."""
        self._meminfo = proc / "meminfo"
        self._arcstats = proc / "spl/kstat/zfs/arcstats"
        # LXC mounts a meminfo that describes only the container. Shrinking the host's cache frees none of its memory.
        self._counts_arc = _share_file_system(self._meminfo, self._arcstats)
        self._groups: list[tuple[Path, _Names]] = []
        for line in _text(proc / "self/cgroup").splitlines():
            _, controllers, name = line.split(":", 2)
            if controllers and "memory" not in controllers.split(","):
                continue
            root, names = (cgroups / "memory", _V1) if controllers else (cgroups, _V2)
            own = Path(name.lstrip("/"))
            levels = [root / each for each in (own, *own.parents)]
            self._groups += [(each, names) for each in levels if _text(each / names.limits[0])]

    def limit_bytes(self) -> int:
        """Return the most restrictive limit, or the machine's memory if that is smaller."""
        machine = 1024 * _field(_text(self._meminfo), "MemTotal:") or sys.maxsize
        return min([machine, *(_limit(group, names) for group, names in self._groups)])

    def machine_free_bytes(self) -> int:
        """Return the amount of memory available on the machine, ignoring any limits."""
        # MemAvailable omits ZFS's cache (the ARC), which shrinks on demand until it reaches its minimum size.
        arc = _text(self._arcstats) if self._counts_arc else ""
        reclaimable = max(0, _field(arc, "size", column=1) - _field(arc, "c_min", column=1))
        return 1024 * _field(_text(self._meminfo), "MemAvailable:") + reclaimable

    def free_bytes(self, own_bytes: int) -> int:
        """Return the amount of memory available under the most restrictive limit.

        ``own_bytes`` is the size of the caller's own tmpfs files, which are counted as available.
        """
        free = self.machine_free_bytes() + own_bytes
        for group, names in self._groups:
            if (limit := _limit(group, names)) < _LIMIT_MAX:
                stat = _text(group / "memory.stat")
                private = sum(_field(stat, each) for each in names.private)
                # After a container restarts, its existing tmpfs files are charged to a cgroup that is not visible from
                # inside the container.
                shared = max(0, _field(stat, names.shared) - own_bytes)
                free = min(free, limit - private - shared)
        return free


def _share_file_system(one: Path, other: Path) -> bool:
    try:
        return one.stat().st_dev == other.stat().st_dev
    except OSError:
        return False


def _limit(group: Path, names: _Names) -> int:
    texts = [_text(group / each).strip() for each in names.limits]
    return min((int(each) for each in texts if each.isdecimal()), default=sys.maxsize)


def _field(text: str, name: str, column: int = 0) -> int:
    """Return a number from the line that starts with ``name``, or 0 if there is no such line."""
    words = f"\n{text}".partition(f"\n{name} ")[2].split(None, column + 1)
    return int(words[column]) if len(words) > column else 0


def _text(path: Path) -> str:
    try:
        with path.open("rb", buffering=0) as file:
            _last_texts[path] = file.readall().decode(errors="replace")
    except OSError as error:
        if not is_shortage(error):
            return ""
    return _last_texts.get(path, "")
