"""Schedules and writes base backups, and records which encryption keys the archive segments require.

A base backup is a copy of one of the member's checkpoints, so no secret key is required to create it. Base backups are
written in these cases:

* Restoring from the previous base backup would take too long. The member's latest checkpoint is used.
* A scheduled backup is due, a segment has been lost, or a restore would require a retired key. A new checkpoint is
  requested from the member (`BaseSchedule.requested_index`).

All of a cluster's archivers reach these conclusions together. Each therefore waits for a random time, lists the base
backups, and skips its upload if a finished one serves the same reason. There is no lock, so uploads can still overlap.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Final

import structlog

from zetcd.backup.member_state import MemberObservation
from zetcd.backup.repository import StoredArchive
from zetcd.common.keys.encryption import CLEAR, key_name, key_of
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import Contents, contiguous_from, is_broken
from zetcd.core.archive.manifests import KeyPeriod, KeySet, Manifest, needed_keys, next_keys
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.schedule import (
    URGENT_SPREAD_SECONDS,
    SinceBase,
    is_base_due,
    spread_seconds,
)
from zetcd.core.checkpoint.checkpoint_format import PARTIAL_SUFFIX, CheckpointName
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.checkpoints import CheckpointFiles

#: The delay between base backups triggered by the same key change. It doubles each time, because members may use
#: different keys for days.
_KEY_PAUSE_SECONDS_MIN: Final = 5.0
_KEY_PAUSE_SECONDS_MAX: Final = 6 * 3600.0
#: A failure is reported if a running member does not start the requested checkpoint within this time.
_CHECKPOINT_SECONDS_MAX: Final = 60.0
NO_CHECKPOINT: Final = (
    "the member has not started a checkpoint: make sure that it has free disk space"
)
#: The delay before retrying a failed upload. It is long because each attempt uploads the whole store.
_PAUSE_SECONDS: Final = 60.0
_BASES: Final = "base/"
_PERIODS: Final = "keys/"


class BaseUpload:
    """Uploads one checkpoint at a time. Failures are logged and do not interrupt log archiving.

    The upload runs in a separate thread so that it does not delay the archiving of new changes.
    """

    def __init__(self, archive: StoredArchive, checkpoints: CheckpointFiles) -> None:
        self._archive = archive
        self._checkpoints = checkpoints
        self._thread = ThreadPoolExecutor(1)
        self._stop = Event()
        self._running: tuple[CheckpointName, Future[int]] | None = None
        self._damaged: CheckpointName | None = None
        self._not_before = 0.0
        #: The error from the last upload, or an empty string if it succeeded.
        self.failure = ""
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def is_running(self) -> bool:
        """Whether an upload has started and `finished` has not yet returned its result."""
        return self._running is not None

    def accepts(self, name: CheckpointName, now: float) -> bool:
        """Return whether `offer` would start an upload."""
        return self._running is None and name != self._damaged and now >= self._not_before

    def offer(self, name: CheckpointName, now: float) -> None:
        """Start uploading a checkpoint, unless an upload is in progress or recently failed."""
        if self.accepts(name, now):
            put = self._archive.put_base
            self._running = name, self._thread.submit(put, self._checkpoints, name, self._stop)

    def finished(self, now: float, *, waits: bool) -> tuple[CheckpointName, int] | None:
        """Return a newly uploaded checkpoint and its size, or None if there is none."""
        if self._running is None or not (waits or self._running[1].done()):
            return None
        (name, outcome), self._running = self._running, None
        try:
            size = outcome.result()
            self.failure = ""
            return name, size
        except CorruptCheckpoint as error:
            self._damaged = name
            self.failure = str(error)
            self._log.error("a damaged checkpoint was not archived", error=str(error))
        except OSError as error:
            self._not_before = now + _PAUSE_SECONDS
            self.failure = str(error)
            self._log.warning("cannot write a base backup; will try again", error=str(error))
        return None

    def close(self) -> None:
        """Cancel any upload in progress."""
        self._stop.set()
        self._thread.shutdown()


def is_checkpointing(files: CheckpointFiles) -> bool:
    """Return whether the member is currently writing a checkpoint."""
    return any(Path(files.directory).glob(f"own*{PARTIAL_SUFFIX}"))


def with_jitter(seconds: float) -> float:
    """Randomly shorten an interval by up to 5%.

    If there are several archivers, the jitter lets one of them run first, and the others then find the work already
    done.
    """
    return seconds * random.uniform(0.95, 1.0)  # noqa: S311 - protects no secret


class _RandomWait:
    """Delays an action for a random time from the moment at which it becomes due."""

    def __init__(self) -> None:
        self._due_at: float | None = None
        self._share = 0.0

    def is_over(self, now: float, seconds_max: float, *, is_due: bool) -> bool:
        """Return whether to act now. Lowering ``seconds_max`` also shortens a wait that has already begun."""
        if not is_due:
            self._due_at = None
            return False
        if self._due_at is None:
            self._due_at, self._share = now, random.random()  # noqa: S311 - protects no secret
        return now >= self._due_at + self._share * seconds_max


class BaseSchedule:
    """Schedules and uploads the base backups for one archive."""

    def __init__(
        self, archive: StoredArchive, checkpoints: CheckpointFiles, seconds: float
    ) -> None:
        """Schedule a base backup every ``seconds``, or only as needed if ``seconds`` is 0.

        Call `refresh` before use.
        """
        self._archive = archive
        self._checkpoints = checkpoints
        self._seconds = with_jitter(seconds)
        self._upload = BaseUpload(archive, checkpoints)
        self._since = SinceBase(0, 0, 0, 0, 0)
        #: The sizes of the segments that end after the newest base backup.
        self._segments: dict[SegmentName, int] = {}
        self._request_wait = _RandomWait()
        self._upload_wait = _RandomWait()
        #: The member's disk key as last observed; see `MemberObservation.disk_key`.
        self._disk_key: str | None = None
        #: The encryption keys used by the newest base backup, or None if unknown. The set is empty if there is no base
        #: backup.
        self._base_keys: KeySet | None = KeySet()
        self._base_ms = 0
        self._periods: list[KeyPeriod] = []
        self._may_shrink = False
        #: The disk key and log index at the time of the last base backup request, and the earliest time to repeat the
        #: request.
        self._requested: tuple[str | None, Index] = (None, -1)
        self._key_pause = self._keys_not_before = 0.0
        #: The minimum index of the next checkpoint to upload, or 0 if none has been requested.
        self.requested_index: Index = 0
        #: The minimum index of a base backup that serves the reason for the request.
        self._serving_index: Index = 0
        self._requested_at = 0.0
        self._is_overdue = False
        #: The log index of the newest base backup, or 0 if there is none.
        self.newest_index: Index = 0
        #: The number of base backups written by this process.
        self.written_count = 0
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def is_broken(self) -> bool:
        """Whether restoring the newest entries requires a new base backup."""
        return self._since.is_broken

    @property
    def failure(self) -> str:
        """The reason a pending base backup has not been written, or an empty string if there is no problem."""
        overdue = NO_CHECKPOINT
        return self._upload.failure or (overdue if self._is_overdue else "")

    def refresh(self, sizes: Mapping[str, int]) -> None:
        """Update the schedule from the archive's current contents, which other members may have changed."""
        contents = Contents.of(sizes)
        index = contents.bases[-1].index if contents.bases else 0
        self._segments = {each: sizes[str(each)] for each in contents.segments if each.last > index}
        self._since = SinceBase(0, 0, max((each.last for each in self._segments), default=0), 0, 0)
        if is_broken(contents):
            # The newest entries can only be restored from a base backup taken after the last gap.
            self._since = self._since._replace(
                base_index=contiguous_from(contents) - 1, is_broken=True
            )
        self._periods = self._archive.records.periods(sizes)
        self._count_from(contents.bases, sizes)

    def _count_from(self, bases: Sequence[BaseName], sizes: Mapping[str, int]) -> None:
        """Restart the schedule at the newest of the sorted ``bases``, and withdraw a request that it serves."""
        since = self._since
        index = self.newest_index = bases[-1].index if bases else 0
        newest = [each for each in bases if each.index == index]
        self._segments = {each: size for each, size in self._segments.items() if each.last > index}
        has_gap = since.is_broken and index <= max(since.base_index, 0)
        self._since = SinceBase(
            base_index=since.base_index if has_gap else index,
            base_bytes=sizes[str(newest[-1])] if newest else 0,
            last=max(index, since.last),
            segments=len(self._segments),
            segments_bytes=sum(self._segments.values()),
            is_broken=has_gap,
        )
        manifests = self._archive.records.manifests(newest).values()
        manifest = max(manifests, key=lambda each: each.written_ms, default=None)
        self._base_keys = manifest.keys if manifest else None if newest else KeySet()
        self._base_ms = manifest.written_ms if manifest else 0
        is_served = index >= self._serving_index and not has_gap and self._is_usable(manifest)
        if is_served and not self._upload.is_running:
            self.requested_index = 0
            self._is_overdue = False

    def _is_usable(self, manifest: Manifest | None) -> bool:
        """Return whether a base backup is finished, and can be restored with this member's current keys."""
        if manifest is None:
            return False
        needed = needed_keys(0, manifest.keys, (), 0)
        return not needed.is_outdated(self._archive.keys.recipients, self._disk_key)

    def _adopt_bases(self) -> None:
        """Take account of usable base backups that other archivers have written, without listing the segments."""
        sizes = self._archive.sizes(_BASES)
        for base in reversed(Contents.of(sizes).bases):
            if base.index < self.newest_index:
                return
            if self._is_usable(self._archive.records.manifest(base)):
                # Whoever writes a base backup may also begin a period without the retired keys.
                self._periods = self._archive.records.periods(self._archive.sizes(_PERIODS))
                self._count_from([base], sizes)
                return

    def record_keys(self, entries: Sequence[LogEntry], revision: Revision) -> None:
        """Record a new `KeyPeriod` if the next segment requires different encryption keys."""
        ids = {key_of(each.data) for each in entries} - {CLEAR}
        used = KeySet(tuple(sorted(map(key_name, ids))), self._archive.keys.recipients)
        current = self._periods[-1].keys if self._periods else None
        keys = next_keys(current, used, may_shrink=self._may_shrink)
        if keys is not None:
            period = KeyPeriod(entries[0].index, revision, keys)
            self._archive.records.put_period(period)
            self._periods.append(period)
        self._may_shrink = False

    def record_segment(self, segment: SegmentName, size: int) -> None:
        """Record that a segment was added to the archive."""
        self._segments[segment] = size
        since = self._since
        self._since = since._replace(
            last=segment.last,
            segments=since.segments + 1,
            segments_bytes=since.segments_bytes + size,
        )

    def _reason(self, now: float, wall_ms: int, seen: MemberObservation) -> str:
        """Return the most urgent reason to request a checkpoint, or an empty string if there is none."""
        since = self._since
        if self.requested_index or not since.last:
            return ""
        if since.is_broken:
            return "missing segment"
        needed = needed_keys(since.base_index, self._base_keys, self._periods, since.last)
        if needed.is_outdated(self._archive.keys.recipients, seen.disk_key):
            may_repeat = since.last > self._requested[1] and now >= self._keys_not_before
            if may_repeat or self._requested[0] != seen.disk_key:
                return "keys"
        is_old = wall_ms - self._base_ms >= self._seconds * 1000
        return "schedule" if self._seconds and is_old and since.last > since.base_index else ""

    def due(self, now: float, wall_ms: int, seen: MemberObservation, *, waits: bool = True) -> str:
        """Return the reason to request a checkpoint from the member now, or an empty string if there is none.

        If ``waits`` is True, the caller is waiting for the base backup, so it is not delayed.
        """
        self._disk_key = seen.disk_key
        reason = self._reason(now, wall_ms, seen)
        spread = self._spread_seconds() if reason == "schedule" and not waits else 0.0
        if not self._request_wait.is_over(now, spread, is_due=bool(reason)):
            return ""
        self._adopt_bases()
        return self._reason(now, wall_ms, seen)

    def _spread_seconds(self) -> float:
        seconds = spread_seconds(self._since.base_bytes, self._seconds)
        is_urgent = self.requested_index or self.is_broken
        return min(seconds, URGENT_SPREAD_SECONDS) if is_urgent else seconds

    def request_checkpoint(
        self, reason: str, index: Index, now: float, seen: MemberObservation
    ) -> None:
        """Request a checkpoint at or after ``index``, the last archived entry."""
        self.requested_index = index
        self._requested_at = now
        self._may_shrink = True
        self._serving_index = self._since.base_index + 1
        if reason == "keys":
            # Any of the entries archived so far may require the retired key.
            self._serving_index = index
            pause = 2 * self._key_pause if self._requested[0] == seen.disk_key else 0.0
            self._key_pause = min(max(pause, _KEY_PAUSE_SECONDS_MIN), _KEY_PAUSE_SECONDS_MAX)
            self._requested = (seen.disk_key, index)
            self._keys_not_before = now + self._key_pause
        self._log.info("a base backup is due", reason=reason)

    def step(self, now: float, index: Index, seen: MemberObservation, *, waits: bool) -> None:
        """If a base backup is due, upload a suitable checkpoint taken at or before ``index``.

        If ``waits`` is True, begin at once and block until the upload finishes.
        """
        name = self._checkpoint_to_upload(index)
        is_ready = name is not None and self._upload.accepts(name, now)
        spread = 0.0 if waits else self._spread_seconds()
        if self._upload_wait.is_over(now, spread, is_due=is_ready):
            self._adopt_bases()
            if (name := self._checkpoint_to_upload(index)) is not None:
                self._upload.offer(name, now)
        if name is None and self.requested_index:
            self._watch_request(now, seen)
        elif name is None and not is_base_due(self._since):
            # If an upload failed, another archiver has since made up for it, so there will be no retry.
            self._upload.failure = ""
        if written := self._upload.finished(now, waits=waits):
            self.record_written(*written)

    def _checkpoint_to_upload(self, index: Index) -> CheckpointName | None:
        """Return the newest checkpoint at or before ``index``, if it was requested or is worth a base backup."""
        if not (self.requested_index or is_base_due(self._since)):
            return None
        name = max(
            (each for each in self._checkpoints.names() if each.index <= index), default=None
        )
        if name is None or 0 < self.requested_index <= name.index:
            return name
        # Count only the segments that the checkpoint would save a restore from replaying. Members take their
        # checkpoints a few entries apart, so this one may be barely newer than another member's base backup.
        sizes = [size for each, size in self._segments.items() if each.last <= name.index]
        saved = self._since._replace(
            last=name.index, segments=len(sizes), segments_bytes=sum(sizes)
        )
        return name if name.index > saved.base_index and is_base_due(saved) else None

    def _watch_request(self, now: float, seen: MemberObservation) -> None:
        """Report a running member that does not start the requested checkpoint."""
        if not seen.is_running or is_checkpointing(self._checkpoints):
            self._requested_at = now
        elif not self._is_overdue and now - self._requested_at > _CHECKPOINT_SECONDS_MAX:
            self._is_overdue = True
            self._log.warning("cannot write a base backup", error=self.failure)

    def record_written(self, name: CheckpointName, size: int) -> None:
        """Record that a base backup was written to the archive."""
        self._log.info("base backup written", entry=name.index, bytes=size)
        self.written_count += 1
        if name.index >= self.requested_index:
            self.requested_index = 0
            self._is_overdue = False
        self.refresh(self._archive.recent_sizes())

    def close(self) -> None:
        """Cancel any upload in progress."""
        self._upload.close()
