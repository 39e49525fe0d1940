"""Writes log lines to a standard stream or to a file that may be rotated by logrotate."""

from __future__ import annotations

import contextlib
import os
import select
import sys
from pathlib import Path
from typing import Final

#: Outputs that are not files.
_STREAMS: Final = ("stderr", "default", "stdout")
#: Log file permissions are restricted because logs contain keys and addresses.
_FILE_MODE: Final = 0o640


class Output:
    """A destination listed in ``log-outputs``.

    Lines are silently dropped on errors such as a closed pipe or a full disk.
    """

    def __init__(self, name: str) -> None:
        """Open the output.

        Raises:
            OSError: a log file cannot be opened.
        """
        self.name = name
        self._file = _open(name)
        self.is_terminal = os.isatty(self._file)

    def write(self, line: bytes) -> None:
        """Write one line, normally with one system call, and block until the output accepts it."""
        self.reopen_if_moved()
        with contextlib.suppress(OSError):
            while line:
                try:
                    line = line[os.write(self._file, line) :]
                except BlockingIOError:
                    # Another process or library sharing this stream has put it in non-blocking mode.
                    select.select((), (self._file,), ())

    def reopen_if_moved(self) -> None:
        """Reopen the log file if it has been moved or deleted."""
        with contextlib.suppress(OSError):
            if self.name not in _STREAMS and not _is_at(self._file, self.name):
                old, self._file = self._file, _open(self.name)
                os.close(old)

    def close(self) -> None:
        """Close the log file. Standard streams are left open."""
        if self.name not in _STREAMS:
            os.close(self._file)


def _is_at(file: int, path: str) -> bool:
    try:
        return os.path.samestat(os.fstat(file), Path(path).stat())
    except FileNotFoundError:
        return False


def _open(output: str) -> int:
    if output in ("stderr", "default"):
        return sys.__stderr__.fileno() if sys.__stderr__ else 2
    if output == "stdout":
        return sys.__stdout__.fileno() if sys.__stdout__ else 1
    return os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, _FILE_MODE)
