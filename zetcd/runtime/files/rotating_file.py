"""A line-oriented file with size-based rotation.

On rotation, ``FILE`` is renamed to ``FILE.1``, the previous ``FILE.1`` to ``FILE.2``, and so on.

The file has a single writer process. If another process such as logrotate renames the file, subsequent lines are
written to a new file.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

#: The file is not world-readable because it contains key names, user names and addresses.
_MODE: Final = 0o640
#: Without O_NONBLOCK, opening a pipe that has no reader would block forever.
_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NONBLOCK


class RotatingFile:
    """A rotating file that is opened on the first write."""

    def __init__(self, path: str, *, bytes_max: int, files_kept: int) -> None:
        """Configure the file to rotate before it exceeds ``bytes_max``, retaining ``files_kept`` old files."""
        self._path = path
        self._bytes_max = bytes_max
        self._files_kept = files_kept
        self._file = -1

    def write(self, lines: bytes) -> None:
        """Append complete lines to the file. Either all of the lines are written or none are.

        Raises:
            OSError: the lines could not be written.
        """
        self.close_if_rotated()
        size = self._open()
        if size and size + len(lines) > self._bytes_max:
            self._rotate()
            size = self._open()
        rest = memoryview(lines)
        try:
            while rest:
                rest = rest[os.write(self._file, rest) :]
        except OSError:
            with contextlib.suppress(OSError):
                os.ftruncate(self._file, size)
            raise

    def _open(self) -> int:
        """Open the file if necessary, and return its size."""
        if self._file < 0:
            self._file = os.open(self._path, _FLAGS, _MODE)
        return os.fstat(self._file).st_size

    def _rotate(self) -> None:
        for number in range(self._files_kept, 0, -1):
            newer = f"{self._path}.{number - 1}" if number > 1 else self._path
            with contextlib.suppress(FileNotFoundError):
                Path(newer).replace(f"{self._path}.{number}")
        self.close()

    def close_if_rotated(self) -> None:
        """Close the file if it has been renamed or removed."""
        if self._file >= 0 and not self._is_same_file():
            self.close()

    def _is_same_file(self) -> bool:
        try:
            return os.path.samestat(os.fstat(self._file), Path(self._path).stat())
        except OSError:
            return False

    def close(self) -> None:
        """Close the file. The next write reopens it."""
        if self._file >= 0:
            file, self._file = self._file, -1
            os.close(file)
