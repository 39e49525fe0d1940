"""The options with which a log is opened, and their defaults."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.runtime.files.birth import file_fingerprint
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.synced_end import SyncedEnd

#: The segment size, which is the same as etcd's. It is large enough that new segments are rarely needed, and small
#: enough to preallocate.
SEGMENT_BYTES: Final = 64 * 1024 * 1024
#: The number of bytes of recent entries that recovery passes to the raft actor.
TAIL_BYTES: Final = 4 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The storage options for a log."""

    cluster_id: int
    member_id: NodeID
    segment_bytes: int = SEGMENT_BYTES
    tail_bytes: int = TAIL_BYTES
    #: Whether to skip all syncs. This is fast, but a machine crash may lose or damage the log.
    unsafe_no_fsync: bool = False
    #: The number of bytes to zero in advance when writing small batches, or 0 to disable this.
    zeroed_bytes: int = 0
    #: Each segment is closed early by a random number of bytes, up to this limit. Starting a new segment takes extra
    #: syncs, so commits would be delayed if all members switched segments at the same entry.
    stagger_bytes: int = 0
    #: A function that returns 64 random bits for use as a segment salt or a new log id.
    salt: Callable[[], int] = lambda: secrets.randbits(64)
    #: A function that returns a number distinguishing the locked directory from any copy of it. Members set this to
    #: enable data loss detection (see `SyncedEnd` and `LogStorage.check_files`). Offline tools pass None to accept the
    #: log as is.
    directory_id: Callable[[], int] | None = None
    #: Like `directory_id`, but computes the number in the same way as version 0.4.0.
    legacy_id: Callable[[], int | None] = lambda: None
    #: Whether to accept a log that has a gap, provided that the end of the log is intact. The caller must then check
    #: `LogStorage.recovered`.
    skips_damage: bool = False

    def identified_by(self, lock: Path) -> LogOptions:
        """Return options that distinguish the log's directory from its copies by its ``lock`` file."""
        return replace(
            self,
            directory_id=lambda: file_fingerprint(lock),
            legacy_id=lambda: lock.stat().st_ctime_ns,
        )

    def synced_end(self, filesystem: FileSystem, directory: str) -> SyncedEnd | None:
        """Return the record of how far the log was synced, or None if the log is accepted as is."""
        if self.directory_id is None:
            return None
        return SyncedEnd(filesystem, directory, self.directory_id(), self.legacy_id())
