"""Opens the past state that ``get``, ``log`` and ``revert`` read, which is in an archive or in a snapshot file."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from zetcd.commands.backup.options import (
    ArchiveSource,
    report_point,
    show_progress,
    show_status,
    target_of,
)
from zetcd.errors import InvalidArgument
lazy from zetcd.backup.catalog import naming_other_folders
lazy from zetcd.backup.inspect import PastStore, store_at
lazy from zetcd.backup.points import RestorePoint, RestoreTarget, find
lazy from zetcd.backup.repository import StoredArchive
lazy from zetcd.backup.snapshot_store import snapshot_at
lazy from zetcd.commands.zetcdutl import files
lazy from zetcd.core.etcd_snapshot.bolt import BoltReader

#: The values of the ``--to-…`` and ``--from-…`` options.
Points = dict[str, int | str | None]


def snapshot_of(source: ArchiveSource, points: Points) -> Path | None:
    """Return the snapshot file that the URL argument names, or None if it names an archive."""
    path = Path(source.url)
    # A mistyped file name must not be reported as an archive whose disk is not mounted.
    is_missing = path.suffix == ".db" and "://" not in source.url and not path.exists()
    if not (path.is_file() or is_missing):
        return None
    for name, value in (points | {"cluster": source.cluster or None}).items():
        if value is not None and not name.endswith("_revision"):
            raise InvalidArgument(
                f"--{name.replace('_', '-')} needs an archive, but {path} is a snapshot file, which has no times, "
                "marks or folders: omit it, or select a revision that zetcd backup log shows"
            )
    return path


def revision_in(points: Points, name: str) -> int | None:
    """Return the value of a revision option, or None if it was omitted."""
    return None if points[name] is None else int(str(points[name]))


@contextmanager
def snapshot_reader(path: Path) -> Iterator[BoltReader]:
    """Open a snapshot file. Its digest is verified by the time that it has been imported."""
    try:
        with files.open_snapshot(path, verifies=True) as reader:
            yield reader
    except files.UnreadableFile as error:
        raise InvalidArgument(str(error)) from None


@contextmanager
def snapshot_store(reader: BoltReader, points: Points, scratch: Path | None) -> Iterator[PastStore]:
    """Yield a snapshot's store at the selected revision."""
    with ExitStack() as opened:
        with show_status("reading the snapshot") as progress:
            revision = revision_in(points, "to_revision")
            past = opened.enter_context(snapshot_at(reader, revision, progress, scratch))
        yield past


def point_in(archive: StoredArchive, points: Points) -> tuple[RestoreTarget, RestorePoint]:
    """Return the point that the options ask for, and the archive's match."""
    with naming_other_folders(archive):
        target = target_of("to", points, archive)
        return target, find(archive, target)


@contextmanager
def archived_store(
    archive: StoredArchive, target: RestoreTarget, point: RestorePoint, scratch: Path | None
) -> Iterator[PastStore]:
    """Yield an archive's store at a point."""
    with ExitStack() as opened:
        with naming_other_folders(archive), show_progress() as progress:
            past = opened.enter_context(store_at(archive, point, progress, scratch))
        report_point(target, point, past.revision)
        yield past


@contextmanager
def past_store(
    source: Path | StoredArchive, points: Points, scratch: Path | None
) -> Iterator[PastStore]:
    """Yield the store of a snapshot file or an archive at the selected point."""
    if isinstance(source, Path):
        with snapshot_reader(source) as reader, snapshot_store(reader, points, scratch) as past:
            yield past
    else:
        with archived_store(source, *point_in(source, points), scratch) as past:
            yield past
