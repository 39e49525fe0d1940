"""``zetcd backup run``: polls the log once a second and retries on failure, until it is stopped."""

from __future__ import annotations

import os
import select
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import structlog

from zetcd.backup.archiver import Archiver, LogReplaced
from zetcd.backup.base_schedule import NO_CHECKPOINT, is_checkpointing
from zetcd.backup.continuity import ArchiveAhead, MemberNotReady
from zetcd.backup.failure import report_failure, reporting_exit
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.member_state import observation_of, poll
from zetcd.backup.polls import POLL_SECONDS, Polls
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.common.scalars import Index, Revision
from zetcd.config import Config
from zetcd.core.archive.retention import Retention
from zetcd.errors import DataDirMismatch, NothingToRestore, WalCorruption
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.runtime.files.archive_hold import read_summary
from zetcd.runtime.processes.stop_signals import stop_signals
from zetcd.supervision.identity import log_identity
from zetcd.supervision.status_query import query_status

#: How much of the ``--every`` interval is reserved for detecting and uploading a change.
_RESERVE_SECONDS: Final = 3.0
#: Maximum retry delay. The delay doubles after each failure.
_PAUSE_SECONDS_MAX: Final = 60.0
#: How long the archiver waits at shutdown for recently written entries to be committed.
_LAST_SECONDS: Final = 5.0
_LAST_PAUSE_SECONDS: Final = 0.1
#: How long ``--once`` waits for the member to start a checkpoint.
_CHECKPOINT_SECONDS: Final = 20.0
#: How long to wait before reporting that the member is still catching up, or that entries have not been confirmed as
#: committed.
_REPORT_DELAY_SECONDS: Final = 10.0
#: The archiver's nice value. Archiving a put costs only 1% as much as executing it, so the archiver still makes
#: progress at this lower priority.
_NICE: Final = 5


class NoLogYet(DataDirMismatch):
    """Raised when the member has no log because it has never been started."""


class UnreadableLog(DataDirMismatch):
    """Raised when the log cannot be read because it is owned by another user."""


class RunOptions(NamedTuple):
    """Options for ``zetcd backup run``. Durations are in seconds, and 0 means never."""

    #: The maximum delay before a change is archived.
    every: float = 10.0
    base_every: float = 0.0
    prove_every: float = 0.0
    retention: Retention | None = None
    #: Directory in which a trial restore creates its temporary store, or None to use the system's temporary directory.
    scratch: Path | None = None
    #: The archive's canonical URL, from `opening.destination_of`.
    destination: str = ""
    #: See `ArchiveMaintenance`.
    why_unrestorable: Callable[[int], str] | None = None

    @property
    def base_seconds(self) -> float:
        """The interval between base backups.

        If a retention period is set, the default interval is at most one day, because pruning requires base backups.
        """
        if self.base_every or self.retention is None:
            return self.base_every
        return max(1.0, min(86_400.0, self.retention.seconds))

    def maintenance(self, every_seconds: float | None) -> ArchiveMaintenance:
        """Create an `ArchiveMaintenance` that reports ``every_seconds`` to the member in its `ArchiveSummary`."""
        return ArchiveMaintenance(
            self.prove_every,
            self.retention,
            self.scratch,
            self.destination,
            every_seconds,
            why_unrestorable=self.why_unrestorable,
        )


class ArchivedPosition(NamedTuple):
    """The last log entry and revision that have been archived."""

    entry: Index
    #: The last archived revision, or 0 if unknown.
    revision: Revision


def open_archiver(  # noqa: PLR0913 - as `Archiver`
    config: Config,
    store: ObjectStore,
    seconds_max: float,
    keys: ArchiveKeys | None = None,
    *,
    waits_for_bases: bool = True,
    base_seconds: float = 0.0,
    is_extra: bool = False,
    polls: Polls | None = None,
) -> Archiver:
    """Create an archiver that follows the member's log.

    Raises:
        NoLogYet: the member has no log.
        DataDirMismatch, ArchiveMismatch, NothingToRestore, OSError: see `Archiver`.
    """
    try:
        identity = log_identity(Path(config.wal_dir))
    except PermissionError as error:
        raise UnreadableLog(
            f"cannot read the log ({error}): run this command as the member's user or as root"
        ) from None
    if identity is None:
        raise NoLogYet(
            f"no member log found in {config.wal_dir}; the log is created when the member first starts. If the "
            "member is already running, check --data-dir and --wal-dir"
        )
    return Archiver(
        MemberPaths.of_config(config),
        StoredArchive(store, identity.cluster_id, keys),
        polls or (lambda: poll(config)),
        seconds_max=seconds_max,
        waits_for_bases=waits_for_bases,
        base_seconds=base_seconds,
        is_extra=is_extra,
    )


def archive_once(
    config: Config, store: ObjectStore, keys: ArchiveKeys | None, options: RunOptions
) -> ArchivedPosition:
    """Archive all committed entries, and then run any base backup, trial restore or pruning that is due.

    Raises:
        ZetcdError, OSError: the archiver could not be opened (see `open_archiver`), or one of the tasks failed.
    """
    if other := _other_destination(config, options):
        structlog.get_logger().warning(
            "writing an extra copy; the member still retains its log for another archive",
            archive=other,
            mend="to switch archives permanently, delete the file 'archived' in the WAL directory",
        )
        return _archive_once(
            config,
            store,
            keys,
            options._replace(destination=other, why_unrestorable=None),
            is_extra=True,
        )
    with reporting_exit(Path(config.wal_dir)):
        return _archive_once(config, store, keys, options, is_extra=False)


def _archive_once(
    config: Config,
    store: ObjectStore,
    keys: ArchiveKeys | None,
    options: RunOptions,
    *,
    is_extra: bool,
) -> ArchivedPosition:
    try:
        archiver = _open_for_one_run(config, store, keys, options, is_extra=is_extra)
    except ArchiveAhead as ahead:
        is_all_done = not (options.base_seconds or options.prove_every)
        if not (ahead.agrees and is_all_done) or poll(config).is_running:
            raise
        structlog.get_logger().warning("nothing to archive", reason=str(ahead))
        return ArchivedPosition(ahead.committed, 0)
    # Writing to a secondary archive must not affect the status reported for the member's main archive.
    summary = read_summary(Path(config.wal_dir))
    every = summary.every_seconds if is_extra and summary else 0.0
    with closing(archiver), closing(options.maintenance(every)) as maintenance:
        _finish(archiver)
        while archiver.join():
            pass
        _maintain_once(archiver, maintenance)
        if archiver.bases.requested_index:
            reason = archiver.bases.failure or NO_CHECKPOINT
            if options.base_seconds:
                raise OSError(
                    f"the changes were archived, but the base backup was not written: {reason}"
                )
            structlog.get_logger().warning(
                "a base backup is due but has not been written", error=reason
            )
        maintenance.raise_failure()
        return ArchivedPosition(archiver.index, archiver.revision)


def lacks_leader(config: Config) -> bool:
    """Return whether the member is running, and still reports no leader after the time for an election."""
    until = time.monotonic() + _LAST_SECONDS + 2 * config.election_timeout / 1000
    while (reply := query_status(config)).status is not None or reply.is_silent:
        if observation_of(reply.status).has_leader:
            break
        if time.monotonic() >= until:
            return True
        time.sleep(_LAST_PAUSE_SECONDS)
    return False


def _other_destination(config: Config, options: RunOptions) -> str:
    """Return the URL of the member's main archive if this run writes to a different one, or "" otherwise.

    The main archive is the one for which the member retains its log.
    """
    summary = read_summary(Path(config.wal_dir))
    return summary.destination if summary and summary.destination != options.destination else ""


def _open_for_one_run(
    config: Config,
    store: ObjectStore,
    keys: ArchiveKeys | None,
    options: RunOptions,
    *,
    is_extra: bool,
) -> Archiver:
    """Open an archiver for a single run.

    If the archive is ahead of the member, wait briefly for the member to catch up so that the two can be compared.
    """
    until = time.monotonic() + _LAST_SECONDS
    while True:
        try:
            seconds = options.base_seconds
            return open_archiver(
                config, store, _LAST_SECONDS, keys, base_seconds=seconds, is_extra=is_extra
            )
        except ArchiveAhead:
            if time.monotonic() >= until or not poll(config).is_running:
                raise
        time.sleep(POLL_SECONDS)


def _maintain_once(archiver: Archiver, maintenance: ArchiveMaintenance) -> None:
    """Run the maintenance tasks that are due.

    If a task requires a checkpoint, keep waiting as long as the member is writing one.
    """
    until = 0.0
    while maintenance.step(archiver, time.monotonic(), waits=True):
        # A busy member can miss a poll, so keep waiting if it does not respond, but do not extend the deadline.
        if archiver.observation.is_running and (
            not until or is_checkpointing(archiver.checkpoints)
        ):
            until = time.monotonic() + _CHECKPOINT_SECONDS
        if time.monotonic() > until or archiver.bases.failure:
            return
        time.sleep(2 * _LAST_PAUSE_SECONDS)
        archiver.step(time.monotonic(), is_last=True)


def _finish(archiver: Archiver) -> None:
    """Archive all committed entries, and warn if any other entries are not yet confirmed as committed.

    The status reported by the member may be up to a second old.
    """
    until = time.monotonic() + _LAST_SECONDS
    archiver.step(time.monotonic())
    end = archiver.log_end

    def is_settled() -> bool:
        applied = archiver.observation.applied
        reached = min(archiver.committed, applied.index if applied else 0)
        return not archiver.observation.is_running or reached >= min(end, archiver.log_end)

    while not is_settled() and time.monotonic() < until:
        time.sleep(_LAST_PAUSE_SECONDS)
        archiver.step(time.monotonic())
    archiver.step(time.monotonic(), is_last=True)
    _warn_of_unconfirmed(archiver, min(end, archiver.log_end))
    if archiver.observation.is_running and not archiver.observation.has_leader:
        structlog.get_logger().warning(
            "the member has no leader: the cluster may have later changes than its log"
        )


def _warn_of_unconfirmed(archiver: Archiver, end: Index) -> None:
    if archiver.committed < end:
        structlog.get_logger().warning(
            "the end of the log is not archived, and may hold acknowledged writes: the member has not confirmed that "
            "it is committed. It is archived once the member runs and answers",
            first_entry=archiver.committed + 1,
            last_entry=end,
        )


def waiting_seconds(seconds_max: float) -> float:
    """Return how long the archiver can wait before uploading a change that it has detected.

    Each change must be archived within ``seconds_max`` of being committed.
    """
    return max(POLL_SECONDS, seconds_max - _RESERVE_SECONDS)


def follow(
    config: Config, store: ObjectStore, keys: ArchiveKeys | None, options: RunOptions
) -> None:
    """Archive continuously until SIGTERM or SIGINT, then flush the remaining committed entries and return.

    Raises:
        DataDirMismatch, ArchiveMismatch, WalCorruption: manual intervention is required.
        OSError: the most recent changes could not be archived.
    """
    polls = Polls(lambda: poll(config, options.every))

    def begin() -> Archiver:
        seconds, bases = waiting_seconds(options.every), options.base_seconds
        return open_archiver(
            config, store, seconds, keys, waits_for_bases=False, base_seconds=bases, polls=polls
        )

    if other := _other_destination(config, options):
        structlog.get_logger().warning(
            "the member no longer keeps its log for its former archive, which may get a gap",
            archive=other,
        )
    # Give the member priority when the CPU is busy.
    os.nice(_NICE)
    with (
        reporting_exit(Path(config.wal_dir)),
        stop_signals() as signals,
        polls.every_second(),
        closing(ArchiverLoop(begin, options, Path(config.wal_dir))) as following,
    ):
        with suppress(OSError):
            store.remove_leftovers()
        while not select.select([signals], [], [], following.run_once(is_last=False))[0]:
            pass
        following.run_once(is_last=True)


class ArchiverLoop:
    """Starts an archiver as soon as possible, and recreates it whenever the member's log is replaced."""

    def __init__(
        self,
        begin: Callable[[], Archiver],
        options: RunOptions | None = None,
        wal_dir: Path | None = None,
    ) -> None:
        """Use ``begin`` to create archivers, and report their errors to the member that owns ``wal_dir``."""
        self._wal_dir = wal_dir
        self._begin = begin
        self._options = options or RunOptions()
        self._archiver: Archiver | None = None
        self._has_followed = False
        self._maintenance = self._new_maintenance()
        self._pause = POLL_SECONDS
        self._reported = ""
        #: The most recent time at which either the member responded or its entire log was known to be committed.
        self._confirmed_at = time.monotonic()
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def _new_maintenance(self) -> ArchiveMaintenance:
        return self._options.maintenance(self._options.every)

    def _discard_archiver(self) -> None:
        self.close()
        self._maintenance = self._new_maintenance()

    def run_once(self, *, is_last: bool) -> float:
        """Run one archiving step, and return the delay before the next one."""
        try:
            try:
                self._step(is_last=is_last)
            except LogReplaced as error:
                self._log.warning("following a new log", reason=str(error))
                self._discard_archiver()
                self._step(is_last=is_last)
        except (NoLogYet, NothingToRestore, OSError, UnreadableLog, WalCorruption) as error:
            # After startup, these errors are transient. Either root has just restored the directory and has not changed
            # its owner back yet, or the running member is repairing its log.
            if isinstance(error, UnreadableLog | WalCorruption) and not self._has_followed:
                raise
            if isinstance(error, LogReplaced):
                self._discard_archiver()
            return self._on_failure(error, is_last=is_last)
        if self._reported and self._archiver is not None:
            self._log.info("archiving again", entry=self._archiver.index)
        self._pause = POLL_SECONDS
        self._reported = ""
        return self._pause

    def _step(self, *, is_last: bool) -> None:
        if self._archiver is None:
            self._archiver = self._begin()
            self._has_followed = True
        archiver, now = self._archiver, time.monotonic()
        if is_last:
            _finish(archiver)
            return
        archiver.step(now)
        if archiver.index:
            self._maintenance.step(archiver, now, waits=False)
        if archiver.observation.is_running or archiver.committed >= archiver.log_end:
            self._confirmed_at = now
        elif now - self._confirmed_at > _REPORT_DELAY_SECONDS:
            _warn_of_unconfirmed(archiver, archiver.log_end)
            self._confirmed_at = float("inf")

    def _on_failure(self, error: Exception, *, is_last: bool) -> float:
        """Report a failure unless it was already reported, and return the delay before the next attempt."""
        is_covered = isinstance(error, ArchiveAhead) and error.agrees
        if is_last and not is_covered and not isinstance(error, NoLogYet):
            raise OSError(f"the most recent changes were not archived: {error}") from error
        # Ignore digits when comparing error messages, because numbers such as durations vary between attempts.
        text = "".join(each for each in str(error) if not each.isdigit())
        if text != self._reported:
            report = self._log.info if is_covered else self._log.warning
            report("cannot archive; will try again", error=str(error))
            self._reported = text
            if self._wal_dir is not None:
                report_failure(self._wal_dir, error)
        # Keep the delay short while waiting for the member, so that its first writes are archived promptly.
        is_waiting = isinstance(error, NoLogYet | MemberNotReady | UnreadableLog)
        self._pause = POLL_SECONDS if is_waiting else min(2 * self._pause, _PAUSE_SECONDS_MAX)
        return self._pause

    def close(self) -> None:
        """Abandon any background work and close the archiver."""
        self._maintenance.close()
        if self._archiver is not None:
            self._archiver.close()
            self._archiver = None
