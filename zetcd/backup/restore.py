"""``zetcd backup restore``: rebuilds the store at a point in time, and bootstraps a new cluster from it."""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from zetcd.backup.points import RestorePoint
from zetcd.backup.replay import ArchiveReplay, Progress, disk_keys
from zetcd.backup.repository import StoredArchive
from zetcd.common.revisions import Recovery
from zetcd.common.scalars import Revision
from zetcd.config import Config
from zetcd.core.apply import Identity
from zetcd.core.archive.cover import RestoreChain, restore_chains
from zetcd.errors import ArchiveMismatch, CorruptArchive, MissingEncryptionKey, NotArchived
from zetcd.offline.recovery import Outcome
from zetcd.offline.restore import initial_members_of, make_member
from zetcd.offline.scratch import advise_on_full_disk
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend

_ADVICE: Final = "make room for twice the size of the store, then run the command again"


def restore(
    archive: StoredArchive,
    point: RestorePoint,
    config: Config,
    recovery: Recovery,
    progress: Progress,
) -> Outcome:
    """Create the data directory for a member of a new cluster.

    Raises:
        DataDirMismatch: the directory is unusable or not empty.
        NotArchived: the archive ends before the requested revision, or has a gap before its latest state.
        CorruptArchive, ArchiveMismatch: the archive is unusable.
        OSError: the disk has failed or is full, or the archive is unreachable.
    """

    def fill(tables: Path) -> LmdbBackend:
        with advise_on_full_disk(tables, _ADVICE):
            _require_space_for_member(archive, point, tables)
            replay = replay_to_point(archive, point, tables, progress)
        try:
            identity = Identity(config.cluster_id(), config.member_id())
            replay.bootstrap(identity, initial_members_of(config))
        except BaseException:
            replay.close()
            raise
        return replay.backend

    record = archive.records.history()
    parent = int(record.history_id, 16) if record else 0
    return make_member(config, fill, parent=parent, recovery=recovery).outcome


def replay_to_point(
    archive: StoredArchive, point: RestorePoint, directory: Path, progress: Progress
) -> ArchiveReplay:
    """Rebuild the store as of a restore point, in an empty directory. Raises the same errors as `restore`."""
    if point.shortfall is not None:
        point.shortfall.refuse()
    route, replay = begin_restore(archive, point, directory, progress)
    try:
        groups = (segment.entries for segment in archive.segments(route, point.index))
        with annotate_last_good(replay, point.revision):
            is_whole = replay.advance(groups, point.index, progress)
            _check_end(replay, point, is_whole=is_whole)
        replay.finish_compaction()
    except BaseException:
        replay.close()
        raise
    return replay


def begin_restore(
    archive: StoredArchive, point: RestorePoint, directory: Path, progress: Progress
) -> tuple[RestoreChain, ArchiveReplay]:
    """Create the initial store for a restore, and return it with the `RestoreChain` (base backup and segments) to use.

    If the nearest base backup is damaged or its key is unavailable, an earlier one is used. Raises the same errors as
    `restore`.
    """
    try:
        return point.route, open_initial_store(
            archive, point.route, directory, point.revision, progress
        )
    except (CorruptArchive, ArchiveMismatch, MissingEncryptionKey) as error:
        first = point.route.first
        needed = first if point.revision is not None else point.index
        # Earlier segments require the same keys or older ones. If a key is missing, the only fallback is therefore
        # another copy of this base backup.
        lowest = 0 if isinstance(error, CorruptArchive) else first
        for route in restore_chains(archive.contents()):
            if lowest <= route.first <= first and route.last >= needed and route != point.route:
                shutil.rmtree(directory)
                directory.mkdir(mode=0o700)
                with suppress(CorruptArchive, ArchiveMismatch, MissingEncryptionKey):
                    replay = open_initial_store(archive, route, directory, point.revision, progress)
                    if isinstance(error, CorruptArchive):
                        archive.note(f"skipped a damaged base backup: {error.detail}")
                    return route, replay
        raise


def open_initial_store(
    archive: StoredArchive,
    route: RestoreChain,
    directory: Path,
    revision_max: Revision | None,
    progress: Progress,
) -> ArchiveReplay:
    """Create the initial store for ``route`` in an empty directory. Raises the same errors as `restore`."""
    key_file = archive.keys.disk_key_file
    if route.base is not None:
        _require_disk_space(directory, archive.info(route.base).store_bytes)
        archive.write_tables(route.base, directory, disk_keys(key_file), progress)
    return ArchiveReplay(
        directory, archive.cluster_id, revision_max=revision_max, key_file=key_file
    )


@contextmanager
def annotate_last_good(replay: ArchiveReplay, wanted: Revision | None = None) -> Iterator[None]:
    """Add the last good revision to any `CorruptArchive` error. Damage after the ``wanted`` revision is ignored.

    Raises:
        CorruptArchive: the archive is damaged. The message includes the last good revision.
    """
    try:
        yield
    except CorruptArchive as error:
        reached = replay.stored_revision()
        if reached != wanted:
            raise CorruptArchive(
                f"{error.detail}. The last good revision before the damage is {reached}: use --to-revision {reached}"
            ) from error
    except ArchiveMismatch, MissingEncryptionKey:
        # Restoring the last revision before a key change must work without the new key.
        if replay.stored_revision() != wanted:
            raise


def _check_end(replay: ArchiveReplay, point: RestorePoint, *, is_whole: bool) -> None:
    reached = replay.state.current_revision
    if point.shortfall is not None:
        point.shortfall.refuse(reached)
    if point.revision is not None and reached < point.revision:
        if not is_whole:
            raise NotArchived(
                f"revision {point.revision} was skipped by a recovery. The closest earlier revision is "
                f"{reached}: use --to-revision {reached}"
            )
        raise NotArchived(
            f"revision {point.revision} is not available, because the archive ends at revision {reached} or has "
            "a gap there: run zetcd backup list to see what can be restored"
        )


def _require_space_for_member(archive: StoredArchive, point: RestorePoint, directory: Path) -> None:
    """Raise an error if there is not enough disk space for the store and its checkpoint."""
    # `begin_restore` handles a base backup that is unusable.
    with suppress(CorruptArchive, ArchiveMismatch):
        if point.route.base is not None:
            _require_disk_space(directory, 2 * archive.info(point.route.base).store_bytes)


def _require_disk_space(directory: Path, needed: int) -> None:
    free = OSFileSystem().free_bytes(str(directory))
    if free < needed:
        reason = f"{os.strerror(errno.ENOSPC)}: at least {needed} bytes are required, but only {free} are free"
        raise OSError(errno.ENOSPC, reason, str(directory))
