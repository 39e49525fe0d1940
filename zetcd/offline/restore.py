"""Restores a snapshot file into a data directory for a member of a new cluster.

A marker file prevents the member from starting until all of the data is on disk. Unlike an atomic rename, this works
even if the directory is a symbolic link or a mount point.
"""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.common.go_text import size_text
from zetcd.common.keys.encryption import keys_of_environment
from zetcd.common.presence import exists, is_dir
from zetcd.common.revisions import MOVE, Recovery
from zetcd.common.scalars import Term
from zetcd.config import Config
from zetcd.config.sections import MIB
from zetcd.config.tree import QUOTA_BYTES_DEFAULT
from zetcd.core.apply import Identity, initialise
from zetcd.core.apply.tables import make_standby, mark_schema, save_encryption_keys
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo
from zetcd.core.etcd_snapshot import Import
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.importing import Rows, term_of
from zetcd.core.etcd_snapshot.members import member_ids_of
from zetcd.core.mvcc.compression import compress_records
from zetcd.core.mvcc.state import save_state
from zetcd.errors import DataDirMismatch, InvalidArgument
from zetcd.messages.cluster import Member
from zetcd.messages.raft import (
    BOOTSTRAP_TERM,
    HardState,
    HistoryOrigin,
    HistoryState,
)
from zetcd.messages.storage import StorageAppend
from zetcd.offline.job_thread import JobThread, batches_of
from zetcd.offline.new_history import HistoryDigest, content_digest, restored_history
from zetcd.offline.recovery import Outcome, recover_restored
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.given_directories import prepare_directory
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_storage import open_log
from zetcd.runtime.files.runtime_directory import UNFINISHED_NAME
from zetcd.runtime.files.stamps import MemberDirectories, stamp_new
from zetcd.runtime.files.unlisted import record_unlisted
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.runtime.lmdb.encoded_table import SMALL_BYTES_MAX
from zetcd.runtime.lmdb.table import Pair
from zetcd.telemetry.progress import Progress, no_progress

#: Entries that exist in the root directory of a file system even when it is empty.
_FILESYSTEM_ENTRIES: Final = ("lost+found",)


class Restored(NamedTuple):
    """The result of restoring a member."""

    checkpoint: CheckpointInfo
    outcome: Outcome


def restore(
    config: Config,
    reader: BoltReader,
    recovery: Recovery,
    origin: HistoryOrigin = HistoryOrigin.RESTORED,
    progress: Progress = no_progress,
) -> Restored:
    """Populate a member's directories from a snapshot file.

    Raises:
        DataDirMismatch: one of the member's directories is unusable or not empty.
        CorruptSnapshot: the snapshot file is damaged. Any partially restored data is removed.
        OSError: a disk operation failed.
    """

    def fill(tables: Path) -> LmdbBackend:
        return _import_snapshot(config, tables, reader, progress=progress)

    return make_member(config, fill, origin, recovery=recovery, progress=progress)


def restore_standby(
    config: Config, reader: BoltReader, progress: Progress = no_progress
) -> Restored:
    """Restore a snapshot for a standby member that will replicate from the snapshot's source cluster.

    This function can also raise the same exceptions as `restore`.

    Raises:
        InvalidArgument: the standby cannot be distinguished from the source cluster.
    """
    source = member_ids_of(reader)
    if not source:
        raise InvalidArgument(
            "--standby requires a snapshot that includes the member list; create one with etcdctl snapshot save"
        )
    if any(each.id in source for each in initial_members_of(config)):
        raise InvalidArgument(
            "a standby must not have the same member ids as its source; use a different --initial-cluster-token"
        )

    def fill(tables: Path) -> LmdbBackend:
        return _import_snapshot(config, tables, reader, source, progress=progress)

    return make_member(config, fill, progress=progress)


def make_member(
    config: Config,
    fill: Callable[[Path], LmdbBackend],
    origin: HistoryOrigin = HistoryOrigin.RESTORED,
    parent: int = 0,
    *,
    recovery: Recovery = MOVE,
    progress: Progress = no_progress,
) -> Restored:
    """Create the data files for a member of a new cluster.

    Args:
        config: the member's configuration.
        fill: a function that creates the store in an empty directory. The store must be at `restored_index` and list
            the new cluster's initial members. Its term is that of the copy, or 0 for a store that is new.
        origin: how the new cluster history originated.
        parent: the id of the history that the data came from, or 0 if unknown.
        recovery: what happens to the revision, the history and the leases.
        progress: receives the progress of each step.

    Raises:
        DataDirMismatch: one of the member's directories is unusable or not empty.
        OSError: a disk operation failed. If this error occurs or ``fill`` raises any exception, all newly created files
            are removed.
    """
    data_dir, wal_dir = Path(config.data_dir), Path(config.wal_dir)
    made = [each for each in (data_dir, wal_dir) if not exists(each)]
    for key, path in (("data-dir", data_dir), ("wal-dir", wal_dir)):
        _check_empty(path, key)
    prepare_directory(data_dir, "data-dir")
    files = OSFileSystem()
    unfinished = data_dir / UNFINISHED_NAME
    try:
        unfinished.touch()
        files.sync_directory(str(data_dir))
        tables = data_dir / "tables"
        tables.mkdir(mode=0o700)
        with closing(fill(tables)) as backend:
            outcome, term = recover_restored(backend, recovery)
            info, digest = _checkpoint(config, backend, progress)
        if outcome.has_ended_leases:
            # Members whose leases can still be renewed, such as those that an earlier release restored, must not join.
            digest = hashlib.sha256(digest + b"ended leases").digest()
        revision = info.description.revision
        above = outcome.known if recovery.bump is None else 0
        _log(config, info, above, term, restored_history(origin, digest, parent))
        shutil.rmtree(tables)
        how = f"{origin.name.lower()} at revision {revision},"
        stamp_new(MemberDirectories(data_dir, wal_dir), how)
        if config.unlisted_command:
            record_unlisted(data_dir, config.unlisted_command)
        unfinished.unlink()
        files.sync_directory(str(data_dir))
    except BaseException:
        # The marker goes last, because the cleanup can be interrupted too.
        for directory in (wal_dir, data_dir):
            _clear(directory, is_made=directory in made)
        raise
    return Restored(info, outcome)


def _check_empty(path: Path, key: str) -> None:
    if is_dir(path) and any(each.name not in _FILESYSTEM_ENTRIES for each in path.iterdir()):
        raise DataDirMismatch(
            f"{key} {str(path)!r} is not empty; specify a new directory, or stop its member and move its files aside"
        )


def _clear(directory: Path, *, is_made: bool) -> None:
    """Remove the files created by a restore. If the restore also created the directory, remove that too."""
    with suppress(OSError):
        for each in sorted(directory.iterdir(), key=lambda path: path.name == UNFINISHED_NAME):
            if is_dir(each) and each.name not in _FILESYSTEM_ENTRIES:
                shutil.rmtree(each)
            elif not is_dir(each):
                each.unlink()
        if is_made:
            directory.rmdir()


def initial_members_of(config: Config) -> tuple[Member, ...]:
    """Return the initial members of a new cluster."""
    return tuple(Member(each.id, each.name, each.peer_urls) for each in config.initial_members())


def restored_index(founders: tuple[Member, ...]) -> int:
    """Return the log index to assign to a restored store: the first index after the bootstrap entries.

    A member that loses its disk recreates the bootstrap entries. Such a member is sent a checkpoint only if the
    restored store has a higher index than those entries.
    """
    return len(founders) + 1


def _import_snapshot(
    config: Config,
    tables: Path,
    reader: BoltReader,
    source: tuple[int, ...] = (),
    *,
    progress: Progress,
) -> LmdbBackend:
    """Import a snapshot file into a new store.

    If ``source`` lists the members of a source cluster, the store is marked as a standby.
    """
    keys = keys_of_environment(config.encryption_key_file)
    backend = LmdbBackend(tables, map_bytes=_map_bytes(config, reader), keys=keys)
    try:
        founders = initial_members_of(config)
        initialise(backend, Identity(config.cluster_id(), config.member_id()), founders)
        with backend.write() as transaction:
            # Enable compression, because data that previously fit within the quota might otherwise exceed it.
            transaction.convert(has_checksums=True)
            if keys is not None:
                save_encryption_keys(transaction, (keys.current,))
        importing = Import(reader, backend)
        with closing(JobThread[list[Pair]]()) as thread:
            importing.compress = partial(_compressed, thread) if thread.has_thread else iter
            while (state := importing.step()) is None:
                progress("importing the records", importing.done_bytes, reader.data_bytes)
        state.consistent_index = restored_index(founders)
        state.applied_term = max(term_of(reader), BOOTSTRAP_TERM)
        with backend.write() as transaction:
            save_state(transaction, state)
            if source:
                make_standby(transaction, 0, source)
            mark_schema(transaction)
    except BaseException:
        backend.close()
        raise
    return backend


def _compressed(thread: JobThread[list[Pair]], rows: Rows) -> Rows:
    """Compress the records as the store would, while the caller stores the earlier ones."""
    for batch in batches_of(rows):
        yield from chain(*thread.give(partial(compress_records, batch, SMALL_BYTES_MAX)))
    yield from chain(*thread.collect())


def _map_bytes(config: Config, reader: BoltReader) -> int:
    """Return an LMDB map size with extra room for the key index, which etcd keeps in memory instead of on disk."""
    return max(config.map_bytes(), 4 * reader.data_bytes)


def _checkpoint(
    config: Config, backend: LmdbBackend, progress: Progress
) -> tuple[CheckpointInfo, bytes]:
    """Create the member's initial checkpoint, and compute the history's digest in the same pass."""
    (member := Path(config.data_dir, "member")).mkdir(mode=0o700)
    files = CheckpointFiles(OSFileSystem(), str(member / "snap"), config.cluster_id())
    files.progress = progress
    with closing(JobThread[None]()) as thread, backend.read() as transaction:
        digest = HistoryDigest(transaction, thread)
        info = files.make(LmdbSource(backend, map_bytes=config.map_bytes()), observe=digest.add)
        # A store from an old archive gets a copy of its pages, which shows the observer no records.
        return info, digest.digest() if info.description.content else content_digest(transaction)


def size_note(store_bytes: int, file_bytes: int, quota: int | None = None) -> str:
    """State a restored store's size, and any doubt about the quota, which is None if unknown and 0 if disabled."""
    text = f"the restored store takes {size_text(store_bytes)} of the quota"
    # A quarter stays free, so that the member does not start with a warning.
    needed = (store_bytes * 4 // 3 // MIB + 1) * MIB
    limit, source = (QUOTA_BYTES_DEFAULT, " by default") if quota is None else (quota, "")
    has_grown = quota is None and store_bytes > file_bytes and needed > MIB
    if not (has_grown or 0 < limit < needed):
        return text
    return (
        f"{text}, and the file takes {size_text(file_bytes)}. If your quota is below {needed} bytes, raise "
        f"quota-backend-bytes on every member, or writes may fail with NOSPACE. The quota is {limit} bytes{source}"
    )


def _log(
    config: Config, info: CheckpointInfo, recovers_above: int, term: Term, history: HistoryState
) -> None:
    """Create a log that starts after the checkpoint, as if the checkpoint had been received from a leader.

    The log must not contain the bootstrap entries. If it did, a member added later would receive those entries instead
    of the checkpoint and would be missing the restored data.
    """
    snapshot, revision = info.snapshot, info.description.revision
    storage = open_log(
        OSFileSystem(),
        config.wal_dir,
        LogOptions(
            cluster_id=config.cluster_id(),
            member_id=config.member_id(),
            segment_bytes=config.wal.segment_bytes,
        ),
    )
    try:
        state = HardState(term=BOOTSTRAP_TERM, vote=0, commit=snapshot.index)
        log_identity = replace(
            storage.log_identity,
            restored_revision=revision,
            recovers_above=recovers_above,
            restored_term=term,
        )
        storage.append(
            [
                StorageAppend(
                    hard_state=state, snapshot=snapshot, log_identity=log_identity, history=history
                )
            ]
        )
    finally:
        storage.close()
