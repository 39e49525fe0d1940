"""Uses ``slow_sync.c`` to delay another process's durable writes without affecting its other system calls."""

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
    """Controls the sync latency of one member's disk. The initial delay is zero."""

    def __init__(self, file: Path) -> None:
        """Use ``file`` to store the delay and the number of sync calls."""
        self._file = file
        file.write_bytes(bytes(2 * _NUMBER.size))

    def command(self) -> list[str]:
        """Return the prefix to add to the member's command line."""
        return [str(_program()), str(self._file)]

    def delay(self, milliseconds: int) -> None:
        """Set the delay that is added to all subsequent syncs."""
        with self._file.open("r+b") as file:
            file.write(_NUMBER.pack(milliseconds * 1000))

    def delay_ms(self) -> int:
        """Return the delay that is in force."""
        return _NUMBER.unpack_from(self._file.read_bytes())[0] // 1000

    def calls(self) -> int:
        """Return the number of sync calls made so far."""
        return _NUMBER.unpack_from(self._file.read_bytes(), _NUMBER.size)[0]


def require_slow_disks() -> None:
    """Check that disks can be slowed down on this machine.

    Raises:
        Refused: this machine does not support delaying syncs.
    """
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "disk")
        _run([*SlowDisk(file).command(), "sync", "--data", str(file)], "Linux 5.5 with seccomp")


@cache
def _program() -> Path:
    program = ROOT / "build/slow_sync"
    program.parent.mkdir(exist_ok=True)
    # Compile to a temporary name, because another benchmark may be running the existing binary.
    made = program.with_suffix(f".{os.getpid()}")
    _run(
        ["cc", "-std=gnu23", "-O2", str(_SOURCE), "-o", str(made)],
        "a C23 compiler",
    )
    return made.replace(program)


def _run(command: list[str], needed: str) -> None:
    try:
        subprocess.run(command, check=True, capture_output=True, text=True)
    except OSError as error:
        raise Refused(f"slow disks need {needed}: {error}") from error
    except subprocess.CalledProcessError as error:
        raise Refused(f"slow disks need {needed}: {error.stderr.strip()}") from error
