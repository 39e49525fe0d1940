"""Responsible for ``zetcd backup now``: makes a base of what an archive has, without a member.

Restores then begin there, and what is older can go. Members write bases themselves only when there is much behind the
last one.
"""

from __future__ import annotations

import tempfile
from contextlib import closing
from pathlib import Path

from zetcd.backup.replay import Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import Point, replayed
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.scalars import Revision


def write_base(
    archive: StoredArchive, point: Point, scratch: Path | None, progress: Progress
) -> tuple[Revision, int]:
    """Write a base for a point, which is one between two entries; return its revision and its bytes.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: as `restoring.restore`.
    """
    assert point.revision is None, "a revision may be in the middle of an entry"
    with tempfile.TemporaryDirectory(prefix="zetcd-base-", dir=scratch) as name:
        store = Path(name) / "store"
        store.mkdir()
        with closing(replayed(archive, point, store, progress)) as replay:
            files = CheckpointFiles(OSFileSystem(), str(Path(name) / "base"), archive.cluster_id)
            info = files.make(LmdbSource(replay.backend, map_bytes=MAP_BYTES_MIN))
            return replay.state.current_revision, archive.put_base(files, info.name)
