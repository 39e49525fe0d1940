"""Responsible for ``zetcd backup prune``: removes what nobody needs any more, the oldest first."""

from __future__ import annotations

from zetcd.archive.cover import Contents
from zetcd.archive.object_names import BaseName, PieceName
from zetcd.archive.retention import BASES_KEPT, dispensable
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import Target, find
from zetcd.errors import NotArchived


def prunable(archive: StoredArchive, wall_ms: int) -> tuple[BaseName | PieceName, ...]:
    """Return what may go if everything from a time on must stay restorable.

    Bases come first: whatever has gone when this is interrupted, the rest can be restored.

    Raises:
        CorruptArchive, ArchiveMismatch, OSError: the archive cannot be used.
    """
    contents = archive.contents()
    if not contents.bases:
        return ()
    try:
        keep_from = find(archive, Target(wall_ms=wall_ms)).index
    except NotArchived:
        # The archive is younger, or the time is in a gap.
        return ()
    gone: Contents = dispensable(contents, keep_from)
    if gone.bases or gone.pieces:
        for base in contents.bases[len(gone.bases) :][:BASES_KEPT]:
            _check(archive, base)
    return (*gone.bases, *gone.pieces)


def _check(archive: StoredArchive, base: BaseName) -> None:
    """Read a base that restores will depend on. Without its key, only its index and length can be checked."""
    if base.is_sealed and archive.keys.unseal is None:
        archive.revision_of(base)
        return
    for _ in archive.base_slices(base):
        pass
