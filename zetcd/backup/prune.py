"""``zetcd backup prune``: removes files that are not needed for restores within the retention period.

Files are removed only after the base backups that replace them have been verified. Nothing is removed if the most
recent trial restore failed.
"""

from __future__ import annotations

import time
from typing import NamedTuple

from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.replay import Progress
from zetcd.backup.repository import StoredArchive
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.manifests import Manifest
from zetcd.core.archive.object_names import BaseName, SegmentName
from zetcd.core.archive.retention import BASES_KEPT, Retention, expired_objects, long_term
from zetcd.core.archive.summary import last_proof, proofs_before
from zetcd.core.archive.times import time_text
from zetcd.errors import CorruptArchive, NotArchived


class PruneResult(NamedTuple):
    """The result of pruning an archive."""

    #: The number of base backups and segments removed.
    files: int = 0
    bytes: int = 0
    #: True if nothing could be removed because the archive has too few base backups.
    has_too_few_bases: bool = False
    #: Marks that can no longer be restored.
    marks: tuple[str, ...] = ()
    #: How many of the removed files were daily or weekly base backups that an earlier pruning run had retained.
    long_term: int = 0


def prune(
    archive: StoredArchive, retention: Retention, now: float, progress: Progress, *, removes: bool
) -> PruneResult:
    """Remove the files that have expired as of ``now`` (Unix time in seconds).

    If ``removes`` is False, the expired files are counted but not removed.

    Base backups are removed before segments, so that all remaining base backups can still be restored if pruning is
    interrupted.

    Raises:
        CorruptArchive: a base backup that would be retained is damaged, or the most recent trial restore failed.
        ArchiveMismatch, OSError: the archive is unusable.
    """
    sizes, cutoff_ms = archive.sizes(), int((now - retention.seconds) * 1000)
    contents = Contents.of(sizes)
    old = _expired_files(archive, contents, cutoff_ms)
    left = contents.bases[len(old.bases) :]
    indexes = sorted({each.index for each in left})[:BASES_KEPT]
    kept = [each for each in left if each.index in indexes]
    manifests = {each: _manifest(archive, contents, each) for each in old.bases}
    spared = long_term({base: each.state_ms for base, each in manifests.items()}, retention)
    gone: tuple[BaseName | SegmentName | str, ...] = (
        *(each for each in old.bases if each not in spared),
        *old.segments,
    )
    if not gone:
        return PruneResult(
            has_too_few_bases=len({each.index for each in contents.bases}) < BASES_KEPT
        )
    _require_no_failed_proof(sizes)
    # Daily and weekly base backups are verified before their segments are removed.
    losing = [each for each in spared if old.segments and each.index + 1 >= old.segments[0].first]
    for base in (*losing, *kept):
        archive.check_base(base, progress)
    marks = _lost_marks(archive, contents, kept[0])
    if removes:
        for base in (*spared, *kept):
            if archive.records.manifest(base) is None:
                archive.records.put_manifest(base, _manifest(archive, contents, base))
        for each in gone + tuple(proofs_before(sizes, cutoff_ms)):
            progress(0)
            archive.remove(each)
    first = contents.segments[0].first if contents.segments else 0
    alone = sum(each.index + 1 < first for each in old.bases if each not in spared)
    return PruneResult(
        len(gone), sum(sizes[str(each)] for each in gone), marks=marks, long_term=alone
    )


def _expired_files(archive: StoredArchive, contents: Contents, cutoff_ms: int) -> Contents:
    """Return the files that are needed only for restoring to a point before the given time."""
    if len(contents.bases) < BASES_KEPT or cutoff_ms < 0:
        return Contents((), ())
    try:
        cutoff = find(archive, RestoreTarget(wall_ms=cutoff_ms), contents)
        return expired_objects(contents, cutoff.index)
    except NotArchived:
        # The cutoff time is before the start of the archive or falls within a gap.
        return Contents((), ())


def _manifest(archive: StoredArchive, contents: Contents, base: BaseName) -> Manifest:
    """Return a base backup's manifest.

    Version 0.2.0 did not write manifests, so for its backups the time is taken from adjacent segments.
    """
    if (found := archive.records.manifest(base)) is not None:
        return found
    time_ms = archive.time_of(base.index, contents)
    later = next((each.first for each in contents.segments if each.first > base.index), 0)
    try:
        revision = archive.revision_of(base)
    except CorruptArchive:
        revision = 0
    last = contents.newest.last if contents.newest else 0
    written_ms = time_ms or archive.time_of(later, contents) or archive.time_of(last, contents)
    return Manifest(revision, time_ms, written_ms or time.time_ns() // 1_000_000)


def _require_no_failed_proof(names: dict[str, int]) -> None:
    seconds, revision = last_proof(names)
    if seconds and not revision:
        raise CorruptArchive(
            f"nothing was removed, because the last trial restore failed at {time_text(seconds * 1000)} and the "
            "older files may be the only intact ones. Fix the cause, then run zetcd backup prove"
        )


def _lost_marks(archive: StoredArchive, contents: Contents, oldest: BaseName) -> tuple[str, ...]:
    """Return the named restore points that will be lost because they predate the oldest remaining base backup."""
    points = archive.named_points()
    if not points:
        return ()
    first = contents.segments[0].first if contents.segments else 0
    revision = archive.revision_of(oldest)
    return tuple(
        name
        for name, each in points.items()
        if (first <= each.index < oldest.index if each.index else each.revision < revision)
    )
