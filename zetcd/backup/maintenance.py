"""Maintenance tasks for ``zetcd backup run``: listings, trial restores, pruning and status reports.

Trial restores and pruning run one at a time in a separate thread, so they do not delay the archiving of new changes. If
trial restores are enabled, nothing is pruned until one has passed. Listings have a thread of their own, but only the
archiving loop acts on their results.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.backup.activity import clusters_of_init, find_rivalry
from zetcd.backup.archiver import Archiver, LogReplaced
from zetcd.backup.base_schedule import with_jitter
from zetcd.backup.choice import folders_beside, needs_choice
from zetcd.backup.prove import prove_with_checkpoint
from zetcd.backup.prune import prune
from zetcd.backup.survey import Survey, survey
from zetcd.common.scalars import Index
from zetcd.core.archive.growth import Rivalry
from zetcd.core.archive.retention import Retention
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.core.archive.times import parse_time
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.errors import CorruptArchive, NothingToRestore
from zetcd.runtime.files.archive_hold import read_summary, write_summary
from zetcd.runtime.processes.process import trim_heap

#: The interval between full archive listings. Large archives are listed less often.
_LISTING_SECONDS: Final = 60.0
_LISTING_SECONDS_PER_SEGMENT: Final = 0.05
#: How long a step waits for a listing, so that the result for a small archive is reported at once.
_LISTING_WAIT_SECONDS: Final = 0.2
#: An archive with up to this many segments is also listed and pruned after each base backup.
_SMALL_SEGMENTS_MAX: Final = 1000
#: The interval between checks for a replaced cluster that still accepts writes.
_RIVALRY_SECONDS: Final = 30.0
#: The maximum clock skew between members before a warning is logged.
_CLOCK_SECONDS_MAX: Final = 60.0
#: The maximum interval between pruning runs. This is also the maximum delay before a failed trial restore is retried.
_REPEAT_SECONDS_MAX: Final = 3600.0
#: How long a proof (a trial restore) waits for the member before failing.
_PROOF_WAIT_SECONDS_MAX: Final = 900.0

_LISTING: Final = "listing"
BASE_TASK: Final = "base backup"
_PROOF: Final = "proof"
_PRUNE: Final = "prune"


class ArchiveMaintenance:
    """Runs the maintenance tasks for an `Archiver`."""

    def __init__(
        self,
        proof_seconds: float,
        retention: Retention | None,
        scratch: Path | None,
        destination: str = "",
        every_seconds: float | None = None,
        *,
        why_unrestorable: Callable[[int], str] | None = None,
    ) -> None:
        """Set up the maintenance schedule.

        A trial restore runs every ``proof_seconds``, or never if the value is 0. Pruning is disabled if ``retention``
        is None. For a cluster made by ``zetcd init``, ``why_unrestorable`` checks the archive of a cluster id.
        """
        self._why_unrestorable = why_unrestorable
        self._proof_seconds = with_jitter(proof_seconds)
        self._retention = retention
        self._scratch = scratch
        self._destination = destination
        self._every_seconds = every_seconds
        self._threads = ThreadPoolExecutor(3)
        self._rivalry_check: Future[Rivalry | None] | None = None
        self._rivalry_at = 0.0
        self._listing: Future[Survey] | None = None
        self._is_small = True
        self._stop = Event()
        self._running: tuple[str, Future[None]] | None = None
        #: The error from each task whose most recent attempt failed.
        self._failures: dict[str, Exception] = {}
        #: The summary from the latest listing, or None if the archive has not been listed yet.
        self._summary: ArchiveSummary | None = None
        self._list_at = self._prove_at = self._prune_at = 0.0
        self._bases_seen = (0, 0)
        #: The last observed offset between the wall clock and the monotonic clock. If it jumps, pruning is paused until
        #: `_paused_until`.
        self._clock_offset = float("inf")
        self._paused_until = 0.0
        #: The minimum checkpoint index for the pending trial restore, or 0 if no trial restore is due.
        self._proof_index: Index = 0
        self._proof_since = 0.0
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def step(self, archiver: Archiver, now: float, *, waits: bool) -> bool:
        """Run any tasks that are due, and return whether any task is waiting for the member.

        If ``waits`` is True, block until they finish.

        Raises:
            LogReplaced, ArchiveMismatch: see `Archiver.step`.
        """
        self._watch_clock(now)
        # Another archiver's base backup counts too, because this one then skips its own.
        bases = archiver.bases.written_count, archiver.bases.newest_index
        if bases != self._bases_seen:
            self._bases_seen = bases
            if self._is_small or not (self._summary and self._summary.window_start):
                self._list_at = self._prune_at = 0.0
        while True:
            self._collect(waits=waits)
            if not self._list_if_due(archiver, now, waits=waits):
                break
            if self._running is not None or not self._begin_task(archiver, now) or not waits:
                break
        self._check_rivalry(archiver, now, waits=waits)
        self._publish(archiver)
        return bool(archiver.bases.requested_index or self._proof_index)

    def raise_failure(self) -> None:
        """Raise an error if any task has failed or a trial restore is still pending."""
        for error in self._failures.values():
            raise error
        if self._proof_index:
            raise OSError(
                "the archive has not been verified by a trial restore: the member must be running and have a leader"
            )

    def _watch_clock(self, now: float) -> None:
        """Pause pruning for one retention period if the clock jumps forward.

        After a forward clock jump, every file would appear to have expired.
        """
        offset = time.time() - now
        jump = offset - self._clock_offset
        self._clock_offset = offset
        if self._retention and jump > max(_CLOCK_SECONDS_MAX, self._retention.seconds / 10):
            self._paused_until = now + self._retention.seconds
            self._log.warning(
                "the clock has jumped ahead; pruning is paused for the --keep period or until a restart",
                seconds=round(jump),
            )

    def _check_rivalry(self, archiver: Archiver, now: float, *, waits: bool) -> None:
        """Look at the other folders of an archive of ``zetcd init``, in a thread, if that is due."""
        if self._why_unrestorable and self._rivalry_check is None and now >= self._rivalry_at:
            self._rivalry_at = now + _RIVALRY_SECONDS
            store = archiver.archive.store
            self._rivalry_check = self._threads.submit(find_rivalry, store, time.time())
            wait([self._rivalry_check], None if waits else 0)

    def _list_if_due(self, archiver: Archiver, now: float, *, waits: bool) -> bool:
        """Start or finish a listing, and return whether none is in progress."""
        # Pruning holds a listing of its own, and would make this one outdated.
        is_pruning = self._running is not None and self._running[0] == _PRUNE
        if self._listing is None and now >= self._list_at and not is_pruning:
            self._list_at = now + _LISTING_SECONDS
            self._listing = self._threads.submit(self._survey, archiver, archiver.index)
        if self._listing and wait([self._listing], None if waits else _LISTING_WAIT_SECONDS).done:
            try:
                self._check_archive(archiver, self._listing)
            finally:
                self._listing = None
            # The C library retains the buffers that uploads and merges have freed, so the process would slowly grow.
            trim_heap()
        return self._listing is None

    def _survey(self, archiver: Archiver, archived: Index) -> Survey:
        """List the archiver's folder, and find out whether a restore would default to it. This runs in a thread."""
        archive = archiver.archive
        archiver.take_over()
        found, folders = survey(archive, archived), folders_beside(archive)
        # Unrelated clusters may share an archive, and their restores name a cluster id anyway.
        related = {each for each in folders if each.cluster_id == archive.cluster_id}
        if self._why_unrestorable:
            with suppress(PermissionError):
                related.update(clusters_of_init(archive.store, folders))
        return found._replace(needs_choice=needs_choice(archive, related))

    def _check_archive(self, archiver: Archiver, listing: Future[Survey]) -> None:
        try:
            found, check = archiver.check_archive(listing.result()), self._why_unrestorable
            unrestorable = check(archiver.archive.cluster_id) if check else ""
        except LogReplaced:
            raise
        except (CorruptArchive, NothingToRestore, OSError) as error:
            self._failures[_LISTING] = error
            self._log.warning("cannot check the archive; will try again", error=str(error))
            return
        self._failures.pop(_LISTING, None)
        self._summary = replace(
            found.summary,
            gaps=found.summary.gaps + archiver.losses,
            unrestorable=unrestorable,
            needs_choice=listing.result().needs_choice,
        )
        self._is_small = found.pieces <= _SMALL_SEGMENTS_MAX
        # A task that ended during the listing has asked for another one.
        if self._list_at:
            self._list_at += found.pieces * _LISTING_SECONDS_PER_SEGMENT
        last = found.restorable[-1].last_time if found.restorable else ""
        if last and parse_time(last, "") / 1000 > time.time() + _CLOCK_SECONDS_MAX:
            self._log.warning("the archive's time is ahead of this clock", archive_time=last)

    def _begin_task(self, archiver: Archiver, now: float) -> bool:
        """Start a trial restore or a pruning run if either is due, and return whether a task was started."""
        summary = self._summary
        if summary is None or self._stop.is_set():
            return False
        is_proved = bool(summary.proved_revision) and _PROOF not in self._failures
        is_old = not is_proved or time.time() - summary.proof_time >= self._proof_seconds
        if self._proof_seconds and is_old and now >= self._prove_at:
            return self._begin_proof(archiver, now)
        self._proof_index = 0
        if self._retention is None or now < max(self._prune_at, self._paused_until):
            return False
        if self._proof_seconds and not is_proved:
            return False
        retention = self._retention
        self._prune_at = now + min(max(retention.seconds / 10, 5.0), _REPEAT_SECONDS_MAX)
        self._submit(_PRUNE, lambda: self._prune(archiver, retention))
        return True

    def _begin_proof(self, archiver: Archiver, now: float) -> bool:
        if not self._proof_index:
            self._proof_index = archiver.committed
            self._proof_since = now
        # After a key change, the secret key (the age identity) may be unable to decrypt anything older than the
        # upcoming base backup.
        awaits_base = archiver.bases.requested_index and not archiver.bases.failure
        names = (
            archiver.checkpoints.names()
            if archiver.observation.has_leader and not awaits_base
            else ()
        )
        fitting = [each for each in names if self._proof_index <= each.index <= archiver.index]
        if not fitting:
            if now - self._proof_since > _PROOF_WAIT_SECONDS_MAX and _PROOF not in self._failures:
                self._fail(
                    _PROOF, OSError("the member has no leader or has not created a checkpoint")
                )
            return False
        self._proof_index = 0
        self._prove_at = now + min(self._proof_seconds, _REPEAT_SECONDS_MAX)
        self._submit(_PROOF, lambda: self._prove(archiver, fitting[-1]))
        return True

    def _submit(self, task: str, work: Callable[[], None]) -> None:
        self._running = task, self._threads.submit(work)

    def _progress(self, _: Index) -> None:
        if self._stop.is_set():
            raise InterruptedError("the archiver is stopping")

    def _prove(self, archiver: Archiver, name: CheckpointName) -> None:
        files = archiver.checkpoints
        proof = prove_with_checkpoint(archiver.archive, files, name, self._scratch, self._progress)
        self._log.info("test restore passed", revision=proof.revision, hash=proof.hash)

    def _prune(self, archiver: Archiver, retention: Retention) -> None:
        done = prune(archiver.archive, retention, time.time(), self._progress, removes=True)
        if done.files:
            self._log.info("pruned", files=done.files, bytes=done.bytes)

    def _collect(self, *, waits: bool) -> None:
        if self._running is None or not (waits or self._running[1].done()):
            return
        (task, outcome), self._running = self._running, None
        self._list_at = 0.0
        try:
            outcome.result()
        except Exception as error:  # noqa: BLE001 - whatever stops a task must not stop the archiving
            self._fail(task, error)
        else:
            self._failures.pop(task, None)

    def _fail(self, task: str, error: Exception) -> None:
        self._failures[task] = error
        self._log.error("a backup task failed; will try again", task=task, error=str(error))

    def _publish(self, archiver: Archiver) -> None:
        """Write the archive summary for the member, including any request for a checkpoint."""
        directory = archiver.paths.wal_dir
        failing = (*self._failures, *([BASE_TASK] if archiver.bases.failure else []))
        before = read_summary(directory) or ArchiveSummary()
        rivalry = before.rivalry
        if self._rivalry_check and self._rivalry_check.done():
            rivalry = self._rivalry_check.result()
            self._rivalry_check = None
        summary = replace(
            self._summary or before,
            rivalry=rivalry,
            folder=before.folder,
            is_disputed=before.is_disputed,
            error="",
            has_exited=False,
            destination=self._destination,
            every_seconds=self._every_seconds,
            needs_recovery_file=bool(self._why_unrestorable and not self._proof_seconds),
            retention=self._retention.flags if self._retention else "",
            failing=tuple(sorted(failing)),
            checkpoint_wanted=max(archiver.bases.requested_index, self._proof_index),
        )
        write_summary(directory, summary)

    def close(self) -> None:
        """Cancel any task in progress."""
        self._stop.set()
        self._threads.shutdown()
