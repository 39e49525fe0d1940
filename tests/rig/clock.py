"""Lets a test set the wall clock for a machine's processes.

Go programs and file timestamps are not affected.

A custom library is used because time namespaces do not cover the wall clock, and because libfaketime on Debian 12
breaks Python's ``time.sleep``.
"""

from __future__ import annotations

import struct
import subprocess
from pathlib import Path


class WallClock:
    """Controls the wall clock of processes started with `environment`. Changes take effect immediately."""

    def __init__(self, file: Path, ahead_seconds: int) -> None:
        source, library = Path(__file__).with_suffix(".c"), file.with_suffix(".so")
        subprocess.run(
            ["cc", "-std=gnu23", "-O2", "-shared", "-fPIC", source, "-o", library, "-ldl"],
            check=True,
        )
        self.environment = {"LD_PRELOAD": str(library), "WALL_CLOCK_FILE": str(file)}
        self._file = file
        file.touch()
        self.set(ahead_seconds)

    def set(self, ahead_seconds: int) -> None:
        with self._file.open("r+b") as file:
            file.write(struct.pack("q", ahead_seconds))
