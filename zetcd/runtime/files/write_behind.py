"""Hands a large temporary file to the disk at a steady rate.

Left alone, the kernel writes hundreds of megabytes at once after half a minute, and the log's fdatasync waits for them.
"""

from __future__ import annotations

from typing import Final

from zetcd.runtime.files.durable import File

#: Bytes that are handed over at once: at least, and at most after a long rest.
STEP_BYTES_MIN: Final = 512 * 1024
STEP_BYTES_MAX: Final = 8 * STEP_BYTES_MIN


class WriteBehind:
    """Follows the writer of a file that grows at its end."""

    def __init__(self, file: File, bytes_per_second: int, now: float) -> None:
        """Start at the file's first byte."""
        self._file = file
        self._bytes_per_second = bytes_per_second
        #: Bytes that were handed over, and when the last ones were.
        self.handed_bytes = 0
        self._handed_at = now

    def advance(self, now: float) -> None:
        """Hand over what the time since the last step allows; does not wait for the disk."""
        allowed = int((now - self._handed_at) * self._bytes_per_second)
        size = min(allowed, STEP_BYTES_MAX, self._file.size() - self.handed_bytes)
        if size >= STEP_BYTES_MIN:
            self._file.drop_cache(self.handed_bytes, size)
            self.handed_bytes += size
            self._handed_at = now
