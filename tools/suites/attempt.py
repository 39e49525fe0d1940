"""Runs one part of the gate under its guard, and judges its log."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from tools.suites import guard
from tools.suites.commands import VARIABLES
from tools.suites.long import Suite, make_command
from tools.suites.verdicts import FAILED, judge, left_out

#: A part may take this many times its estimate, plus the time for its first downloads and builds.
_PATIENCE, _PREPARATION_MINUTES = 3, 20
#: The caller's variables must not change a part. Without ZETCD_NO_SKIPS, a skip is told apart from a failure.
_NOT_INHERITED = (
    *VARIABLES,
    *("MAKEFLAGS", "MAKELEVEL", "PYTEST_ADDOPTS", "ZETCD_NO_SKIPS"),
    *("ZETCD_EXTENSION", "ZETCD_RIG_IMAGE", "ZETCD_TEST_ETCD", "ZETCD_TEST_RELEASE", "ZETCD_WHEEL"),
)
#: The gate has built the wheel, which must not be replaced while the other lane uses it.
_KEEP_THE_WHEEL = "--old-file=build/release/.stamp"


class Attempt:
    """A running part. Its guard shares the gate's lock, so no gate starts until it has cleaned up."""

    def __init__(self, part: Suite, log: Path, lock: int) -> None:
        self.part, self._log = part, log
        self._limit = part.minutes * _PATIENCE + _PREPARATION_MINUTES
        self._began = time.monotonic()
        command = [*make_command(part.name), *shlex.split(part.size), _KEEP_THE_WHEEL]
        print(f"{part.name}: {shlex.join(command)} >{log}", flush=True)
        network = guard.HOST_NETWORK if part.is_alone else guard.OWN_NETWORK
        variables = {
            name: value for name, value in os.environ.items() if name not in _NOT_INHERITED
        }
        with log.open("w") as file:
            self.process = subprocess.Popen(
                [sys.executable, "-m", guard.__name__, str(self._limit * 60), network, *command],
                # `judge` reads the messages of make and pytest.
                env=variables | {"PYTHONUNBUFFERED": "1", "LANGUAGE": "en", "PY_COLORS": "0"},
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                start_new_session=True,
                pass_fds=(lock,),
            )

    def stop(self) -> None:
        """Tell the guard to clean up, if it still runs."""
        self.process.stdin.close()

    def progress(self) -> str:
        """Return the time so far, and the last line of the log."""
        last = self._log.read_text(errors="replace").rstrip().rpartition("\n")[2]
        return f"  {self.part.name}, {self._minutes():.0f} min: {last[:100]}"

    def outcome(self) -> tuple[str, str, float, str, Sequence[str]]:
        """Return the verdict of a part that has ended, its detail, the minutes, the log and the tests left out."""
        if self.process.returncode == guard.STOPPED:
            text, verdict = "", (FAILED, f"it was stopped; its limit is {self._limit:g} min")
        else:
            text = self._log.read_text(errors="replace")
            verdict = judge(self.process.returncode, text)
        return *verdict, self._minutes(), str(self._log), left_out(text)

    def _minutes(self) -> float:
        return (time.monotonic() - self._began) / 60
