"""``zetcd backup list``: shows what can be restored and which encryption keys are required, as text or JSON."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import dropwhile
from operator import attrgetter

import msgspec

from zetcd.backup.repository import StoredArchive
from zetcd.common.go_text import size_text
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import Contents, RestorableRange, is_broken, spans
from zetcd.core.archive.manifests import KeyPeriod, KeySet, Manifest, needed_keys
from zetcd.core.archive.named_points import NamedPoint
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.ranks import is_disputed
from zetcd.core.archive.segment import Timestamp
from zetcd.core.archive.summary import ArchiveSummary, last_proof
from zetcd.core.archive.times import parse_time, time_text
from zetcd.errors import CorruptArchive


class RestorablePeriod(msgspec.Struct, frozen=True):
    """A continuous range within which the cluster can be restored to any revision or any second."""

    #: The first restorable revision, or 0 if unknown.
    first_revision: Revision
    #: The last revision known to be restorable, or 0 if unknown. Later revisions may also be restorable.
    last_revision: Revision
    #: The earliest restorable time in UTC, or an empty string if unknown.
    first_time: str
    last_time: str
    first_entry: Index
    last_entry: Index

    @property
    def is_one_point(self) -> bool:
        """Whether this range is a single base backup without segments."""
        return self.first_entry == self.last_entry

    def has(self, point: NamedPoint) -> bool:
        """Return whether a mark lies within this range."""
        if point.index:
            return self.first_entry <= point.index <= self.last_entry
        return self.first_revision <= point.revision <= self.last_revision


class RequiredKeys(msgspec.Struct, frozen=True):
    """The encryption keys required to restore any point from ``first_entry`` until the next key change."""

    first_entry: Index
    #: The approximate first revision that requires these keys.
    first_revision: Revision
    #: The disk key ids. A restore requires all of these keys.
    disk_keys: tuple[str, ...]
    #: Groups of recipients. A restore requires the secret key for one recipient from each group.
    recipients: tuple[tuple[str, ...], ...]
    #: False if files written by version 0.2.0 may require additional keys.
    is_complete: bool


class ArchiveListing(msgspec.Struct, frozen=True):
    """A summary of the archive for a single cluster history."""

    cluster_id: str
    bytes: int
    bases: int
    #: The number of archive segments. This field name is part of the `--json` output.
    pieces: int
    #: The daily and weekly base backups, followed by the disjoint restorable ranges, in ascending order.
    restorable: tuple[RestorablePeriod, ...]
    #: The named restore points, keyed by name.
    marks: dict[str, NamedPoint]
    #: Any damage that could be detected without reading the entire archive.
    damage: tuple[str, ...] = ()
    #: Whether an age identity is required to read the archive.
    is_encrypted: bool = False
    summary: ArchiveSummary = ArchiveSummary()
    #: The value of ``--cluster`` that selects this archive.
    name: str = ""
    #: The archive's history id, or an empty string if none is recorded.
    history_id: str = ""
    keys: tuple[RequiredKeys, ...] = ()
    #: When the history was first archived, in UTC, or an empty string if unknown. Pruning does not change it.
    began_time: str = ""


def list_archive(
    archive: StoredArchive, sizes: Mapping[str, int] | None = None, name: str = ""
) -> ArchiveListing:
    """Summarize an archive's contents. Pass ``sizes`` to reuse a recent object listing.

    Raises:
        CorruptArchive, ArchiveMismatch: the archive is unusable.
        OSError: the archive is unreachable.
    """
    sizes = archive.sizes() if sizes is None else sizes
    contents = Contents.of(sizes)
    manifests = archive.records.manifests(contents.bases)
    periods = archive.records.periods(sizes)
    found = describe(archive, sizes, contents)
    ranges = [RestorableRange(each.first_entry, each.last_entry) for each in found.restorable]
    keys = _keys(contents, ranges, manifests, periods)
    return msgspec.structs.replace(found, name=name or archive.name, keys=keys)


def list_ranges(archive: StoredArchive) -> ArchiveListing:
    """Like `list_archive`, but omit the required keys, which cost a request for every base backup."""
    sizes = archive.sizes()
    return describe(archive, sizes, Contents.of(sizes))


def describe(
    archive: StoredArchive, sizes: Mapping[str, int], contents: Contents
) -> ArchiveListing:
    """Summarize the listed objects, except for the keys that they require."""
    record = archive.records.history()
    damage: list[str] = []
    if has_hole := is_broken(contents):
        damage.append("a segment is missing, so later changes cannot be restored")
    restorable = tuple(_restorable(archive, part, span, damage) for span, part in _parts(contents))
    begin = restorable[-1].first_time if restorable and not has_hole else ""
    gaps = len(_ranges(restorable)[1:]) + has_hole
    return ArchiveListing(
        cluster_id=f"{archive.cluster_id:016x}",
        bytes=sum(sizes.values()),
        bases=len(contents.bases),
        pieces=len(contents.segments),
        restorable=restorable,
        marks=archive.named_points(),
        damage=tuple(dict.fromkeys([*damage, *archive.records.damage.values()])),
        is_encrypted=bool(contents.bases or contents.segments)
        and all(each.is_sealed for each in contents.bases)
        and all(each.is_sealed for each in contents.segments),
        summary=ArchiveSummary(
            parse_time(begin, "") // 1000 if begin else 0,
            gaps,
            *last_proof(sizes),
            folder=archive.name,
            is_disputed=is_disputed(archive.ranking()),
        ),
        name=archive.name,
        history_id=record.history_id if record else "",
        began_time=time_text(record.began_ms) if record and record.began_ms else "",
    )


def _ranges(restorable: Sequence[RestorablePeriod]) -> list[RestorablePeriod]:
    """Exclude the daily and weekly base backups, since the pruned periods between them do not count as gaps."""
    return list(dropwhile(lambda each: each.is_one_point, restorable))


def _parts(contents: Contents) -> Iterator[tuple[RestorableRange, Contents]]:
    """Yield each restorable span with its base backups and the segments that end in it."""
    last, index = attrgetter("last"), attrgetter("index")
    ends, bases = sorted(contents.segments, key=last), contents.bases
    for span in spans(contents):
        low, high = span
        segments = ends[bisect_left(ends, low, key=last) : bisect_right(ends, high, key=last)]
        inside = bases[bisect_left(bases, low, key=index) : bisect_right(bases, high, key=index)]
        yield span, Contents(tuple(sorted(segments)), inside)


def _restorable(
    archive: StoredArchive, contents: Contents, span: RestorableRange, damage: list[str]
) -> RestorablePeriod:
    """Describe a restorable span from its own ``contents``, and add any unreadable files to ``damage``."""

    def timestamps_of(segments: Iterable[SegmentName]) -> Iterator[tuple[Timestamp, ...]]:
        for segment in segments:
            try:
                yield archive.description(segment).marks
            except CorruptArchive as error:
                damage.append(error.detail)
            except FileNotFoundError:
                # The segment was just merged or pruned.
                continue

    base = next((each for each in contents.bases if each.index == span.first), None)
    manifest = None if base is None else archive.records.manifest(base)
    begin = _first_revision(archive, base, manifest, damage)
    inside = contents.segments
    times = (
        e.wall_ms
        for timestamps in timestamps_of(inside)
        for e in timestamps
        if e.index >= span.first
    )
    first_ms = (manifest and manifest.time_ms) or next(times, manifest.state_ms if manifest else 0)
    last_ms, revision = 0, 0
    for timestamps in timestamps_of(sorted(inside, key=lambda each: each.last, reverse=True)):
        last_ms = last_ms or timestamps[-1].wall_ms
        if revision := max(each.revision for each in timestamps):
            break
    newest = [each for each in contents.bases if each.index == span.last]
    revision = max([revision, *(e.revision for e in archive.records.manifests(newest).values())])
    # Round up, so that both times are valid values for --to-time.
    ends = (time_text(each + 999) if each else "" for each in (first_ms, last_ms or first_ms))
    last = begin if span.first == span.last else revision
    return RestorablePeriod(
        first_revision=begin,
        last_revision=last,
        first_time=next(ends),
        last_time=next(ends),
        first_entry=span.first,
        last_entry=span.last,
    )


def _first_revision(
    archive: StoredArchive, base: BaseName | None, manifest: Manifest | None, damage: list[str]
) -> Revision:
    try:
        return 1 if base is None else archive.revision_of(base)
    except CorruptArchive as error:
        damage.append(error.detail)
        return 0
    except FileNotFoundError:
        return manifest.revision if manifest else 0


def _keys(
    contents: Contents,
    ranges: Sequence[RestorableRange],
    manifests: Mapping[BaseName, Manifest],
    periods: Sequence[KeyPeriod],
) -> tuple[RequiredKeys, ...]:
    """Return the required encryption keys at each point where they change."""
    starts: dict[Index, tuple[Revision, KeySet | None]] = {}
    if ranges and ranges[0].first == 0:
        starts[0] = (1, KeySet())
    for base in sorted(
        contents.bases, key=lambda e: manifests[e].written_ms if e in manifests else 0
    ):
        manifest = manifests.get(base)
        starts[base.index] = (manifest.revision, manifest.keys) if manifest else (0, None)
    points = {each.first: each.revision + 1 for each in periods}
    points |= {index: revision for index, (revision, _) in starts.items()}
    found: list[RequiredKeys] = []
    start = 0
    for index in sorted(points):
        at = bisect_left(ranges, index, key=attrgetter("last"))
        if at == len(ranges) or index < ranges[at].first:
            continue
        span, start = ranges[at], index if index in starts else start
        # A base backup also covers the entries that directly follow it.
        until = min(index + 1, span.last) if index == start else index
        needed = needed_keys(start, starts[start][1], periods, until)
        revision = max(points[index], found[-1].first_revision if found else 1)
        if not found or needed != (
            found[-1].disk_keys,
            found[-1].recipients,
            found[-1].is_complete,
        ):
            found.append(RequiredKeys(index, revision, *needed))
    return tuple(found)


def text_of(found: Sequence[ArchiveListing]) -> str:
    """Format the listing as text, with one paragraph per archive."""
    return "\n".join(map(_paragraph, found))


def ranges_text(found: ArchiveListing) -> str:
    """Return a one-line description of the time range that an archive covers."""
    if not found.restorable:
        return "nothing can be restored yet"
    return _range_text(found.restorable[0], found.restorable[-1])


def _range_text(first: RestorablePeriod, last: RestorablePeriod) -> str:
    return (
        f"revision {first.first_revision or 'unknown'} to {last.last_revision or 'unknown'}, "
        f"{first.first_time or 'unknown'} to {last.last_time or 'unknown'}"
    )


def _paragraph(found: ArchiveListing) -> str:
    has_disk_keys = any(each.disk_keys for each in found.keys)
    secrecy = "values encrypted with disk keys" if has_disk_keys else "unencrypted"
    counts = f"{_pluralize(found.bases, 'base backup')}, {_pluralize(found.pieces, 'segment')}"
    secrecy = "encrypted" if found.is_encrypted else secrecy
    counts += f", {secrecy}" if found.bases or found.pieces else ""
    lines = [f"cluster {found.name}: {size_text(found.bytes)}, {counts}"]
    ranges = _ranges(found.restorable)
    lines += [
        f"  revision {each.first_revision} only, {each.first_time or 'unknown'}"
        for each in found.restorable[: len(found.restorable) - len(ranges)]
    ]
    for position, each in enumerate(ranges):
        if position:
            before = ranges[position - 1].last_entry
            lines.append(f"  gap: entries {before + 1} to {each.first_entry} are missing")
        lines.append(f"  {_range_text(each, each)}")
    if not found.restorable:
        lines.append("  nothing can be restored yet")
    if any(each.disk_keys or each.recipients for each in found.keys):
        keys = {each.first_revision: _keys_text(each) for each in found.keys}
        lines += [
            (f"  encryption keys needed from revision {revision} onward: {text}")
            for revision, text in keys.items()
        ]
    for name, point in found.marks.items():
        state = "" if any(each.has(point) for each in found.restorable) else ", NOT in the archive"
        lines.append(f"  mark {name}: revision {point.revision}, {point.time}{state}")
    lines.append(f"  {found.summary.proof_text}")
    if found.summary.is_disputed:
        lines.append("  disputed: two clones of this cluster have run at the same time")
    lines += [f"  damaged: {each}" for each in found.damage]
    return "".join(f"{line if line.isprintable() else ascii(line)[1:-1]}\n" for line in lines)


def _pluralize(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _keys_text(keys: RequiredKeys) -> str:
    parts = [f"disk key {each}" for each in keys.disk_keys]
    parts += [f"the secret key for {' or '.join(group)}" for group in keys.recipients]
    if not keys.is_complete:
        parts.append("the keys in use at that time (not recorded)")
    return ", and ".join(parts) or "none"
