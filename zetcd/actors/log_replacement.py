"""Deletes the log up to an entry in the wal actor, as soon as nothing needs it. See `zetcd.actors.apply.old_files`.

The log switches to a new segment, and asks for a checkpoint that covers all earlier ones. These are then no longer
retained for followers that are slightly behind. A replay, a snapshot receiver and the archiver hold them as always.
"""

from __future__ import annotations

from zetcd.actors.log_release import LogReleaser
from zetcd.common.scalars import Index
from zetcd.messages.snapshot import ReplaceFiles
from zetcd.runtime.files.log_storage import LogStorage


class LogReplacement:
    """Serves `ReplaceFiles`. The request is repeated until it is answered, so nothing has to survive a restart."""

    def __init__(self, storage: LogStorage, releaser: LogReleaser) -> None:
        self._storage = storage
        self._releaser = releaser
        self._request: ReplaceFiles | None = None
        #: The number of the last segment to delete.
        self._sealed = 0
        #: See `LogSize.checkpoint_floor`.
        self.checkpoint_floor: Index = 0

    def step(self, request: ReplaceFiles) -> bool:
        """Take the next step between two batches, and return whether the old segments and checkpoints are gone."""
        storage = self._storage
        if request != self._request:
            # The apply actor may be ahead of the log on disk.
            is_written = storage.term_of(request.index) == request.term
            if not is_written and storage.snapshot.index < request.index:
                return False
            active = storage.segment_numbers[-1]
            if storage.seal(active) is None:
                return False
            self._request, self._sealed = request, active
            self.checkpoint_floor = max(request.index + 1, storage.index_to_release(active))
            self._releaser.set_replaced_index(self.checkpoint_floor)
        if self._releaser.kept_index < self.checkpoint_floor:
            return False
        return storage.segment_numbers[0] > self._sealed and not storage.is_deleting
