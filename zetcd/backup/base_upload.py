"""Uploads a base backup in a thread, so that new changes do not wait for it."""

from __future__ import annotations

from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event
from typing import Final

import structlog

from zetcd.backup.repository import StoredArchive
from zetcd.errors import CorruptCheckpoint
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.snapshot.checkpoint_format import CheckpointName

#: Pause after an upload that failed.
_PAUSE_SECONDS: Final = 60.0


class BaseUpload:
    """Uploads one checkpoint at a time. A failure is logged and does not stop the archiving of changes."""

    def __init__(self, archive: StoredArchive, checkpoints: CheckpointFiles) -> None:
        """Start no thread yet."""
        self._archive = archive
        self._checkpoints = checkpoints
        self._thread = ThreadPoolExecutor(1)
        self._stop = Event()
        self._running: tuple[CheckpointName, Future[int]] | None = None
        self._damaged: CheckpointName | None = None
        self._not_before = 0.0
        #: Why the last upload failed; empty = it did not.
        self.failure = ""
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def is_running(self) -> bool:
        """An upload has begun, and `finished` has not returned it yet."""
        return self._running is not None

    def offer(self, name: CheckpointName, now: float) -> None:
        """Begin to upload a checkpoint, unless an upload runs or has just failed."""
        if self._running is None and name != self._damaged and now >= self._not_before:
            put = self._archive.put_base
            self._running = name, self._thread.submit(put, self._checkpoints, name, self._stop)

    def finished(self, now: float, *, waits: bool) -> tuple[CheckpointName, int] | None:
        """Return a checkpoint that has arrived in the archive, and its bytes; None if there is no new one."""
        if self._running is None or not (waits or self._running[1].done()):
            return None
        (name, outcome), self._running = self._running, None
        try:
            size, self.failure = outcome.result(), ""
            return name, size
        except CorruptCheckpoint as error:
            self._damaged, self.failure = name, str(error)
            self._log.error("a damaged checkpoint was not archived", error=str(error))
        except OSError as error:
            self._not_before, self.failure = now + _PAUSE_SECONDS, str(error)
            self._log.warning("cannot write a base backup; will try again", error=str(error))
        return None

    def close(self) -> None:
        """Abandon a running upload."""
        self._stop.set()
        self._thread.shutdown()
