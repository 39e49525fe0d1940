"""Makes every durable write of a process slow from outside, and no other call; ``slow_sync.c`` does the work."""

from __future__ import annotations

import os
import struct
import subprocess
import tempfile
from functools import cache
from pathlib import Path

from bench.guard import ROOT, Refused

_SOURCE = Path(__file__).with_name("slow_sync.c")
_NUMBER = struct.Struct("Q")


class SlowDisk:
    """The disk of one member. It starts without a delay."""

    def __init__(self, file: Path) -> None:
        """Keep the delay and the count of calls in ``file``."""
        self._file = file
        file.write_bytes(bytes(2 * _NUMBER.size))

    def command(self) -> list[str]:
        """Return what is put before the member's own command."""
        return [str(_program()), str(self._file)]

    def delay(self, milliseconds: int) -> None:
        """Add this much to each sync that begins from now on."""
        with self._file.open("r+b") as file:
            file.write(_NUMBER.pack(milliseconds * 1000))

    def calls(self) -> int:
        """Return how many syncs there were."""
        return _NUMBER.unpack_from(self._file.read_bytes(), _NUMBER.size)[0]


def require_slow_disks() -> None:
    """Return if disks can be slowed down on this machine.

    Raises:
        Refused: they cannot.
    """
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "disk")
        _run([*SlowDisk(file).command(), "sync", "--data", str(file)], "Linux 5.5 with seccomp")


@cache
def _program() -> Path:
    program = ROOT / "build/slow_sync"
    program.parent.mkdir(exist_ok=True)
    # Another benchmark may be running the program.
    made = program.with_suffix(f".{os.getpid()}")
    _run(["cc", "-O2", str(_SOURCE), "-o", str(made)], "a C compiler (apt install gcc libc6-dev)")
    return made.replace(program)


def _run(command: list[str], needed: str) -> None:
    try:
        subprocess.run(command, check=True, capture_output=True, text=True)
    except OSError as error:
        raise Refused(f"slow disks need {needed}: {error}") from error
    except subprocess.CalledProcessError as error:
        raise Refused(f"slow disks need {needed}: {error.stderr.strip()}") from error
