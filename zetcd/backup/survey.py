"""Reads what an archiver needs to know about its whole archive, without touching the archiver's state.

Listing an old archive takes many seconds, so `survey` runs in a thread while new changes are archived.
"""

from __future__ import annotations

from typing import NamedTuple

from zetcd.backup.listing import ArchiveListing, describe
from zetcd.backup.repository import StoredArchive
from zetcd.common.scalars import Index
from zetcd.core.archive.cover import Contents


class Survey(NamedTuple):
    """A complete listing of an archive, which may be outdated by the time it is used."""

    #: The last entry that had been archived when the listing began.
    archived: Index
    sizes: dict[str, int]
    contents: Contents
    listing: ArchiveListing
    #: See `ArchiveSummary.needs_choice`.
    needs_choice: bool = False

    @property
    def lacks_entries(self) -> bool:
        """Whether an entry that had been archived before the listing can no longer be restored."""
        return max((each.last_entry for each in self.listing.restorable), default=0) < self.archived


def survey(archive: StoredArchive, archived: Index) -> Survey:
    """List an archive that should reach the entry ``archived``. Raises the same errors as `list_archive`."""
    # If this member is down or lagging, the other archivers may have pruned everything up to its last entry.
    known = max([archived, *(each.index for each in Contents.of(archive.sizes("base/")).bases)])
    sizes = archive.sizes()
    contents = Contents.of(sizes)
    # A listing can miss a file that is written meanwhile and yet include a later one, which would look like a gap.
    settled = Contents(
        tuple(each for each in contents.segments if each.first <= known),
        tuple(each for each in contents.bases if each.index <= known),
    )
    return Survey(archived, sizes, contents, describe(archive, sizes, settled))
