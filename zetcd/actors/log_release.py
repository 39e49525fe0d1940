"""Decides which log segments the wal actor can delete.

    ===================  =====================================================  =============================
    source               allows deleting entries that are                       reported through
    ===================  =====================================================  =============================
    the log itself       covered by a durable checkpoint mark                   the newest mark
    the snapshot actor   not needed for a replay from any retained checkpoint   `CheckpointsKept`
    the raft actor       not needed by a member that is receiving a snapshot    `LogRelease`
    ``zetcd backup``     already archived                                       a file next to the log
    ===================  =====================================================  =============================

Nothing is deleted until the log, the snapshot actor and the raft actor have all reported what they need. The raft
actor's request is ignored if it alone would retain more than ``[snapshot] log-held-bytes-max``. This prevents a stuck
peer from filling this member's disk. In the same way, ``[backup] held-bytes-max`` limits the data retained solely for
an archive. If the archiver's progress file does not exist, there is no archive.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.config import BackupConfig, Config, SnapshotConfig
from zetcd.core.archive.hold import HOLD_NAME, Hold
from zetcd.messages.state import ArchiveProgress
from zetcd.runtime.files.archive_hold import read_hold, waited_seconds
from zetcd.runtime.files.log_storage import LogStorage


class ReleaseOptions(NamedTuple):
    """Log retention limits."""

    #: The number of entries to keep before the oldest retained checkpoint, so that followers that are slightly behind
    #: can catch up.
    catchup_entries: int = 0
    #: The maximum number of log bytes to retain solely for a member that is receiving a snapshot.
    held_bytes_max: int = SnapshotConfig().log_held_bytes_max
    #: The maximum number of log bytes to retain solely for archiving.
    unarchived_bytes_max: int = BackupConfig().held_bytes_max
    #: The path of the archiver's progress file, or an empty string to ignore archives.
    archive_path: str = ""

    @staticmethod
    def of(config: Config) -> ReleaseOptions:
        """Build the options from the configuration."""
        return ReleaseOptions(
            config.snapshot_catchup_entries,
            config.snapshot.log_held_bytes_max,
            config.backup.held_bytes_max,
        )

    def with_archive_path(self, wal_dir: str) -> ReleaseOptions:
        """Return a copy of the options whose archive path points to the archiver's progress file in ``wal_dir``."""
        return self._replace(archive_path=f"{wal_dir}/{HOLD_NAME}")


#: The default log retention options.
DEFAULT_RELEASE: Final = ReleaseOptions()


class LogReleaser:
    """Releases the log segments that nobody needs, one at a time."""

    def __init__(self, storage: LogStorage, options: ReleaseOptions) -> None:
        """Nothing is deleted until the other actors have reported which entries they need."""
        self._storage = storage
        self._options = options
        #: Log entries after this index are needed for a restart.
        self.kept_index: Index = 0
        #: `zetcd.actors.log_replacement` deletes the entries up to this index, so they are not retained for catch-up.
        self._replaced: Index = 0
        self._raft_index: Index = 0
        #: The archiver's last reported progress, or None if there is no archive.
        self._hold: Hold | None = None
        #: The index of an entry that has not been archived yet, used to measure how far the archive is lagging.
        self._awaited: Index = 0
        #: The time at which the entry at `_awaited` was first found to be missing from the archive.
        self._awaited_since = 0.0
        #: How long an entry has been waiting to be archived, or None if there is no archive.
        self.archive_lag: float | None = None
        #: Whether there may be more segments to delete.
        self.is_due = False

    def raft_started(self) -> None:
        """Reset the release index that the raft actor reported before it restarted."""
        self._raft_index = 0

    def set_kept_index(self, index: Index) -> None:
        """Record that a restart requires the log entries after ``index``, as reported by the snapshot actor."""
        self.kept_index = index
        self.is_due = True

    def set_raft_index(self, index: Index) -> None:
        """Record that no member needs the log entries at or below ``index``, as reported by the raft actor."""
        self._raft_index = index
        self.is_due = True

    def set_replaced_index(self, index: Index) -> None:
        """Stop retaining the entries up to ``index`` for follower catch-up."""
        self._replaced = index
        self.is_due = True

    def has_archived(self, index: Index) -> bool:
        """Return True if all entries up to ``index`` have been archived, or if there is no archive."""
        return self._hold is None or self._hold.archived >= index

    def archive_progress(self) -> ArchiveProgress | None:
        """Return the archive's progress, or None if there is no archive."""
        if self._hold is None or self.archive_lag is None:
            return None
        return ArchiveProgress(self._hold.archived, self.archive_lag)

    def poll_archive(self, now: float) -> None:
        """Poll the archiver's progress file, since the archiver does not send messages to this actor."""
        if not self._options.archive_path:
            return
        hold = read_hold(self._options.archive_path)
        self.is_due = self.is_due or hold != self._hold
        self._hold = hold
        if hold is None:
            self.archive_lag = None
            return
        last = self._storage.last_index
        if hold.archived >= self._awaited:
            self._awaited = last
            self._awaited_since = now
            if self.archive_lag is None:
                directory = Path(self._options.archive_path).parent
                self._awaited_since -= waited_seconds(directory, hold.archived, time.time())
        self.archive_lag = 0.0 if hold.archived >= last else now - self._awaited_since

    @property
    def index(self) -> Index:
        """The index up to which log entries can currently be deleted."""
        storage = self._storage
        covered = min(storage.snapshot.index, self.kept_index)
        index = max(covered - self._options.catchup_entries, min(covered, self._replaced))
        index = self._cap_index(index, self._raft_index, self._options.held_bytes_max)
        if self._hold is None:
            return index
        released = max(self._hold.released, min(self._hold.archived, self._replaced))
        return self._cap_index(index, released, self._options.unarchived_bytes_max)

    def _cap_index(self, index: Index, held_from: Index, bytes_max: int) -> Index:
        """Cap ``index`` at ``held_from``, unless doing so would retain more than ``bytes_max`` extra bytes."""
        if self._storage.bytes_between(held_from, index) > bytes_max:
            return index
        return min(index, held_from)

    def step(self) -> bool:
        """Delete one segment if possible, and return whether a segment was deleted."""
        self.is_due = self._storage.release(self.index, segments_max=1) > 0
        return self.is_due
