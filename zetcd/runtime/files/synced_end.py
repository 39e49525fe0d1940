"""Records how far the log has been synced, so that lost batches are not mistaken for a torn write.

The offset is written to the ``synced`` file after every fdatasync of the log and before any acknowledgment is sent. The
file itself is not synced, so it may be stale after an operating system crash, but is otherwise exact. It never refers
to a batch that was not durable.

The recorded offset is valid only for one segment, and only in the original directory. In a copy of a running member's
directory, the offset may be ahead of the log. A member must still be able to start from such a copy.
"""

from __future__ import annotations

import struct
from contextlib import closing, suppress
from typing import Final

from zetcd.runtime.files.disk_errors import is_out_of_space
from zetcd.runtime.files.durable import File, FileSystem, ReadFailed

SYNCED_NAME: Final = "synced"
#: The file format consists of the offset and a check value. The check value is the XOR of the offset, the segment's
#: seed and the directory's ``directory_id``.
_RECORD: Final = struct.Struct(">QQ")


class SyncedEnd:
    """The file that records how far a log has been synced. It is ignored if it is missing or damaged."""

    def __init__(
        self,
        filesystem: FileSystem,
        directory: str,
        directory_id: int,
        legacy_id: int | None = None,
    ) -> None:
        """Store the settings without accessing the file.

        ``directory_id`` is a number that distinguishes the directory from any copy of it.

        A file whose check value was computed with ``legacy_id`` is also accepted.
        """
        self.path = f"{directory}/{SYNCED_NAME}"
        self._filesystem = filesystem
        self._directory_id = directory_id
        self._legacy_id = legacy_id
        self._file: File | None = None

    def read(self, seed: int, *, is_read_only: bool = False) -> int:
        """Return the offset up to which the segment with ``seed`` is durable, or 0 if it is unknown."""
        try:
            with closing(self._filesystem.open(self.path, is_read_only=True)) as file:
                offset, mixed = _RECORD.unpack(file.pread(_RECORD.size, 0))
        except FileNotFoundError, struct.error:
            return 0
        except ReadFailed:
            # Remove the unreadable file, because a partial write to the bad page would also fail.
            if not is_read_only:
                self._filesystem.unlink(self.path)
            return 0
        return int(offset) if mixed ^ offset ^ seed in (self._directory_id, self._legacy_id) else 0

    def write(self, seed: int, offset: int) -> None:
        """Record that the segment with ``seed`` is durable up to ``offset``."""
        try:
            (self._file or self._open()).pwrite(
                _RECORD.pack(offset, offset ^ seed ^ self._directory_id), 0
            )
        except OSError as error:
            # Ignore disk-full errors, because the previous record is still valid and the member must be able to start.
            if not is_out_of_space(error):
                raise

    def _open(self) -> File:
        with suppress(FileNotFoundError):
            self._file = self._filesystem.open(self.path)
        self._file = self._file or self._filesystem.open(self.path, is_new=True)
        return self._file

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
