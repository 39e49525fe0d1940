"""``zetcd backup now``: creates a base backup from the archive alone, without involving a member.

The base backup is encrypted with the keys currently in use, namely the first disk key and the archive's current
recipients.
"""

from __future__ import annotations

import shutil
from contextlib import closing
from pathlib import Path
from typing import Final, cast

from zetcd.backup.points import RestorePoint
from zetcd.backup.replay import ArchiveReplay, Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import replay_to_point
from zetcd.common.scalars import Revision
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.core.apply.tables import keep_only_key, load_encryption_keys
from zetcd.core.archive.cover import Contents
from zetcd.offline.scratch import scratch_directory
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.runtime.lmdb.encoded_table import ENCRYPTED_TABLES, EncodedTable

#: The maximum number of records and bytes to re-encrypt per transaction.
_RECORDS_PER_STEP: Final = 10_000
_BYTES_PER_STEP: Final = 16 * 1024 * 1024


def current_recipients(archive: StoredArchive) -> tuple[str, ...]:
    """Return the public keys used to encrypt the newest files.

    The result is empty if those files are unencrypted or their keys were not recorded.
    """
    sizes = archive.recent_sizes()
    contents, periods = Contents.of(sizes), archive.records.periods(sizes)
    found = [(each.first - 1, 0, each.keys) for each in periods[-1:]]
    manifests = archive.records.manifests(contents.bases[-2:])
    found += [(base.index, e.written_ms, e.keys) for base, e in manifests.items() if e.keys]
    last = contents.newest
    # Consider a base backup only if there is no newer segment.
    recent = [each for each in found if not each[1] or last is None or each[0] >= last.last]
    return max(recent, key=lambda each: each[:2])[2].recipients if recent else ()


def write_base(
    archive: StoredArchive, point: RestorePoint, scratch: Path | None, progress: Progress
) -> tuple[Revision, int]:
    """Write a base backup and return its revision and size. The restore point must be on an entry boundary.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: see `restore.restore`.
    """
    assert point.revision is None, (
        "the restore point must not be given as a revision, because a revision could fall in the middle of an entry"
    )
    archive.check_store()
    with scratch_directory("base", scratch) as directory:
        store, compacted = directory / "store", directory / "compacted"
        store.mkdir()
        with closing(replay_to_point(archive, point, store, progress)) as replay:
            revision, keys = replay.state.current_revision, replay.backend.keys
            if is_renewed := _use_one_key(replay, progress):
                # Free pages still contain data encrypted with the old keys.
                compacted.mkdir()
                replay.backend.copy(compacted)
        if is_renewed:
            shutil.rmtree(store)
            store = compacted
        files = CheckpointFiles(OSFileSystem(), str(directory / "base"), archive.cluster_id)
        with closing(LmdbBackend(store, map_bytes=MAP_BYTES_MIN, keys=keys)) as backend:
            info = files.make(LmdbSource(backend, map_bytes=MAP_BYTES_MIN))
        return revision, archive.put_base(files, info.name)


def _use_one_key(replay: ArchiveReplay, progress: Progress) -> bool:
    """Re-encrypt all records with the first disk key. Return whether any were unencrypted or used a different key."""
    backend, keys = replay.backend, replay.backend.keys
    with backend.read() as transaction:
        if keys is None or load_encryption_keys(transaction) in ((), (keys.current,)):
            return False
    for table in ENCRYPTED_TABLES:
        start: bytes | None = b""
        while start is not None:
            with backend.write() as writing:
                _, start = cast(EncodedTable, writing.table(table)).reencrypt(
                    start, records_max=_RECORDS_PER_STEP, bytes_max=_BYTES_PER_STEP
                )
            progress(0)
    with backend.write() as writing:
        keep_only_key(writing, keys.current, replay.state.consistent_index)
    return True
