"""Opens the apply actor's store by reusing the existing file, restoring a checkpoint, or starting empty.

- If the LMDB file is marked as trusted, it is used as is. The file records its own applied index.
- Otherwise, the newest intact checkpoint is restored or an empty store is created. The log is then replayed.
- A minimum checkpoint index may be required. If no checkpoint is recent enough, the best available one is restored, and
  the raft actor requests a newer checkpoint from the leader (see `zetcd.core.raft.refill`).

A checkpoint can be ahead of the local log. The store can also be ahead of the log when the process exits. In both
cases, the leader sends the missing entries, and those that have already been applied are skipped.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

import structlog

from zetcd.actors.apply.store_encryption import missing_for_rebuild
from zetcd.common.keys.encryption import NO_KEYS, EncryptionKeys, read_keys
from zetcd.common.scalars import Index
from zetcd.config import Config
from zetcd.core.apply import Identity, adopt
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.core.mvcc.backend import Backend
from zetcd.errors import CorruptCheckpoint, DataDirMismatch, MissingEncryptionKey, WalCorruption
from zetcd.messages.damage import DamageFound, Part
from zetcd.runtime.files.checkpoint_tables import StoreFactory
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import FileSystem, OSFileSystem, ReadFailed
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.files.repair_ledger import read_ledger
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import store_factory
from zetcd.runtime.lmdb.member_store import open_member_store, verify_file
from zetcd.runtime.lmdb.placement import MemoryPlacement, placement_of
from zetcd.runtime.lmdb.places import active_dir_of
from zetcd.telemetry.progress import StartProgress


class OpenTables(Backend, Protocol):
    """The tables of an open store file."""

    def close(self) -> None:
        """Close the file. There must be no open transaction."""


@dataclass(slots=True)
class DamagedFiles:
    """The files that were damaged or missing when a store was opened."""

    #: Damage to report to the supervisor.
    damaged: list[DamageFound] = field(default_factory=list)
    #: The index to report to the raft actor as `ApplyState.missing_index`.
    missing_index: Index = 0
    #: Whether a checkpoint was skipped because of a read error. The scrubber checks whether the error persists.
    had_read_error: bool = False
    #: The index to report to the raft actor as `ApplyState.suspect_index`.
    suspect_index: Index = 0


def open_store(
    config: Config, keys: EncryptionKeys | None = None, shortfall: DamagedFiles | None = None
) -> LmdbBackend:
    """Open the store for exclusive write access.

    Raises:
        MissingEncryptionKey: ``keys`` cannot decrypt the store or the files needed to rebuild it.
        lmdb.Error: LMDB could not open the file.
    """
    files, placement = OSFileSystem(), placement_of(config)
    files.make_directory(config.disk_store_dir())
    if isinstance(placement, MemoryPlacement):
        placement.choose_location(
            lambda: _rebuilt_bytes(config, files), lambda file: _verify(config, file, keys)
        )
    home = active_dir_of(config)

    def open_tables(_home: Path) -> LmdbBackend:
        placement.prepare_opening()
        return open_member_store(config, keys, readonly=False)

    backend = open_tables_of(config, files, lmdb_trust.trust_token(home), open_tables, shortfall)
    lmdb_trust.add_sentinel(home)
    names = CheckpointFiles(files, config.snapshot_dir(), config.cluster_id()).names()
    if error := missing_for_rebuild(backend, keys or NO_KEYS, names[-1].index if names else 0):
        backend.close()
        raise error
    if backend.map_bytes < config.map_bytes():
        structlog.get_logger().warning(
            "address space is limited (ulimit -v, LimitAS=): the store's file cannot grow beyond it",
            map_bytes=backend.map_bytes,
            wanted_bytes=config.map_bytes(),
        )
    return backend


def _verify(config: Config, file: Path, keys: EncryptionKeys | None) -> None:
    progress = _start_progress(config)
    try:
        verify_file(file, keys, progress.record)
    finally:
        progress.end()


def _start_progress(config: Config) -> StartProgress:
    return StartProgress(config.memory_dir or config.runtime_dir, time.monotonic)


def _rebuilt_bytes(config: Config, filesystem: FileSystem) -> int:
    """Estimate how large the store would be if it were rebuilt from the newest readable checkpoint."""
    files = CheckpointFiles(filesystem, config.snapshot_dir(), config.cluster_id())
    for name in reversed(files.names()):
        with suppress(CorruptCheckpoint, DataDirMismatch, FileNotFoundError, ReadFailed):
            return files.info(name).store_bytes
    return 0


def open_tables_of[Tables: OpenTables](
    config: Config,
    files: FileSystem,
    here: str,
    open_tables: Callable[[Path], Tables],
    damaged_files: DamagedFiles | None = None,
    *,
    make_store: StoreFactory | None = None,
) -> Tables:
    """Rebuild the store file if it cannot be trusted, then open it with ``open_tables``."""
    found = damaged_files or DamagedFiles()
    found.suspect_index = read_ledger(files, config.data_dir).suspect_index()
    directory = active_dir_of(config)
    restored: list[CheckpointName] = []

    def restore(target: Path, least_index: Index) -> None:
        name = restore_checkpoint(config, files, target, found, make_store)
        if name is None or name.index < least_index:
            found.missing_index = least_index
        if name is None:
            return
        restored.append(name)
        # The checkpoint may have come from another member. Write this member's identity to the store before marking it
        # as trusted, so that a crash cannot leave behind a trusted file with another member's identity.
        tables = open_tables(target)
        try:
            adopt(tables, Identity(config.cluster_id(), config.member_id()))
        finally:
            tables.close()

    is_trusted = lmdb_trust.open_directory(directory, here, restore, files)
    backend = open_tables(directory)
    structlog.get_logger().info(
        "store opened",
        is_trusted=is_trusted,
        directory=str(directory),
        checkpoint=str(restored[0]) if restored else "",
    )
    return backend


def restore_checkpoint(
    config: Config,
    filesystem: FileSystem,
    directory: Path,
    damaged_files: DamagedFiles,
    make_store: StoreFactory | None = None,
) -> CheckpointName | None:
    """Restore the newest intact checkpoint into an empty directory.

    Any checkpoints that had to be skipped are recorded in ``damaged_files``.

    Returns:
        The name of the restored checkpoint, or None if there is no usable checkpoint.

    Raises:
        DataDirMismatch: the newest checkpoint belongs to a different cluster history.
    """
    files = CheckpointFiles(filesystem, config.snapshot_dir(), config.cluster_id())
    for name in reversed(files.names()):
        try:
            _restore(
                config, files, name, directory, make_store or store_factory(config.map_bytes())
            )
        except CorruptCheckpoint as error:
            structlog.get_logger().error(
                "a checkpoint is damaged", checkpoint=str(name), error=str(error)
            )
            damaged_files.damaged.append(DamageFound(Part.CHECKPOINT, str(error), str(name)))
        except ReadFailed as error:
            structlog.get_logger().warning("a checkpoint cannot be read", error=str(error))
            damaged_files.had_read_error = True
        except FileNotFoundError:
            # A newer checkpoint has replaced this one.
            continue
        else:
            return name
    return None


def _restore(
    config: Config,
    files: CheckpointFiles,
    name: CheckpointName,
    directory: Path,
    make_store: StoreFactory,
) -> None:
    progress = _start_progress(config)
    files.progress = progress.record
    try:
        _refuse_foreign(config, files, name)
        files.restore(name, str(directory), read_keys(config.encryption_key_file), make_store)
    except DataDirMismatch, MissingEncryptionKey:
        # Either error could be caused by a corrupt checkpoint description, and the only way to detect that is to verify
        # the whole file's checksum.
        files.verify(name)
        raise
    finally:
        progress.end()


def _refuse_foreign(config: Config, files: CheckpointFiles, name: CheckpointName) -> None:
    """Reject a checkpoint that belongs to a different cluster history.

    If the cluster was forcibly recreated, checkpoints taken before that point are still accepted.
    """
    theirs = files.info(name).description.history_id
    try:
        own = read_history(files.filesystem, config.wal_dir)
    except WalCorruption:
        # The history file is damaged. The wal actor will report this, and it needs the store in order to repair the
        # file.
        return
    if theirs and own.id and theirs != own.id and name.index > own.fork_index:
        raise DataDirMismatch(
            f"checkpoint {files.path(str(name))} belongs to cluster history {theirs:016x}, but the log in "
            f"{config.wal_dir} belongs to history {own.id:016x}. Move the checkpoint out of its directory"
        )
