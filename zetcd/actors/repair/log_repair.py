"""The part of the wal actor that removes damaged segments from the log while the log is in use.

1. The log switches to a new segment, initialized with the term, vote and log id held in memory.
2. The snapshot actor creates and verifies a checkpoint that covers the old segments, and a checkpoint mark is written
   to the log.
3. The old segments are deleted.

The member keeps serving and voting during the repair, because no data has been lost: the applied entries are in the
store, and the raft actor still has the uncommitted ones. If the member crashes, `zetcd.runtime.files.log_recovery`
detects the same damage again.
"""

from __future__ import annotations

from typing import Final

from zetcd.actors.log_release import LogReleaser
from zetcd.actors.parts import Part, handlers, on, on_timed
from zetcd.common.scalars import Index, NodeID
from zetcd.core.repair.policy import PERSISTENT_ERROR_SECONDS
from zetcd.core.wal.segment import parse_segment_name
from zetcd.errors import WalCorruption
from zetcd.messages.damage import CheckpointVerified, DamageFound, LogDamage
from zetcd.messages.storage import LogRead, LogReadResp
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.files.log_storage import LogStorage

#: How long a repair waits for the archive to catch up. A timeout is required because an archive that needs the damaged
#: entries can never catch up.
_ARCHIVE_SECONDS: Final = 60.0


class LogRepair:
    """Tracks damage to an open log, along with the reads that are blocked by the damage."""

    def __init__(self, storage: LogStorage, releaser: LogReleaser, now: float) -> None:
        self._storage = storage
        self._releaser = releaser
        self.damage: LogDamage | None = None
        #: The sequence number of the newest damaged segment.
        self._segment = -1
        #: The time at which the damage was first detected.
        self._detected_at = now
        #: The lowest checkpoint index that allows the repair to proceed, or 0 if no checkpoint is needed.
        self.needed_index: Index = 0
        #: The index of the checkpoint most recently verified by the snapshot actor.
        self._verified_index: Index = 0
        #: Maps each peer to its failed log read and the time of the first failure. Key 0 stands for the apply actor.
        self._failed: dict[NodeID, tuple[LogRead, float]] = {}
        #: The index of the last unreadable entry that a peer is waiting for.
        self._awaited_index: Index = 0
        #: If a peer needs entries below this index, the raft actor must send it a snapshot instead.
        self.readable_index: Index = 0
        #: Whether the apply actor needs entries that cannot be read. If so, the wal actor must restart and recover the
        #: log.
        self.has_lost_entries = False
        if reason := storage.recovered.damage:
            self._record_damage(
                storage.recovered.damaged_segment, str(storage.read_error or reason), now
            )

    def as_part(self) -> Part:
        return Part(
            handlers(
                on_timed(DamageFound, self._on_damage), on(CheckpointVerified, self._on_verified)
            )
        )

    def _on_damage(self, damage: DamageFound, now: float) -> None:
        # A repair may have deleted the segment while the scrubber was reading it.
        if damage.file in dict(self._storage.segment_ends()):
            self._record_damage(parse_segment_name(damage.file) or 0, damage.reason, now)

    def _on_verified(self, verified: CheckpointVerified) -> None:
        if self.needed_index:
            self._verified_index = verified.snapshot.index

    def _record_damage(self, segment: int, reason: str, now: float) -> None:
        """Record that a segment is damaged."""
        if self.damage is None:
            self.damage = LogDamage(reason)
            self._detected_at = now
        self._segment = max(self._segment, segment)

    def read(self, read: LogRead, bytes_max: int, now: float) -> LogReadResp | None:
        """Serve a log read for the raft actor. If the read fails, add it to `waiting_reads` and return None."""
        _, since = self._failed.pop(read.target, (read, now))
        storage = self._storage
        try:
            return LogReadResp(read.target, read.low, storage.read(read.low, read.high, bytes_max))
        except WalCorruption as error:
            reason = error.detail
        except ReadFailed as error:
            reason = str(error) if now >= since + PERSISTENT_ERROR_SECONDS else ""
        if reason:
            self._record_damage(storage.last_read_segment, reason, now)
            if not read.target:
                self.has_lost_entries = True
            elif read.low <= storage.snapshot.index:
                self.readable_index = storage.snapshot.index + 1
                return LogReadResp(read.target, read.low, ())
            else:
                self._awaited_index = read.high - 1
        self._failed[read.target] = (read, since)
        return None

    def waiting_reads(self) -> list[LogRead]:
        """Return the reads that should be retried."""
        return [read for read, _ in self._failed.values()]

    def step(self, now: float) -> bool:
        """Check the files, run the next repair step, and return whether any segments were deleted.

        This method must only be called between write batches.
        """
        storage = self._storage
        if (lost := storage.check_files()) is not None:
            self._record_damage(lost.number, f"segment {lost.name} was deleted or truncated", now)
        sealed = None if self.damage is None else storage.seal(self._segment)
        if sealed is None:
            return False
        marked = storage.snapshot.index
        # If a peer is waiting for unreadable entries, request a checkpoint for that peer first. The last entries in the
        # sealed segments might not be committed until the peer has caught up.
        self.needed_index = self._awaited_index if self._awaited_index > marked else max(1, sealed)
        if min(marked, self._verified_index) < max(1, sealed):
            return False
        if not self._releaser.has_archived(sealed) and now < self._detected_at + _ARCHIVE_SECONDS:
            return False
        storage.drop_through(self._segment)
        self.damage = None
        self.needed_index = 0
        self._verified_index = 0
        return True
