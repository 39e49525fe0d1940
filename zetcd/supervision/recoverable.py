"""Tracks how much data this member could recover without a leader.

The health verdict uses this to recommend the best member to rebuild the cluster from.

Normally the entire log has been applied to the store, so the applied index is used. Otherwise, the files are scanned in
a separate low-priority process, because reading a corrupt store can cause a crash and reading a long log would block
the supervisor.
"""

from __future__ import annotations

import os
import subprocess
import sys
from concurrent.futures import Future
from typing import Final

import msgspec
import structlog

from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.config import Config
from zetcd.health.survivor import RecoverySource
from zetcd.messages.damage import RepairCondition
from zetcd.messages.recovery import Recoverable
from zetcd.messages.state import ActorStates
from zetcd.runtime.files.background import in_background
from zetcd.runtime.processes.import_path import child_environment

#: How long the member must be stalled before its files are scanned. This is longer than an election.
_SETTLE_SECONDS: Final = 5.0
#: How often to rescan the files, since read errors can be transient and missing files can be restored.
_REPEAT_SECONDS: Final = 300.0
_DECODER: Final = msgspec.json.Decoder(Recoverable)


class RecoverableMonitor:
    """Tracks the data that the member could recover while it has no leader."""

    def __init__(self, config: Config) -> None:
        self._config = config
        #: The member's last log index, applied index and repair state. Scan results are discarded when any of these
        #: changes.
        self._position: object = None
        self._due_at = 0.0
        self._survey: tuple[object, Future[Recoverable | None]] | None = None
        self._result: Recoverable | None = None

    def observe(
        self, states: ActorStates, repair: RepairCondition, now: float
    ) -> Recoverable | None:
        """Return how much data is recoverable, or None if the member has a leader or the result is not known yet."""
        raft, apply = states.raft, states.apply
        if raft is not None and raft.leader and not raft.wants_snapshot:
            self._position = None
            return None
        if raft and apply and apply.applied >= raft.last_index and not repair.part:
            self._position = None
            return Recoverable(
                apply.applied,
                apply.applied_term,
                apply.applied,
                is_intact=raft.log_counts,
                sources=(RecoverySource.STORE.value,),
                revision=apply.revision,
            )
        position = (raft and raft.last_index, apply and apply.applied, repair.part)
        if position != self._position:
            self._position = position
            self._due_at = now + _SETTLE_SECONDS
            self._result = None
        # If there is no raft state and no repair in progress, the member is still loading its log.
        if raft is not None or repair.part:
            self._advance(states, now)
        return self._result

    def _advance(self, states: ActorStates, now: float) -> None:
        if self._survey is None:
            if now >= self._due_at:
                self._survey = self._position, in_background(lambda: self._run(states))
        elif self._survey[1].done():
            (position, survey), self._survey = self._survey, None
            if position == self._position:
                self._result = survey.result()
                self._due_at = now + _REPEAT_SECONDS

    def _run(self, states: ActorStates) -> Recoverable | None:
        config = self._config
        program = [sys.executable, "-Pm", "zetcd.offline.survey"]
        try:
            done = subprocess.run(  # noqa: S603
                [*program, str(os.getpid()), config.data_dir, config.wal_dir],
                input=msgspec.json.encode(states),
                env=child_environment() | {KEY_FILE_VARIABLE: config.encryption_key_file},
                capture_output=True,
                check=True,
            )
            return _DECODER.decode(done.stdout)
        except (OSError, subprocess.CalledProcessError, msgspec.DecodeError) as error:
            structlog.get_logger().warning(
                "cannot determine how much data this member could recover",
                error=str(error),
                mend="zetcd recover",
            )
            return None
