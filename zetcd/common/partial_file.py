"""Writes a copy of the data to ``FILE.part``, and gives it its final name once it is complete."""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path


class PartialFile:
    """A new file that only its owner can read."""

    def __init__(self, final: Path) -> None:
        """Create the file. An existing one is not reused, because it may be a link, or others may have it open."""
        self.path = final.with_name(f"{final.name}.part")
        self.path.unlink(missing_ok=True)
        flags = os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
        self.descriptor = os.open(self.path, flags, 0o600)

    def _has_name(self) -> bool:
        with suppress(FileNotFoundError):
            return os.path.samestat(os.fstat(self.descriptor), self.path.lstat())
        return False

    def publish(self, path: Path) -> None:
        """Rename the synced file to ``path``, in the same directory. Raise `OSError` if that fails."""
        if not self._has_name():
            raise OSError(errno.EBUSY, "another command has replaced the file", str(self.path))
        self.path.rename(path)
        # A drop box can be written, but not opened.
        with suppress(PermissionError):
            directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)

    def close(self) -> None:
        """Close the file, and remove it unless it has been published."""
        try:
            if self._has_name():
                self.path.unlink()
        finally:
            os.close(self.descriptor)
