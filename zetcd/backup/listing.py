"""Responsible for ``zetcd backup list``: what can be restored, for people and as JSON."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from zetcd.archive.cover import Contents, Span, is_broken, spans
from zetcd.archive.named_points import NamedPoint
from zetcd.archive.object_names import PieceName
from zetcd.archive.piece import Mark
from zetcd.archive.summary import Summary, last_proof
from zetcd.archive.times import parse_time, time_text
from zetcd.backup.repository import StoredArchive
from zetcd.ctl.go_text import size_text
from zetcd.errors import CorruptArchive
from zetcd.scalars import Index, Revision


class Restorable(msgspec.Struct, frozen=True):
    """Every revision and every second from one point to another."""

    #: 0 = it is not known.
    first_revision: Revision
    #: The last one that is known; there may be some more. 0 = none is known.
    last_revision: Revision
    #: In UTC; empty = it is not known.
    first_time: str
    last_time: str
    first_entry: Index
    last_entry: Index


class Listed(msgspec.Struct, frozen=True):
    """The archive of one cluster."""

    cluster_id: str
    bytes: int
    bases: int
    pieces: int
    #: Ascending; between two of them there is a gap.
    restorable: tuple[Restorable, ...]
    #: Points with a name.
    marks: dict[str, NamedPoint]
    #: What is wrong, as far as it can be seen without reading everything.
    damage: tuple[str, ...] = ()
    #: None of it can be read without a key.
    is_encrypted: bool = False
    summary: Summary = Summary()


def listed(archive: StoredArchive) -> Listed:
    """Return what an archive has.

    Raises:
        CorruptArchive, ArchiveMismatch: it cannot be used.
        OSError: it cannot be reached.
    """
    sizes = archive.sizes()
    contents = Contents.of(sizes)
    damage: list[str] = []
    if has_hole := is_broken(contents):
        damage.append("something is missing, and what follows it cannot be restored")
    restorable = tuple(_restorable(archive, contents, span, damage) for span in spans(contents))
    begin = restorable[-1].first_time if restorable and not has_hole else ""
    gaps = len(restorable[1:]) + has_hole
    return Listed(
        f"{archive.cluster_id:016x}",
        sum(sizes.values()),
        len(contents.bases),
        len(contents.pieces),
        restorable,
        archive.named_points(),
        tuple(dict.fromkeys(damage)),
        all(each.is_sealed for each in contents.bases)
        and all(each.is_sealed for each in contents.pieces),
        Summary(parse_time(begin, "") // 1000 if begin else 0, gaps, *last_proof(sizes)),
    )


def _restorable(
    archive: StoredArchive, contents: Contents, span: Span, damage: list[str]
) -> Restorable:
    """Return what is known of a span; add to ``damage`` what cannot be read."""

    def marks_of(pieces: Iterable[PieceName]) -> Iterator[tuple[Mark, ...]]:
        for piece in pieces:
            try:
                yield archive.description(piece).marks
            except CorruptArchive as error:
                damage.append(error.detail)

    base = next((each for each in contents.bases if each.index == span.first), None)
    inside = [each for each in contents.pieces if span.first < each.last <= span.last]
    first = next((marks[0] for marks in marks_of(inside)), None)
    last: Mark | None = None
    revision: Revision = 0
    for marks in marks_of(sorted(inside, key=lambda each: each.last, reverse=True)):
        last = last or marks[-1]
        revision = max(each.revision for each in marks)
        if revision:
            break
    begin: Revision = 1
    try:
        if base is not None:
            begin = archive.revision_of(base)
    except CorruptArchive as error:
        begin = 0
        damage.append(error.detail)
    return Restorable(
        begin,
        revision,
        # Rounded up, so that --to-time reaches both ends.
        "" if first is None else time_text(first.wall_ms + 999),
        "" if last is None else time_text(last.wall_ms + 999),
        span.first,
        span.last,
    )


def text_of(found: Sequence[Listed]) -> str:
    """Return a paragraph for each cluster."""
    return "\n".join(map(_paragraph, found))


def _paragraph(found: Listed) -> str:
    secrecy = "encrypted" if found.is_encrypted else "in clear"
    lines = [
        f"cluster {found.cluster_id}: {size_text(found.bytes)}, {found.bases} bases, {found.pieces} pieces, {secrecy}"
    ]
    for position, each in enumerate(found.restorable):
        if position:
            before = found.restorable[position - 1].last_entry
            lines.append(f"  gap: entries {before + 1} to {each.first_entry} are missing")
        last = each.last_revision or "unknown"
        lines.append(
            f"  revision {each.first_revision or 'unknown'} to {last}, {each.first_time or 'unknown'} to "
            f"{each.last_time or 'unknown'}"
        )
    if not found.restorable:
        lines.append("  nothing can be restored yet")
    lines += [
        f"  mark {name}: revision {each.revision}, {each.time}"
        for name, each in found.marks.items()
    ]
    lines.append(f"  {found.summary.proof_text}")
    lines += [f"  damaged: {each}" for each in found.damage]
    return "".join(f"{line}\n" for line in lines)
