"""Exports or defragments a stopped member's store."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

import lmdb

from zetcd.common.partial_file import PartialFile
from zetcd.common.presence import exists
from zetcd.config.loading import contains_log
from zetcd.core.etcd_snapshot import Export
from zetcd.errors import CorruptStore, DataDirMismatch
from zetcd.offline.check.log_check import Progress, no_progress
from zetcd.offline.check.member_lock import MemberPaths, lock_directories
from zetcd.offline.check.store import probe
from zetcd.offline.owner import as_owner_of
from zetcd.offline.rebuild import no_log, open_recoverable_data
from zetcd.runtime.files.durable import OSFile
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.failures import is_damage
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.processes.stop_signals import unwind_before_dying

_CHUNK_BYTES: Final = 4 * 1024 * 1024
#: An LMDB map size large enough for any store.
_MAP_BYTES: Final = 1 << 40


def export(
    paths: MemberPaths,
    path: Path,
    report: Callable[[str], None],
    progress: Progress = no_progress,
    min_index: int = 0,
) -> int:
    """Export all of a stopped member's data to an etcd snapshot file and return the file size.

    Args:
        paths: the member's directories.
        path: the file to write.
        report: a callback that is passed a message for each sign of an unclean shutdown.
        progress: a callback for progress updates.
        min_index: see `open_recoverable_data`.

    Raises:
        DataDirMismatch: the member is running or has no data.
        WalCorruption, NothingToRestore: the store is not intact and cannot be rebuilt from the log and checkpoints.
        OSError: the output file cannot be written, or its directory does not have enough space to rebuild the store.
    """
    with (
        lock_directories(paths),
        snapshot_file(path) as write,
        open_recoverable_data(paths, path.parent, report, progress, min_index) as store,
    ):
        return write(store)


@contextmanager
def snapshot_file(path: Path) -> Iterator[Callable[[LmdbBackend], int]]:
    """Yield a function that writes a store to an etcd snapshot file and returns the file size.

    The file is created at ``path`` only if the operation succeeds.

    Raises:
        OSError: the file cannot be written.
    """
    with unwind_before_dying(), closing(PartialFile(path)) as partial:
        yield lambda store: _write(store, partial.descriptor)
        partial.publish(path)


def _write(backend: LmdbBackend, descriptor: int) -> int:
    """Write the tables followed by their digest, sync the file to disk, and return the file size."""
    pwrite = OSFile(descriptor).pwrite  # Unlike os.pwrite, this fails on a short write.
    with backend.read() as transaction:
        exporting = Export(transaction, pwrite)
        while (size := exporting.step()) is None:
            pass
    digest = hashlib.sha256()
    for offset in range(0, size, _CHUNK_BYTES):
        digest.update(os.pread(descriptor, min(_CHUNK_BYTES, size - offset), offset))
    pwrite(digest.digest(), size)
    os.fsync(descriptor)
    return size + digest.digest_size


def defragment(paths: MemberPaths, progress: Progress = no_progress) -> tuple[int, int]:
    """Defragment a stopped member's store and return the old and new file sizes.

    Raises:
        DataDirMismatch: the member is running or does not exist, or its store cannot be trusted.
        CorruptStore: the store is damaged.
        OSError: there is not enough disk space for a second copy of the store.
    """
    if not exists(paths.store_dir / TABLES_NAME) and not contains_log(str(paths.wal_dir)):
        raise no_log(paths)
    with lock_directories(paths):
        paths.save_store()
        if not lmdb_trust.is_trusted(paths.store_dir, lmdb_trust.trust_token(paths.store_dir)):
            raise DataDirMismatch(
                f"the store in {paths.store_dir} is missing or was not closed before the machine went down. The "
                "store will be rebuilt without free pages the next time the member starts"
            )
        if problem := probe(paths.store_dir, progress):
            raise _corruption_error(paths, problem)
        try:
            with (
                unwind_before_dying(),
                as_owner_of(paths.owned_file(paths.store_dir / TABLES_NAME)),
            ):
                return _shrink(paths.store_dir, progress)
        except lmdb.Error as error:
            if not is_damage(error):
                raise OSError(str(error)) from error
            raise _corruption_error(paths, str(error)) from error


def _corruption_error(paths: MemberPaths, problem: str) -> CorruptStore:
    return CorruptStore(
        f'{paths.store_dir}: {problem}. See "Damaged data" in `zetcd manual troubleshooting`'
    )


def _shrink(store_dir: Path, progress: Progress) -> tuple[int, int]:
    backend = LmdbBackend(store_dir, map_bytes=_MAP_BYTES, has_values=False)
    store = DefragmentableStore(backend, store_dir, _MAP_BYTES)
    try:
        before = store.size().file_bytes
        progress("copying the store", 0, 1)
        store.begin_defragmentation()
        while (failure := store.defragment_step()) is None:
            pass
        if failure:
            raise OSError(failure)
        store.sync()
        progress("copying the store", 1, 1)
        after = store.size().file_bytes
    finally:
        store.close()
    # Mark the new store as cleanly closed, so that it is still trusted after a reboot.
    lmdb_trust.mark_clean(store_dir)
    return before, after
