"""Responsible for ``zetcd backup restore``: finds the point that is asked for, and begins a new cluster there."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from zetcd.apply import Identity
from zetcd.archive.cover import Contents, Route, is_broken, route_to, routes
from zetcd.archive.piece import Mark
from zetcd.archive.times import time_text
from zetcd.backup.replay import Progress, Replay
from zetcd.backup.repository import StoredArchive
from zetcd.config import Config
from zetcd.errors import CorruptArchive, NotArchived
from zetcd.offline.restore import founders_of, make_member
from zetcd.runtime.files.disk_errors import no_room
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.scalars import Index, Revision

#: A longer time between two looks at the log is worth a note.
_UNSEEN_MS_MAX = 10_000


@dataclass(frozen=True, slots=True)
class Target:
    """What to restore: the newest state, if it says nothing."""

    revision: Revision | None = None
    wall_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Point:
    """A point that can be restored."""

    route: Route
    index: Index
    #: Stop before the revision after this one; None = do not.
    revision: Revision | None = None
    #: What the user should know of it.
    note: str = ""

    @property
    def token(self) -> str:
        """Part of the new cluster's id: another one than that of the archive's cluster."""
        return f"at-{self.index}" if self.revision is None else f"revision-{self.revision}"


def find(archive: StoredArchive, target: Target) -> Point:
    """Return the point of the archive that a target stands for.

    Raises:
        NotArchived: there is none; the text says what there is.
        CorruptArchive, ArchiveMismatch: the archive cannot be used.
    """
    contents = archive.contents()
    if target.revision is not None:
        return _at_revision(archive, contents, target.revision)
    if target.wall_ms is not None:
        return _at_time(archive, contents, target.wall_ms)
    route = max(routes(contents), key=lambda each: (each.last, each.first), default=None)
    if route is None:
        raise NotArchived("it has no base yet")
    note = "something is missing in the archive, and this is the last state before it"
    return Point(route, route.last, note=note if is_broken(contents) else "")


def _at_revision(archive: StoredArchive, contents: Contents, revision: Revision) -> Point:
    first, damage = 0, None
    for route in routes(contents):
        try:
            # An empty store is at revision 1.
            first = 1 if route.base is None else archive.revision_of(route.base)
        except CorruptArchive as error:
            damage = error
            continue
        if first <= revision:
            return Point(route, route.last, revision)
    if damage is not None:
        raise damage
    raise NotArchived(f"it begins at revision {first}, after revision {revision}")


def _at_time(archive: StoredArchive, contents: Contents, wall_ms: int) -> Point:
    later: Mark | None = None
    damage: CorruptArchive | None = None
    for piece in sorted(contents.pieces, key=lambda each: each.last, reverse=True):
        try:
            marks = archive.description(piece).marks
        except CorruptArchive as error:
            damage = error
            continue
        for mark in reversed(marks):
            if mark.wall_ms > wall_ms:
                later, damage = mark, None
                continue
            route = route_to(contents, mark.index)
            if route is None:
                raise NotArchived(f"the time {time_text(wall_ms)} is in a gap of the archive")
            note = _note(mark, later, wall_ms)
            if later is not None and later.index > route.last:
                note = f"the archive has a gap after {time_text(mark.wall_ms)}: this is the state before the gap"
            if damage is not None:
                note = f"changes after {time_text(mark.wall_ms)} may be missing. {damage}"
            return Point(route, mark.index, note=note)
    if damage is not None:
        raise damage
    begin = "is empty" if later is None else f"begins at {time_text(later.wall_ms)}"
    raise NotArchived(f"it {begin}, after {time_text(wall_ms)}")


def _note(mark: Mark, later: Mark | None, wall_ms: int) -> str:
    """Return what is not sure about the state at a time, between two marks."""
    seen = time_text(mark.wall_ms)
    if later is None:
        return f"the last change in the archive is from {seen}"
    unseen_ms = later.wall_ms - max(later.since_ms, mark.wall_ms)
    if wall_ms < later.since_ms or unseen_ms < _UNSEEN_MS_MAX:
        return ""
    return (
        f"nobody looked at the log between {seen} and {time_text(later.wall_ms)}: this is the state before. "
        f"Changes up to entry {later.index} came in between; --to-revision reaches each of them"
    )


def restore(
    archive: StoredArchive, point: Point, config: Config, bump_revision: int, progress: Progress
) -> Revision:
    """Make the data directory of a new cluster's member; return the revision that it is at, before it is raised.

    Raises:
        DataDirMismatch: the directory cannot be used, or is not empty.
        NotArchived: the archive ends before the revision.
        CorruptArchive, ArchiveMismatch: the archive cannot be used.
        OSError: the disk failed or is full, or the archive cannot be reached.
    """
    reached: Revision = 0

    def fill(tables: Path) -> LmdbBackend:
        nonlocal reached
        replay = replayed(archive, point, tables, progress)
        try:
            reached = replay.state.current_revision
            identity = Identity(config.cluster_id(), config.member_id())
            replay.found(identity, founders_of(config), bump_revision)
        except BaseException:
            replay.close()
            raise
        return replay.backend

    make_member(config, fill)
    return reached


def replayed(archive: StoredArchive, point: Point, directory: Path, progress: Progress) -> Replay:
    """Return the store as it was at a point, made in an empty directory; raises as `restore`."""
    route, replay = begun(archive, point, directory)
    try:
        groups = (piece.entries for piece in archive.pieces(route))
        with naming_the_last_good(replay, point.revision):
            is_whole = replay.advance(groups, point.index, progress)
            _check_end(replay, point, is_whole=is_whole)
        replay.finish_compaction()
    except BaseException:
        replay.close()
        raise
    return replay


def begun(archive: StoredArchive, point: Point, directory: Path) -> tuple[Route, Replay]:
    """Return the store from which a point is reached, and the way from there.

    It is that of the base before, if the nearest one is damaged. Raises as `restore`.
    """
    route = point.route
    while True:
        try:
            if route.base is not None:
                _require_room(directory, archive.info(route.base).trailer.file_bytes)
                archive.write_tables(route.base, directory)
            return route, Replay(directory, archive.cluster_id, revision_max=point.revision)
        except CorruptArchive:
            needed = route.first if point.revision is not None else point.index
            before = (each for each in routes(archive.contents()) if each.first < route.first)
            earlier = next((each for each in before if each.last >= needed), None)
            if earlier is None:
                raise
            route = earlier
            shutil.rmtree(directory)
            directory.mkdir(mode=0o700)


@contextmanager
def naming_the_last_good(replay: Replay, wanted: Revision | None = None) -> Iterator[None]:
    """Say in errors about damage which revision can be restored; none is raised at the ``wanted`` one.

    Raises:
        CorruptArchive: with that revision.
    """
    try:
        yield
    except CorruptArchive as error:
        reached = replay.stored_revision()
        if reached != wanted:
            raise CorruptArchive(
                f"{error.detail}. The last good point before it is revision {reached}: --to-revision {reached}"
            ) from error


def _check_end(replay: Replay, point: Point, *, is_whole: bool) -> None:
    reached = replay.state.current_revision
    if point.revision is not None and reached < point.revision:
        assert is_whole, "a revision is never left out"
        raise NotArchived(f"it ends at revision {reached}, before revision {point.revision}")


def _require_room(directory: Path, base_bytes: int) -> None:
    """Refuse a disk that cannot take the store and the checkpoint that is made of it."""
    room, needed = OSFileSystem().room(str(directory)), 2 * base_bytes
    if room < needed:
        raise no_room(str(directory), needed, room)
