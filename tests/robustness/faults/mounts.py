"""Provides small tmpfs mounts for faults to fill up."""

from __future__ import annotations

import os
import subprocess
import tempfile
from pathlib import Path


def _run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True)


class Tmpfs:
    """An in-memory file system of a given size."""

    def __init__(self, path: Path, size_bytes: int) -> None:
        self.path = path
        path.mkdir(parents=True)
        _run("mount", "-t", "tmpfs", "-o", f"size={size_bytes},mode=0700", "tmpfs", str(path))

    def close(self) -> None:
        """Unmount the file system, even if it is still in use."""
        if os.path.ismount(self.path):
            _run("umount", "--lazy", str(self.path))


def mount_missing() -> str:
    """Return the reason why file systems cannot be mounted, or "" if they can."""
    if os.geteuid() != 0:
        return "mounting needs root"
    with tempfile.TemporaryDirectory() as directory:
        try:
            mount = Tmpfs(Path(directory) / "probe", 1 << 20)
        except (OSError, subprocess.CalledProcessError) as error:
            return f"tmpfs cannot be mounted: {error}"
        mount.close()
    return ""
