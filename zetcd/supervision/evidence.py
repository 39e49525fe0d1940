"""Monitors the gateways, the archiver and the replicator for the health verdict."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from zetcd.common.scalars import Index
from zetcd.core.archive.object_names import exact_name_of
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.core.repair.policy import Suspicion
from zetcd.health.verdict.evidence import Cause
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.health import ArchiveCondition, ReplicatorReport, StandbyCondition, WriteFailure
from zetcd.messages.standby import Counterpart
from zetcd.messages.state import GatewayActorState

#: How long a gateway must be down before it is reported. This is longer than a normal restart.
_DOWN_SECONDS: Final = 5.0
#: How long an archiver can go without polling before it is reported as down. It normally polls every second. The
#: timeout is long enough to allow for a restart.
_SILENT_SECONDS: Final = 20.0
#: How far archiving can fall behind the ``--every`` interval before it is reported as late.
_LATE_SECONDS: Final = 20.0
#: The archiving interval to assume with ``--once``, which might only be run once a day.
_ONCE_SECONDS: Final = 26 * 3600.0
#: The archiving interval to assume if the archiver is running an older version.
_DEFAULT_ARCHIVE_INTERVAL_SECONDS: Final = 300.0
#: How long a replicator can go without reporting before it is considered down. It normally reports twice a second. The
#: timeout is long enough to allow for a restart.
_REPLICATOR_SECONDS: Final = 10.0
#: If two checks are further apart than this, the supervisor itself must have been stalled.
_PAUSE_SECONDS: Final = 5.0


class GatewayFailures:
    """Collects write failures from the gateways, treating a gateway that is down as a failure too."""

    def __init__(self) -> None:
        self._served_at: dict[str, float] = {}

    def collect(
        self, gateways: Mapping[str, GatewayActorState | None], now: float
    ) -> tuple[WriteFailure, ...]:
        """Return the gateways' write failures. Pass None as the state of any gateway that is not ready."""
        found = []
        for name, state in gateways.items():
            if state is not None:
                self._served_at[name] = now
                if state.write_failure is not None:
                    found.append(state.write_failure)
            elif now - self._served_at.get(name, now) >= _DOWN_SECONDS:
                found.append(WriteFailure(name, Cause.LISTENER.value, "its process is not ready"))
        return tuple(found)


class ArchiverMonitor:
    """Tracks whether the member's archiver is running and keeping up."""

    def __init__(self, summary: Callable[[], ArchiveSummary | None]) -> None:
        """``summary`` is a function that reads the archiver's summary file from the WAL directory."""
        self._summary = summary
        #: The archiver's ``--every`` interval, or None if the archiver has not polled this supervisor yet.
        self._every: float | None = None
        self._last_contact_at = self._checked_at = float("-inf")
        self._suspicions: list[Suspicion] = []

    def record_suspicions(self, suspicions: Iterable[Suspicion], archived: Index) -> None:
        """Record when the log was suspect. Entries after ``archived``, the archiver's position, did no harm."""
        self._suspicions = [each for each in suspicions if each.first <= archived]

    def record_poll(self, every_seconds: float, now: float) -> None:
        """Record a status request from the archiver, which shows that it is running."""
        self._every = every_seconds
        self._last_contact_at = now

    def condition(self, lag_seconds: float | None, now: float) -> ArchiveCondition | None:
        """Return the current health of the archive.

        ``lag_seconds`` is how far the archive lags behind the log, or None if there is no archive.
        """
        if lag_seconds is None:
            return None
        if now - self._checked_at > _PAUSE_SECONDS:
            self._last_contact_at = now
        self._checked_at = now
        silent = now - self._last_contact_at
        every = self._every
        summary = self._summary() or ArchiveSummary()
        if (every is None or silent >= _SILENT_SECONDS) and summary.every_seconds is not None:
            every = summary.every_seconds
        allowed = _DEFAULT_ARCHIVE_INTERVAL_SECONDS if every is None else every or _ONCE_SECONDS
        is_behind = lag_seconds >= allowed + _LATE_SECONDS
        # The evidence expires here, because the archiver that found it may have stopped.
        rivalry = summary.rivalry
        if rivalry and not rivalry.is_recent(time.time()):
            rivalry = None
        # A restore window that begins after the repair, in a new archive or after pruning, is free of the entry.
        is_suspect = any(
            e.ended is None or summary.window_start < e.ended for e in self._suspicions
        )
        return ArchiveCondition(
            int(lag_seconds) if is_behind else 0,
            int(silent) if every and silent >= _SILENT_SECONDS else 0,
            has_failed_proof=bool(summary.proof_time) and not summary.proved_revision,
            error=summary.error if is_behind or summary.has_exited else "",
            disputed_folder=exact_name_of(summary.folder) if summary.is_disputed else "",
            unrestorable=summary.unrestorable,
            replaced_folder=rivalry.earlier if rivalry else "",
            latest_folder=rivalry.latest if rivalry else "",
            own_folder=exact_name_of(summary.folder) if summary.folder else "",
            is_suspect=is_suspect and bool(summary.folder),
            needs_choice=summary.needs_choice,
        )


class ReplicatorMonitor:
    """Tracks whether the member's replicator is running and stores its latest report."""

    def __init__(self) -> None:
        self._report = ReplicatorReport(obstacle=ReplicationObstacle.ABSENT.value)
        self._last_contact_at: float | None = None
        self._reported_at = float("-inf")

    def record_report(self, report: ReplicatorReport, now: float) -> None:
        self._report = report
        self._last_contact_at = now
        self._reported_at = now

    def counterpart(self, told: Iterable[Counterpart | None], now: float) -> Counterpart | None:
        """Return the known state of the other cluster in a standby pair.

        ``told`` lists the conflicts that the other cluster has reported to the gateways.
        """
        own = self._report.counterpart if now - self._reported_at < _REPLICATOR_SECONDS else None
        return next((each for each in (own, *told) if each and each.conflict), own)

    def condition(self, phase: str, now: float) -> StandbyCondition | None:
        """Return the current health of the standby.

        ``phase`` comes from the store, and is empty if this cluster is not a standby.
        """
        if not phase:
            self._last_contact_at = now
            return None
        if self._last_contact_at is None:
            self._last_contact_at = now
        silent = now - self._last_contact_at
        if silent < _REPLICATOR_SECONDS and self._report.obstacle != ReplicationObstacle.ABSENT:
            return StandbyCondition(phase, self._report)
        lag_ms = self._report.lag_ms + 1000 * int(silent)
        return StandbyCondition(phase, ReplicatorReport(lag_ms, ReplicationObstacle.ABSENT.value))
