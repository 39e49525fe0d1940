"""Defines zetcdctl's error type and exit codes. The codes are the same as etcdctl's."""

from __future__ import annotations

import os
from enum import IntEnum


class Exit(IntEnum):
    """The exit codes used by etcdctl."""

    SUCCESS = 0
    ERROR = 1
    BAD_CONNECTION = 2
    INVALID_INPUT = 3
    BAD_FEATURE = 4
    INTERRUPTED = 5
    IO = 6
    BAD_ARGUMENTS = 128


class CtlError(Exception):
    """Raised to abort a command with an error message on stderr and the given exit code."""

    def __init__(self, message: str, code: int = Exit.ERROR) -> None:
        """Initialize the error. The message is printed with the prefix ``Error: ``."""
        super().__init__(message)
        self.code = code


def warn(message: str) -> None:
    """Print a warning. It is not buffered, so a closed pipe affects neither the command nor its exit code."""
    try:
        os.write(2, os.fsencode(f"Warning: {message}\n"))
    except OSError:
        return


def bad_arguments(message: str) -> CtlError:
    """Return the error for an invalid command line."""
    return CtlError(message, Exit.BAD_ARGUMENTS)
