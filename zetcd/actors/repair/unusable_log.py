"""Runs in place of the wal actor while the log might be missing acknowledged votes or entries.

No log state is sent to the raft actor, so the member neither votes nor acknowledges entries. The log is left in place
until one of the following events occurs, at which point the wal and raft actors restart:

* The log can be opened again, because the read errors have stopped or an administrator has restored the files.
* A checkpoint of the member's own store covers the gap in the log.
* The supervisor replaces the log, because the other members can readmit this member with a new log.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.actors.actor import SNAPSHOT, Actor
from zetcd.actors.run import ActorContext
from zetcd.core.repair.policy import PERSISTENT_ERROR_SECONDS
from zetcd.errors import ExitCode, WalCorruption
from zetcd.messages.base import Message
from zetcd.messages.damage import CheckpointVerified, LogDamage
from zetcd.messages.raft import HardState, SnapshotMetadata
from zetcd.messages.snapshot import LogSize
from zetcd.messages.state import WalActorState
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.damaged_files import refuse_newer_format
from zetcd.runtime.files.durable import FileSystem, ReadFailed
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_storage import LogStorage, open_log
from zetcd.runtime.mailbox import Address

#: The base delay between attempts to open the log. The actual delay adds `_PAUSE_FACTOR` times the duration of the
#: previous attempt.
_RETRY_SECONDS: Final = 2.0
_PAUSE_FACTOR: Final = 10


def open_usable_log(
    setting: ActorContext, filesystem: FileSystem, options: LogOptions
) -> LogStorage | UnusableLog:
    """Open and return the member's log. If the log is unusable, return an `UnusableLog` actor to run instead.

    Raises:
        WalCorruption: the log was written by a newer release.
    """
    directory = setting.config.wal_dir
    refuse_newer_format(filesystem, directory)

    def attempt(checkpoint: SnapshotMetadata | None) -> LogStorage | LogDamage:
        try:
            storage = open_log(filesystem, directory, options)
        except WalCorruption as error:
            return LogDamage(error.detail, is_usable=False)
        except ReadFailed as error:
            return LogDamage(str(error), is_usable=False, is_unreadable=True)
        return _without_gap(storage, checkpoint)

    found = attempt(None)
    return UnusableLog(setting, found, attempt) if isinstance(found, LogDamage) else found


def _without_gap(
    storage: LogStorage, checkpoint: SnapshotMetadata | None
) -> LogStorage | LogDamage:
    needed = storage.recovered.needed_index
    if not needed:
        return storage
    if checkpoint is not None and checkpoint.index >= needed:
        # Install the checkpoint as if it were a snapshot from the leader. The store's index and term may be ahead of
        # those in the log.
        state = storage.hard_state
        if checkpoint.term > state.term:
            state = HardState(checkpoint.term, 0, state.commit)
        state = replace(state, commit=max(state.commit, checkpoint.index))
        storage.append([StorageAppend(hard_state=state, snapshot=checkpoint)])
        return storage
    with closing(storage):
        return LogDamage(
            str(storage.read_error or storage.recovered.damage),
            is_usable=False,
            is_unreadable=storage.read_error is not None,
            needed_index=needed,
        )


class UnusableLog(Actor):
    """Reports the damage, requests a checkpoint for the repair, and periodically retries opening the log."""

    def __init__(
        self,
        setting: ActorContext,
        damage: LogDamage,
        attempt: Callable[[SnapshotMetadata | None], LogStorage | LogDamage],
    ) -> None:
        super().__init__(setting.mailbox, setting.clock)
        self._attempt = attempt
        self._started_at = self.clock.now()
        self._retry_at = self._started_at + _RETRY_SECONDS
        self._checkpoint: SnapshotMetadata | None = None
        self._record_damage(damage, self._started_at)
        structlog.get_logger().warning(
            "the log cannot be used: this member has no vote until it is repaired",
            reason=damage.reason,
        )

    def _record_damage(self, damage: LogDamage, now: float) -> None:
        may_pass = damage.is_unreadable and now < self._started_at + PERSISTENT_ERROR_SECONDS
        self._damage = replace(damage, may_pass=may_pass)
        self._request_checkpoint()

    def _request_checkpoint(self) -> None:
        if self._damage.needed_index and not self._damage.may_pass:
            self.mailbox.send(SNAPSHOT, LogSize(0, 0, 0, repair_index=self._damage.needed_index))

    def neighbour_started(self, neighbour: Address) -> None:
        if neighbour == SNAPSHOT:
            self._request_checkpoint()

    def handle(self, sender: Address, message: Message, now: float) -> None:
        if type(message) is CheckpointVerified and message.snapshot != self._checkpoint:
            self._checkpoint = message.snapshot
            self._retry_at = now

    def advance(self, now: float) -> None:
        if now < self._retry_at or not self.is_running:
            return
        found = self._attempt(self._checkpoint)
        if isinstance(found, LogDamage):
            self._record_damage(found, now)
            self._retry_at = now + _RETRY_SECONDS + _PAUSE_FACTOR * (self.clock.now() - now)
        else:
            found.close()
            self.exit_code = ExitCode.RESTORE
            self.is_running = False

    def state(self) -> WalActorState:
        return WalActorState(damage=self._damage)

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (("log", "unusable"),)
