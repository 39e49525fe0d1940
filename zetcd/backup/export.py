"""``zetcd backup export``: exports a restore point as an etcd-compatible snapshot file."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from zetcd.backup.points import RestorePoint
from zetcd.backup.replay import Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import replay_to_point
from zetcd.common.scalars import Revision
from zetcd.offline.scratch import scratch_directory
from zetcd.offline.stopped import snapshot_file


def export(
    archive: StoredArchive,
    point: RestorePoint,
    file: Path,
    progress: Progress,
    scratch: Path | None = None,
) -> tuple[Revision, int]:
    """Write the snapshot file, and return its revision and its size in bytes.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch: see `restore.restore`.
        OSError: the file cannot be written, or there is not enough space for a temporary store.
    """
    with (
        snapshot_file(file) as write,
        scratch_directory("export", scratch or file.parent) as directory,
        closing(replay_to_point(archive, point, directory, progress)) as replay,
    ):
        replay.clear_alarms()
        return replay.state.current_revision, write(replay.backend)
