"""Deletes the old store file after defragmentation has replaced it.

Freeing a large file is slow (0.4 s for 120 MB with other writes in progress), and the cost falls on the last process to
close it. The snapshot actor is allowed to block on disk I/O, so it deletes the old file once every reader has opened
the new one.
"""

from __future__ import annotations

import contextlib
import shutil
from pathlib import Path
from typing import Final

from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.placement import replaced_stores

#: How long readers are given to switch to the new file. A reader that takes longer can keep using the file that it
#: already has open.
_PAUSE_SECONDS: Final = 1.0


class ReplacedStores:
    """Tracks the replaced stores that have not been removed yet."""

    def __init__(self, directory: Path, filesystem: FileSystem) -> None:
        """``directory`` contains the current store. Old stores are expected to be alongside it."""
        self._directory = directory
        self._filesystem = filesystem
        self._pending: list[Path] = []
        self._remove_at = float("inf")

    def store_replaced(self, now: float) -> None:
        """Schedule the old stores for deletion after the store has been replaced."""
        self._pending = replaced_stores(self._directory)
        self._remove_at = now + _PAUSE_SECONDS

    def advance(self, now: float) -> None:
        """Delete the old stores once the grace period has passed."""
        if now >= self._remove_at:
            self._remove_at = float("inf")
            for left in self._pending:
                # Any leftover files are deleted the next time the apply actor starts.
                with contextlib.suppress(OSError):
                    self._filesystem.unlink(str(left / TABLES_NAME))
                shutil.rmtree(left, ignore_errors=True)

    def wake_at(self) -> float:
        return self._remove_at
