"""Resolves a revision, a time or a name to a restore point, and reports how precise the match is."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from zetcd.backup.repository import StoredArchive
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import (
    Contents,
    RestoreChain,
    chain_to,
    is_broken,
    restore_chains,
    spans,
)
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.segment import Timestamp
from zetcd.core.archive.times import time_text
from zetcd.errors import ArchiveMismatch, CorruptArchive, NotArchived

#: Warn the user if the requested time is more than this long after the last successful poll. Polls run once per second.
_POLL_GAP_MS_MAX: Final = 3000
#: The number of extra segments to read after a binary search, because segments from different members overlap and the
#: members' clocks differ.
_SEGMENTS_AHEAD: Final = 16


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    """The point that the user asked to restore to. If no field is set, the latest state is restored."""

    revision: Revision | None = None
    wall_ms: int | None = None
    #: The index of the last entry to restore. If this is 0 and ``revision`` is set, the restore stops just before the
    #: revision that follows ``revision``.
    index: Index = 0
    #: The user's command, which a `Shortfall` repeats.
    command: str = field(default="", compare=False)


class Shortfall(NamedTuple):
    """Why the last restorable point is not the latest state, or the time, that was asked for."""

    #: The revision at that point, or 0 if only a replay can tell.
    revision: Revision
    #: What lies beyond the gap, as the end of a sentence.
    beyond: str
    #: The command that asked, if it is known.
    command: str
    #: What is wrong with the next segment, or "" if it is missing.
    damage: str = ""

    def refuse(self, replayed: Revision = 0) -> None:
        """Raise `NotArchived` or `CorruptArchive` with the way to accept the loss, as soon as the revision is known."""
        if not (revision := replayed or self.revision):
            return
        option = f"--to-revision {revision}"
        text = (
            f"so a restore ends at revision {revision}, but {self.beyond}. To accept the loss of the later changes, "
            f"try again with {option}"
        )
        if self.damage:
            raise CorruptArchive(f"{self.damage}, {text}")
        command = f"\n  {self.command} {option}" if self.command else ""
        raise NotArchived(f"a segment is missing, {text}{command}")


@dataclass(frozen=True, slots=True)
class RestorePoint:
    """A point in the archive that the store can be restored to."""

    route: RestoreChain
    index: Index
    #: The last revision to restore, or None for no limit.
    revision: Revision | None = None
    #: A message to show the user about this restore point.
    note: str = ""
    #: If this is set, the point must not be restored.
    shortfall: Shortfall | None = None

    @property
    def token(self) -> str:
        """A cluster token that gives the new cluster a different id from the archived cluster."""
        return f"at-{self.index}" if self.revision is None else f"revision-{self.revision}"


def find(
    archive: StoredArchive, target: RestoreTarget, contents: Contents | None = None
) -> RestorePoint:
    """Resolve a target to a restore point in the archive. Pass ``contents`` to reuse a complete listing.

    Raises:
        NotArchived: the target is not in the archive. The error message lists what can be restored.
        CorruptArchive, ArchiveMismatch: the archive is unusable.
    """
    if contents is None:
        contents = archive.recent_contents() if target == RestoreTarget() else archive.contents()
    if target.revision is not None:
        return _at_revision(archive, contents, target.revision, target.index)
    if target.wall_ms is not None:
        return _at_time(archive, contents, target.wall_ms, target.command)
    if target.index:
        if (found := chain_to(contents, target.index)) is None:
            there = ", ".join(f"{each.first} to {each.last}" for each in spans(contents))
            raise NotArchived(
                f"entry {target.index} is not in the archive; available entries: {there or 'none'}"
            )
        return RestorePoint(found, target.index)
    route = max(restore_chains(contents), key=lambda each: (each.last, each.first), default=None)
    if route is None:
        raise NotArchived("the archive has no base backup yet")
    newest = contents.newest
    if newest is None or not is_broken(contents):
        return RestorePoint(route, route.last)
    beyond = f"the archive continues to {_end_of(archive, newest)}"
    return _last_good(archive, route, route.last, Shortfall(0, beyond, target.command))


def _last_good(
    archive: StoredArchive, route: RestoreChain, index: Index, shortfall: Shortfall
) -> RestorePoint:
    """Return the point before a missing or damaged segment, which can be listed but not restored."""
    with suppress(CorruptArchive):
        known = newest_known(
            archive, route._replace(segments=[e for e in route.segments if e.first <= index])
        )
        shortfall = shortfall._replace(revision=known.revision if known.index == index else 0)
    state = "damaged in" if shortfall.damage else "missing from"
    note = f"a segment is {state} the archive, so the last state before the gap is used"
    return RestorePoint(route, index, note=note, shortfall=shortfall)


def newest_known(archive: StoredArchive, route: RestoreChain) -> Timestamp:
    """Return the latest entry of ``route`` whose revision is known without performing a restore."""
    for segment in reversed(route.segments):
        for known in reversed(archive.description(segment).marks):
            if known.revision and known.index >= route.first:
                return known
    return Timestamp(
        0, 0, route.first, 1 if route.base is None else archive.revision_of(route.base)
    )


def _end_of(archive: StoredArchive, segment: SegmentName) -> str:
    entry = f"log entry {segment.last}"
    try:
        last = archive.description(segment).marks[-1]
    except CorruptArchive, ArchiveMismatch, FileNotFoundError:
        return entry
    return f"{f'revision {last.revision}' if last.revision else entry} at {time_text(last.wall_ms)}"


def _at_revision(
    archive: StoredArchive, contents: Contents, revision: Revision, index: Index
) -> RestorePoint:
    first, damage = 0, None
    for route in restore_chains(_without_later_bases(archive, contents, revision)):
        try:
            # An empty store is at revision 1.
            first = 1 if route.base is None else archive.revision_of(route.base)
        except CorruptArchive as error:
            damage = error
            continue
        if first > revision or 0 < index < route.first:
            continue
        if route.last < index:
            raise NotArchived(
                f"the mark is at entry {index}, but the archived entries leading up to it stop at entry "
                f"{route.last}: the missing entries either have not been archived yet or have been pruned"
            )
        return RestorePoint(route, index or route.last, revision)
    if damage is not None:
        raise damage
    if not first:
        raise NotArchived("the archive has no base backup yet")
    if first <= revision:
        raise NotArchived(
            f"the mark predates the start of the archive; try --to-revision {revision}"
        )
    raise NotArchived(f"revision {revision} is too old: the archive begins at revision {first}")


def _without_later_bases(
    archive: StoredArchive, contents: Contents, revision: Revision
) -> Contents:
    """Find a base backup that is just beyond ``revision`` by binary search, and omit the later ones."""

    def revision_of(base: BaseName) -> Revision:
        try:
            return archive.revision_of(base)
        except CorruptArchive, ArchiveMismatch, FileNotFoundError:
            # An unreadable base backup rules out none of the later ones.
            return 0

    end = bisect_right(contents.bases, revision, key=revision_of) + 1
    return contents._replace(bases=contents.bases[:end])


def _at_time(
    archive: StoredArchive, contents: Contents, wall_ms: int, command: str
) -> RestorePoint:
    later: Timestamp | None = None
    damage: CorruptArchive | None = None
    shortfall = Shortfall(
        0, f"later changes may have been made before {time_text(wall_ms)}", command
    )
    for timestamp in _timestamps_backwards(archive, contents.segments, wall_ms):
        if isinstance(timestamp, CorruptArchive):
            damage = timestamp
        elif timestamp.wall_ms > wall_ms:
            later, damage = timestamp, None
        elif (route := chain_to(contents, timestamp.index)) is not None:
            is_cut = damage is not None or (later is not None and later.index > route.last)
            # `list` and `log` round a change's time up to the second, and that time must select the change.
            if not is_cut or wall_ms <= timestamp.wall_ms + 999:
                return RestorePoint(route, timestamp.index, note=_note(timestamp, later, wall_ms))
            if _bases_until(archive, contents, wall_ms, after=route.last):
                return _at_base(archive, contents, wall_ms, later, shortfall)
            shortfall = shortfall._replace(damage=damage.detail if damage else "")
            return _last_good(archive, route, timestamp.index, shortfall)
        elif ends := [e.last for e in spans(contents) if e.first < e.last < timestamp.index]:
            route = chain_to(contents, ends[-1])
            assert route is not None, "the end of a restorable range must be restorable"
            return _last_good(archive, route, ends[-1], shortfall)
        else:
            break
    if damage is not None:
        raise damage
    return _at_base(archive, contents, wall_ms, later, shortfall)


def _timestamps_backwards(
    archive: StoredArchive, segments: Sequence[SegmentName], wall_ms: int
) -> Iterator[Timestamp | CorruptArchive]:
    """Yield timestamps in reverse order, starting shortly after ``wall_ms``.

    For a damaged segment, yield the error instead.
    """

    def begins_ms(segment: SegmentName) -> int:
        try:
            return archive.description(segment).marks[0].wall_ms
        except CorruptArchive:
            return 0

    ordered = sorted(segments, key=lambda each: (each.last, -each.first))
    end = bisect_right(ordered, wall_ms, key=begins_ms) + _SEGMENTS_AHEAD
    for segment in reversed(ordered[:end]):
        try:
            yield from reversed(archive.description(segment).marks)
        except CorruptArchive as error:
            yield error


def _bases_until(
    archive: StoredArchive, contents: Contents, wall_ms: int, after: Index = -1
) -> list[BaseName]:
    """Return the base backups beyond the entry ``after`` that contain no change made after the given time."""
    manifests = archive.records.manifests(each for each in contents.bases if each.index > after)
    return [base for base, each in manifests.items() if each.state_ms <= wall_ms]


def _at_base(
    archive: StoredArchive,
    contents: Contents,
    wall_ms: int,
    later: Timestamp | None,
    shortfall: Shortfall,
) -> RestorePoint:
    """Return the newest base backup before the given time, for use when no segment covers it."""
    manifests = archive.records.manifests(contents.bases)
    if not (older := _bases_until(archive, contents, wall_ms)):
        begins = [each.state_ms for each in manifests.values()] + ([later.wall_ms] if later else [])
        if not begins:
            raise NotArchived("the archive has no timestamps: use --to-revision")
        raise NotArchived(
            f"{time_text(wall_ms)} is too early: the archive begins at {time_text(min(begins) + 999)}, "
            "so name that time or a later one"
        )
    base = older[-1]
    manifest, route = manifests[base], chain_to(contents, base.index)
    assert route is not None, "the archive must be restorable to the index of a base backup"
    # Pruning removes segments only from the start of the log, and keeps those after the newest base backup.
    is_missing = (
        any(each.last <= base.index for each in contents.segments) or base == contents.bases[-1]
    )
    is_cut = (
        is_missing and not route.segments and any(e.last > base.index for e in contents.segments)
    )
    if is_cut and wall_ms > manifest.state_ms + 999:
        return _last_good(archive, route, base.index, shortfall)
    note = (
        "only base backups are retained for that period: using the base backup from "
        f"{time_text(manifest.state_ms)}, which does not include later changes"
    )
    if later is not None and route.segments and manifest.time_ms:
        note = _note(Timestamp(0, manifest.time_ms, base.index), later, wall_ms)
    return RestorePoint(route, base.index, note=note)


def _note(timestamp: Timestamp, later: Timestamp | None, wall_ms: int) -> str:
    """Return a note explaining what may be missing when restoring to a time between two timestamps."""
    if later is None:
        return (
            f"the most recent change in the archive was recorded at {time_text(timestamp.wall_ms)}"
        )
    exact_ms = later.since_ms or timestamp.wall_ms
    if wall_ms - exact_ms <= _POLL_GAP_MS_MAX:
        return ""
    return (
        f"changes from the last {(wall_ms - exact_ms + 999) // 1000} s before the requested time may be missing. "
        f"The archiver or its member was down or lagging between {time_text(exact_ms)} and "
        f"{time_text(later.wall_ms)}. Use zetcd backup log to list the later revisions, then select one with "
        "--to-revision"
    )
