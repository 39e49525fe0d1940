"""File operations used in repairs. They can block, so `Repairs` runs them outside the supervisor's loop.

Invariant: a file is never deleted without first verifying that its contents can be restored from another source.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Final

from zetcd.actors.apply.store_failures import distrust_store
from zetcd.common.scalars import Index
from zetcd.config import Config
from zetcd.core.checkpoint.checkpoint_format import CheckpointName, parse_name
from zetcd.core.repair.policy import Ledger, Move
from zetcd.errors import CorruptCheckpoint, WalCorruption
from zetcd.messages.damage import Part
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.damaged_files import DAMAGED_NAME, set_aside, set_log_aside
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.log_scan import BatchFound, Gap, LogScan
from zetcd.runtime.files.repair_ledger import LEDGER_NAME, read_ledger
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.places import StoreDirectories, active_dir_of
from zetcd.runtime.processes.shortage import NO_DESCRIPTOR
from zetcd.telemetry import log as telemetry

#: A file in the WAL directory that records the number of other voters, for use when the log and store are unreadable.
#: It does not exist if there are no other voters, and is empty if it was written by version 0.4.0.
OTHER_VOTERS_NAME: Final = "other-voters"
_BYTES_MAX: Final = 1 << 20


class RepairFiles:
    """Performs repair operations on a member's files."""

    def __init__(self, config: Config, files: FileSystem) -> None:
        self._config = config
        self._files = files
        self._checkpoints = CheckpointFiles(files, config.snapshot_dir(), config.cluster_id())
        self.ledger_path = f"{config.data_dir}/{DAMAGED_NAME}/{LEDGER_NAME}"
        self._other_voters_path = f"{config.wal_dir}/{OTHER_VOTERS_NAME}"
        self._log = telemetry.get_logger()

    # --- persistent state -----------------------------------------------------------------------

    def read_ledger(self) -> Ledger:
        """Return the repair ledger, or an empty ledger if its file is missing or damaged."""
        return read_ledger(self._files, self._config.data_dir)

    def write_ledger(self, content: bytes) -> bool:
        """Save the ledger and return whether the file had to be created."""
        was_missing = self._read(self.ledger_path) is None
        return self._write(self.ledger_path, content) and was_missing

    def read_other_voters(self, guess: int) -> int:
        """Return the recorded number of other voters."""
        content = self._read(self._other_voters_path)
        if content is None:
            return 0
        return max(1, int(content[:3]) if content.isdigit() else guess)

    def write_other_voters(self, count: int) -> None:
        if count:
            self._write(self._other_voters_path, b"%d" % count)
        else:
            with suppress(OSError):
                self._files.unlink(self._other_voters_path)

    def _read(self, path: str) -> bytes | None:
        try:
            with closing(self._files.open(path, is_read_only=True)) as file:
                return file.pread(_BYTES_MAX, 0)
        except FileNotFoundError:
            return None
        except OSError:
            return b""

    def _write(self, path: str, content: bytes) -> bool:
        files = self._files
        directory = path.rpartition("/")[0]
        draft = f"{path}.new"
        try:
            files.make_directory(directory)
            with suppress(FileNotFoundError):
                files.unlink(draft)
            with closing(files.open(draft, is_new=True)) as file:
                file.pwrite(content, 0)
                file.fdatasync()
            files.rename(draft, path)
            files.sync_directory(directory)
        except OSError as error:
            self._log.warning("cannot record a repair", file=path, error=str(error))
            return False
        return True

    # --- recovery sources -----------------------------------------------------------------------

    def is_checkpoint_missing(self) -> bool:
        """Return whether the member has no checkpoint, or cannot list its checkpoints for now."""
        try:
            return not self._checkpoints.names()
        except OSError as error:
            if error.errno not in NO_DESCRIPTOR:
                raise
            return True

    def _has_intact_checkpoint(self, from_index: Index) -> bool:
        for name in reversed(self._checkpoints.names()):
            if name.index >= from_index:
                with suppress(CorruptCheckpoint, OSError):
                    self._checkpoints.verify(name)
                    return True
        return False

    def _can_rebuild_store(self, last_index: Index) -> bool:
        """Return whether the store can be rebuilt from an intact checkpoint and the log that follows it."""
        first = last = 0
        try:
            for event in LogScan(self._files, self._config.wal_dir, skips_damage=True).events():
                if type(event) is Gap:
                    first = 0
                elif type(event) is BatchFound:
                    header = event.batch.header
                    # If a batch advances the last index but contains no entries, it was written for a snapshot.
                    start = header.first_index or header.last_index + 1
                    first = start if not first or start > last + 1 else first
                    last = header.last_index
                    if 0 < last_index <= last:
                        # The wal actor may still be writing the rest of the log.
                        break
        except WalCorruption, OSError:
            return False
        return last >= max(1, last_index) and (first == 1 or self._has_intact_checkpoint(first - 1))

    # --- moving damaged files -------------------------------------------------------------------

    def move(self, move: Move, now: float) -> bool:
        """Move damaged files aside. Return False if the move needs to be retried later.

        Raises:
            OSError: the log could not be moved, or no file descriptor became available.
        """
        config, damage = self._config, move.found.damage
        parent = config.wal_dir if damage.part is Part.LOG else config.data_dir
        time = datetime.fromtimestamp(now, UTC)
        target = f"{parent}/{DAMAGED_NAME}/{damage.part}-{time:%Y%m%dT%H%M%S.%fZ}"
        if damage.part is Part.STORE:
            return self._move_store(move, target)
        if damage.part is Part.LOG:
            set_log_aside(self._files, config.wal_dir, target)
            self._log.warning("repairing", part=damage.part.value, damaged_files=target)
        elif (name := parse_name(damage.file)) is not None:
            self._move_checkpoint(name, target)
        return True

    def _move_checkpoint(self, name: CheckpointName, target: str) -> None:
        """Move a checkpoint aside if it is still damaged. It may have been replaced or become readable again."""
        is_replaced = cache(lambda: self._has_intact_checkpoint(name.index + 1))
        try:
            self._checkpoints.verify(name)
        except (CorruptCheckpoint, OSError) as error:
            if isinstance(error, CorruptCheckpoint) or is_replaced():
                self._move_aside(self._checkpoints.directory, str(name), target, is_replaced)

    def _move_store(self, move: Move, target: str) -> bool:
        has_source = cache(lambda: move.has_peer_source or self._can_rebuild_store(move.last_index))
        if not move.found.is_certain and not has_source():
            self._log.warning(
                "keeping a possibly corrupt store because no replacement is available"
            )
            return True
        # ``suspect_from`` is only set after the store has been compared with a majority of members, so the data can be
        # restored from them.
        may_delete = move.has_peer_source or move.found.damage.suspect_from is not None
        for name in self._suspected_checkpoints(move):
            self._move_aside(self._checkpoints.directory, str(name), target, lambda: may_delete)
        if not self._move_store_aside(target, has_source):
            return False
        distrust_store(self._config, self._files)
        return True

    def _suspected_checkpoints(self, move: Move) -> list[CheckpointName]:
        names, suspect_from = [], move.found.damage.suspect_from
        for name in self._checkpoints.names():
            if suspect_from is not None and name.index >= suspect_from:
                names.append(name)
            elif move.suspects_pages:
                with suppress(CorruptCheckpoint, OSError):
                    if self._checkpoints.info(name).description.content is None:
                        names.append(name)
        return names

    def _move_store_aside(self, target: str, has_source: Callable[[], bool]) -> bool:
        """Move the store file aside, unless the rebuild needs the disk space that the file occupies."""
        config, places = self._config, StoreDirectories.of(self._config)
        path = str(active_dir_of(config) / TABLES_NAME)
        try:
            with closing(self._files.open(path, is_read_only=True)) as file:
                # The rebuilt store will need as much space as the old one, and its next checkpoint may need that much
                # again.
                has_capacity = self._files.free_bytes(config.data_dir) >= 2 * file.size()
            if not has_capacity and self._delete(path, has_source, "not enough free disk space"):
                return True
            if places is not None and places.is_in_memory() and places.is_bound():
                places.save()
        except FileNotFoundError:
            return True
        except OSError as error:
            if error.errno in NO_DESCRIPTOR:
                raise
            return self._delete(path, has_source, str(error))
        return self._move_aside(config.disk_store_dir(), TABLES_NAME, target, has_source)

    def _move_aside(
        self, directory: str, name: str, target: str, has_source: Callable[[], bool]
    ) -> bool:
        """Move a file into ``target`` and return whether it is gone from its original location.

        If the move fails and the file's content can be restored, the file is deleted instead.
        """
        try:
            if name not in self._files.list_names(directory):
                return True
            set_aside(self._files, directory, [name], target)
        except FileNotFoundError:
            return True
        except OSError as error:
            if error.errno in NO_DESCRIPTOR:
                raise
            return self._delete(f"{directory}/{name}", has_source, str(error))
        part = Path(target).name.partition("-")[0]
        self._log.warning("repairing", part=part, damaged_files=target)
        return True

    def _delete(self, path: str, has_source: Callable[[], bool], why: str) -> bool:
        if not has_source():
            self._log.error(
                "a damaged file is kept, as it may be the only copy", file=path, error=why
            )
            return False
        self._log.warning("cannot keep a damaged file", file=path, error=why)
        with suppress(FileNotFoundError):
            self._files.unlink(path)
        return True
