"""Keeps the log format consistent with the cluster's version, and performs downgrades in the wal actor.

The previous release cannot read the log entry that started the downgrade, or any earlier entry. These entries are
removed as follows:

1. The log switches to a new segment that uses the previous release's format.
2. Once the store has been converted (see `zetcd.actors.apply.store_conversion`), the snapshot actor creates a
   checkpoint that covers all earlier segments, and deletes older checkpoints.
3. The earlier segments are released. If there is an archive, their entries must be archived first.
4. The archiver writes a base backup.

The next step is always determined from the files on disk, so a downgrade resumes after a restart.
"""

from __future__ import annotations

from zetcd.actors.log_release import LogReleaser
from zetcd.common.scalars import Index
from zetcd.common.version import LOG_VERSION_CLUSTER
from zetcd.messages.cluster import ClusterVersion
from zetcd.messages.health import DowngradeProgress
from zetcd.runtime.files.log_storage import LogStorage


class LogFormat:
    """Upgrades and downgrades the log's format."""

    def __init__(self, storage: LogStorage, releaser: LogReleaser) -> None:
        """Leave the log unchanged until the raft actor reports the cluster's version."""
        self._storage = storage
        self._releaser = releaser
        self._version = ClusterVersion()
        #: See `LogSize.checkpoint_floor`.
        self.checkpoint_floor: Index = 0

    @property
    def downgrade_index(self) -> Index:
        """The index of the last entry that the previous release cannot read, or 0 if not downgrading."""
        return self._version.index if self._version.is_downgrade else 0

    def set_version(self, version: ClusterVersion) -> None:
        """Record the cluster's version. Call this between batches."""
        if version != self._version:
            self._version = version
            self.checkpoint_floor = 0
            self._releaser.drop(0)
        if version.log_version >= LOG_VERSION_CLUSTER:
            self._storage.upgrade()

    def step(self) -> DowngradeProgress | None:
        """Perform the next step in downgrading the log, and return the progress. Call this between batches."""
        index = self.downgrade_index
        return DowngradeProgress(index, self._advance(index)) if index else None

    def _advance(self, index: Index) -> str:
        storage, releaser = self._storage, self._releaser
        # The apply actor may be ahead of the on-disk log.
        if storage.snapshot.index < index and storage.term_of(index) != self._version.term:
            return "its log to catch up"
        unreadable = storage.downgrade(index)
        self.checkpoint_floor = max(index, unreadable)
        releaser.drop(unreadable)
        if releaser.kept_index < self.checkpoint_floor:
            return "a checkpoint"
        if unreadable and not releaser.has_archived(unreadable):
            return "the archiver (zetcd backup run) to archive the member's log"
        if unreadable:
            return "its old log segments to be deleted"
        return (
            ""
            if releaser.has_base(index)
            else "the archiver (zetcd backup run) to write a base backup"
        )
