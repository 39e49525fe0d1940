"""Periodically reads the store, the checkpoints and the log to detect damage before the data is needed.

The store, the checkpoints and the log are scrubbed in separate rounds, so that a large log does not hold up the
scrubbing of a small store. In total, scrubbing uses at most 5% of a CPU core. Cheap rounds run once every
``corrupt-check-time``. More expensive rounds run proportionally less often, but at least once an hour.

Corrupt content is reported as damage immediately. A failed read is retried, and is only reported as damage if the error
persists.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.core.mvcc.backend import Backend
from zetcd.core.repair.policy import PERSISTENT_ERROR_SECONDS
from zetcd.core.repair.scrub import Scrub
from zetcd.errors import CorruptCheckpoint, WalCorruption
from zetcd.messages.damage import DamageFound, Part
from zetcd.messages.node import MetricSample
from zetcd.messages.snapshot import LogSize
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.files.log_scan import verify_segment
from zetcd.telemetry.metrics import sample

#: How many seconds the scrubber pauses for every second of CPU time that it uses.
PAUSE_FACTOR: Final = 19
#: The maximum time spent scrubbing per event loop iteration.
_ITERATION_SECONDS: Final = 0.003
#: A round is considered cheap if it uses no more than this much CPU time. At one round per minute, this is 0.1% of a
#: core.
_CHEAP_SECONDS: Final = 0.06
_INTERVAL_SECONDS: Final = 60.0
_INTERVAL_SECONDS_MAX: Final = 3_600.0
#: The delay before the first round. Also the polling interval while a round is waiting for a message from the wal
#: actor.
_PAUSE_SECONDS: Final = 0.5

#: A scrub round is a generator that yields its approximate progress after each slice, or None while it is waiting.
type _Slices = Generator[float | None]


@dataclass(slots=True)
class _Rounds:
    """The scrubbing state of the store, the checkpoints or the log."""

    #: The time at which the next slice or round is due, or infinity if there is nothing to read.
    due_at: float = float("inf")
    slices: _Slices | None = None
    began: float = 0.0
    work_seconds: float = 0.0
    progress: float = 0.0
    #: The wall-clock time at which the current round started. Reset to 0 if the round finds damage.
    began_at: float = 0.0
    #: The start time of the most recent round that completed without finding damage, or 0 if there has been none.
    intact_at: float = 0.0
    findings: int = 0

    def restart(self, due_at: float) -> None:
        if self.slices is not None:
            self.slices.close()
        self.slices = None
        self.due_at = due_at
        self.progress = 0.0


class Scrubber:
    """Scans a member's files for damage.

    The owning actor passes in the store and the wal actor's reports, and calls `advance` once per event loop iteration.
    """

    def __init__(
        self,
        config: Config,
        files: CheckpointFiles,
        *,
        clock: Clock,
        report: Callable[[DamageFound], None],
        is_on: bool = True,
    ) -> None:
        """Initially, only checkpoints are scrubbed. The store and the log are added as they become available."""
        self._files = files
        self._wal_dir = config.wal_dir
        self._clock = clock
        self._report = report
        self._interval = config.corrupt_check_time or _INTERVAL_SECONDS
        self._rounds = {part: _Rounds() for part in Part}
        self._rounds[Part.CHECKPOINT].due_at = clock.now() + _PAUSE_SECONDS
        self._pause_until = 0.0 if is_on else float("inf")
        self._store: Backend | None = None
        self._log_size: LogSize | None = None
        #: The number of `LogSize` reports received from the wal actor.
        self._log_sizes = 0

    def set_store(self, store: Backend | None, now: float) -> None:
        """Start scrubbing a new store from the beginning. Pass None to stop scrubbing the store."""
        if store is not self._store:
            self._store = store
            self._rounds[Part.STORE].restart(
                float("inf") if store is None else now + _PAUSE_SECONDS
            )

    def log_size(self, size: LogSize | None, now: float) -> None:
        """Record the current log segments. None means that the wal actor restarted, possibly with a different log."""
        if size is None or self._log_size is None:
            self._rounds[Part.LOG].restart(float("inf") if size is None else now + _PAUSE_SECONDS)
        self._log_size = size
        self._log_sizes += 1

    def wake_at(self) -> float:
        return max(self._pause_until, min(each.due_at for each in self._rounds.values()))

    def advance(self, now: float) -> None:
        """Do a bounded amount of scrubbing, unless paused. LMDB errors from a damaged store are propagated."""
        if now < self.wake_at():
            return
        part = min(Part, key=lambda each: self._rounds[each].due_at)
        rounds, clock = self._rounds[part], self._clock
        began, worked = clock.now(), clock.cpu_seconds()
        if rounds.slices is None:
            read = {Part.STORE: self._tables, Part.CHECKPOINT: self._checkpoints}.get(
                part, self._log
            )
            rounds.slices = read()
            rounds.began = began
            rounds.work_seconds = 0.0
            rounds.began_at = time.time()
        is_over = self._scrub_slices(rounds, rounds.slices, began)
        ended, worked = clock.now(), clock.cpu_seconds() - worked
        rounds.work_seconds += worked
        # Pause long enough to leave a slow disk free for other work at least half of the time.
        self._pause_until = ended + max(PAUSE_FACTOR * worked, ended - began - worked)
        if part is not Part.STORE and self._log_size is not None:
            rounds.due_at += self._log_size.pause_seconds
        if is_over:
            interval = self._interval * max(1.0, rounds.work_seconds / _CHEAP_SECONDS)
            rounds.restart(rounds.began + min(interval, _INTERVAL_SECONDS_MAX))

    def _scrub_slices(self, rounds: _Rounds, slices: _Slices, began: float) -> bool:
        """Scrub a few slices, and return whether the round has finished."""
        try:
            for progress in slices:
                now = rounds.due_at = self._clock.now()
                if progress is None:
                    rounds.due_at += _PAUSE_SECONDS
                    return False
                rounds.progress = progress
                if now >= began + _ITERATION_SECONDS:
                    return False
        except OSError as error:
            structlog.get_logger().warning("aborted a scrub pass", error=str(error))
        else:
            rounds.intact_at = rounds.began_at or rounds.intact_at
        return True

    def _record_damage(self, damage: DamageFound) -> None:
        rounds = self._rounds[damage.part]
        rounds.findings += 1
        rounds.began_at = 0.0
        self._report(damage)

    # --- rounds ----------------------------------------------------------------------------------

    def _tables(self) -> _Slices:
        store = self._store
        scrub = Scrub()
        is_over = False
        assert store is not None
        while not is_over:
            with store.read() as transaction:
                is_over = scrub.step(transaction)
            if scrub.findings:
                self._record_damage(DamageFound(Part.STORE, str(scrub.findings[0])))
                return
            yield scrub.progress

    def _checkpoints(self) -> _Slices:
        names = self._files.names()
        for position, name in enumerate(reversed(names)):
            read = partial(self._read_checkpoint, name)
            if reason := (yield from self._verify(read, position / len(names), if_missing="")):
                self._record_damage(DamageFound(Part.CHECKPOINT, reason, str(name)))

    def _read_checkpoint(self, name: CheckpointName) -> Generator[None]:
        with closing(self._files.verification(name)) as verification:
            while verification.step():
                yield

    def _log(self) -> _Slices:
        assert self._log_size is not None
        segments = self._log_size.segments
        # Verify the newest segment first, because repairing it also removes all older segments.
        for position, (name, end) in enumerate(reversed(segments)):
            read = partial(verify_segment, self._files.filesystem, self._wal_dir, name, end)
            progress, missing = position / len(segments), f"segment {name} is missing"
            if (yield from self._verify(read, progress, missing, patience=0.0)):
                # The read may have failed because the segment was released or its header was rewritten. Wait for two
                # reports from the wal actor before retrying, since the first report may predate the read.
                known = self._log_sizes + 2
                while self._log_sizes < known:
                    yield None
                if all(name != each for each, _ in self._log_size.segments):
                    return
                if reason := (yield from self._verify(read, progress, missing)):
                    self._record_damage(DamageFound(Part.LOG, reason, name))
                    return

    def _verify(
        self,
        read: Callable[[], Generator[None]],
        progress: float,
        if_missing: str,
        patience: float = PERSISTENT_ERROR_SECONDS,
    ) -> Generator[float | None, None, str]:
        """Return a description of the damage to a file, or "" if the file is intact.

        A read error counts as damage only if it persists for ``patience`` seconds.
        """
        give_up_at = float("inf")
        while True:
            try:
                with closing(read()) as reads:
                    for _ in reads:
                        yield progress
            except FileNotFoundError:
                return if_missing if give_up_at == float("inf") else ""
            except (CorruptCheckpoint, WalCorruption) as error:
                return error.detail
            except ReadFailed as error:
                give_up_at = min(give_up_at, self._clock.now() + patience)
                if self._clock.now() >= give_up_at:
                    return f"disk read failed: {error}"
            else:
                return ""
            yield None

    # --- output ----------------------------------------------------------------------------------

    def intact_times(self) -> dict[str, float]:
        """Return the start time of the latest clean scrub of the store, of the checkpoints and of the log."""
        return {part.value: rounds.intact_at for part, rounds in self._rounds.items()}

    def store_progress(self) -> float:
        """Return the progress of the current store scrub, as a fraction between 0 and 1."""
        return round(self._rounds[Part.STORE].progress, 2)

    def metrics(self) -> list[MetricSample]:
        """Return metrics for scrub progress, the start time of the latest clean round, and the damage detected."""
        return [
            sample(name, value, part.value)
            for part, rounds in self._rounds.items()
            for name, value in (
                ("zetcd_scrub_progress_ratio", round(rounds.progress, 2)),
                ("zetcd_scrub_last_round_time_seconds", round(rounds.intact_at, 3)),
                ("zetcd_scrub_findings_total", rounds.findings),
            )
        ]

    def close(self) -> None:
        """Close the files that are being read."""
        for rounds in self._rounds.values():
            rounds.restart(float("inf"))
