"""Provides progress and error reporting for the setup commands."""

from __future__ import annotations

import sys

from zetcd.errors import ExitCode


class SetupError(Exception):
    """Raised when a setup command cannot continue. The message explains why and what to do next."""

    def __init__(self, text: str, code: ExitCode = ExitCode.FAILED) -> None:
        super().__init__(text)
        self.code = code


def print_line(text: str) -> None:
    """Print a line and flush it, so that it appears immediately even if stdout is a pipe."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()
