"""Tells which mount holds a path. A device number cannot: bind mounts share one, and each Btrfs subvolume has one."""

import os
import re
from pathlib import Path
from typing import NamedTuple


class Mount(NamedTuple):
    """A line of mountinfo. The defaults describe the root of a chroot, which has no line."""

    id: str = ""
    parent: str = ""
    device: str = ""
    #: The directory of the device's file system that appears at ``point``.
    root: Path = Path("/")
    point: Path = Path("/")
    is_writable: bool = True
    kind: str = ""


def parse_mounts(mountinfo: bytes) -> list[Mount]:
    """Parse the contents of /proc/self/mountinfo."""
    mounts = []
    for line in filter(None, mountinfo.split(b"\n")):
        own, parent, device, root, point, options, *rest = map(_unescape, line.split(b" "))
        is_writable, kind = "rw" in options.split(","), rest[rest.index("-") + 1]
        mounts.append(Mount(own, parent, device, Path(root), Path(point), is_writable, kind))
    return mounts


def _unescape(field: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda found: bytes([int(found[1], 8)]), field))


def read_mounts() -> list[Mount]:
    """Return the mounts of this process."""
    return parse_mounts(Path("/proc/self/mountinfo").read_bytes())


def mount_of(path: Path, mounts: list[Mount]) -> Mount:
    """Return the mount that holds the real path ``path``, which need not exist.

    A directory that is mounted on itself does not count. That is how systemd makes ``StateDirectory=`` writable, so
    the result is the same inside and outside a unit's sandbox.
    """
    # Outer mounts come first, because they hide the inner ones that have the same parent.
    left = sorted((e for e in mounts if path.is_relative_to(e.point)), key=lambda e: e.point)
    found = outer = next(
        (e for e in left if all(e.parent != o.id for o in left if o != e)), Mount()
    )
    while inner := next((e for e in left if e.parent == outer.id != e.id), None):
        below = outer.root / inner.point.relative_to(outer.point)
        if (inner.device, inner.root) != (outer.device, below):
            found = inner
        outer = inner
    return found
