"""Uses strace to inject errors into the system calls of a running process."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
from pathlib import Path

from tests.waiting import wait_until


class Injection:
    """Keeps strace attached to a process until `close` is called."""

    def __init__(self, pid: int, calls: str, action: str, output: Path) -> None:
        """Attach to the process. ``action`` uses strace syntax, for example ``error=EIO:when=3+``."""
        self._output = output
        self._process = subprocess.Popen(
            [
                *("strace", "-f", "-p", str(pid), "-o", str(output)),
                *("-e", f"trace={calls}", "-e", f"inject={calls}:{action}"),
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        status = Path(f"/proc/{pid}/status")
        wait_until(lambda: re.search(r"TracerPid:\t[1-9]", status.read_text()), "strace attaches")

    @property
    def count(self) -> int:
        """The number of system calls that have been made to fail."""
        if not self._output.exists():
            return 0
        return self._output.read_bytes().count(b"(INJECTED)")

    def close(self) -> None:
        """Detach from the process."""
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGINT)
            try:
                self._process.wait(5.0)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()


def strace_missing() -> str:
    """Return the reason why strace cannot inject faults on this machine, or "" if it can."""
    if shutil.which("strace") is None:
        return "strace is not installed"
    probe = subprocess.run(
        ["strace", "-o", "/dev/null", "-e", "inject=fdatasync:error=EIO", "true"],
        capture_output=True,
        check=False,
        text=True,
    )
    return "" if probe.returncode == 0 else f"strace cannot trace: {probe.stderr.strip()[:200]}"
