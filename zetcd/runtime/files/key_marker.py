"""Records the key with which all of a member's checkpoints and log entries are encrypted.

The marker is an empty file named ``encrypted-KEY`` in the checkpoint directory. See `zetcd.actors.apply.old_files`.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

from zetcd.common.keys.encryption import CLEAR, key_name
from zetcd.runtime.files.durable import FileSystem

_NAME: Final = re.compile(r"encrypted-([0-9a-f]{8})")


class KeyMarker:
    """The marker in one checkpoint directory. Only the apply actor writes it."""

    def __init__(self, filesystem: FileSystem, directory: str) -> None:
        self._filesystem = filesystem
        self._directory = directory
        #: The key that the marker names, or `CLEAR` if there is no marker.
        self.key_id = CLEAR
        with suppress(FileNotFoundError):
            for name in filesystem.list_names(directory):
                if match := _NAME.fullmatch(name):
                    self.key_id = int(match[1], 16)

    def write(self, key_id: int) -> None:
        """Replace the marker, or remove it if ``key_id`` is `CLEAR`."""
        files = self._filesystem
        if self.key_id != CLEAR:
            with suppress(FileNotFoundError):
                files.unlink(self._path(self.key_id))
                files.sync_directory(self._directory)
        self.key_id = key_id
        if key_id != CLEAR:
            # A marker that a full disk or a power failure loses costs only a needless replacement after the next start.
            with suppress(OSError):
                files.make_directory(self._directory)
                files.open(self._path(key_id), is_new=True).close()

    def _path(self, key_id: int) -> str:
        return f"{self._directory}/encrypted-{key_name(key_id)}"
