"""Runs zetcdctl as a process against a test cluster."""

from __future__ import annotations

import json
import os
import queue
import signal
import subprocess
import sys
import threading
from types import TracebackType
from typing import IO, Final, Self

from tests.integration.cluster import PATIENCE_SECONDS

_COMMAND: Final = [sys.executable, "-m", "zetcd.commands.zetcdctl.main"]


class Control:
    """Runs zetcdctl against a cluster's endpoints."""

    def __init__(self, endpoints: list[str]) -> None:
        self.environment = {**os.environ, "ETCDCTL_ENDPOINTS": ",".join(endpoints)}

    def run(self, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*_COMMAND, *arguments],
            input=stdin,
            env=self.environment,
            capture_output=True,
            check=False,
            text=True,
            timeout=PATIENCE_SECONDS,
        )

    def __call__(self, *arguments: str, stdin: str = "") -> str:
        """Run a command, assert that it succeeds, and return its output."""
        done = self.run(*arguments, stdin=stdin)
        assert (done.returncode, done.stderr) == (0, ""), done
        return done.stdout

    def json(self, *arguments: str) -> object:
        return json.loads(self(*arguments, "-w", "json"))

    def started(self, *arguments: str, under: tuple[str, ...] = ()) -> Running:
        return Running(
            subprocess.Popen(
                [*under, *_COMMAND, *arguments],
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
        )


class Running:
    """A long-running command whose output can be read line by line."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        self._process = process
        self.pid = process.pid
        self._lines: queue.Queue[str] = queue.Queue()
        self._reader = threading.Thread(target=self._read, args=(process.stdout,), daemon=True)
        self._reader.start()

    def _read(self, output: IO[str]) -> None:
        with output:
            for line in output:
                self._lines.put(line.rstrip("\n"))

    def lines(self, count: int) -> list[str]:
        """Wait for and return the next ``count`` lines of output."""
        return [self._lines.get(timeout=PATIENCE_SECONDS) for _ in range(count)]

    def interrupt(self) -> int:
        """Send SIGINT, as Ctrl-C does, and return the exit code."""
        self._process.send_signal(signal.SIGINT)
        return self.wait()

    def wait(self) -> int:
        return self._process.wait(PATIENCE_SECONDS)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._process.kill()
        self._process.wait()
        self._reader.join()
