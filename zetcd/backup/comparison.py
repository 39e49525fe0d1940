"""Finds where each folder of an archive ends, and how it relates to a member's log. No key is needed.

The terms of encrypted entries cannot be read, but a segment's digest covers them, so the digests are compared instead.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from zetcd.backup.catalog import NamedFolder, decide, exact_name, matching
from zetcd.backup.continuity import ArchiveAhead, HistoryDiverged, LogInfo, compare
from zetcd.backup.listing import list_ranges
from zetcd.backup.repository import StoredArchive
from zetcd.common.scalars import Revision
from zetcd.core.archive.choice import Reason
from zetcd.errors import ZetcdError, cause_of
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.plan import ArchiveEnd, Kinship, end_of
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history


def archive_ends(
    folders: Sequence[NamedFolder],
    found: Candidates,
    local: Candidate | None,
    note: Callable[[str], None],
) -> Iterator[ArchiveEnd]:
    """Yield the end of each folder, and call ``note`` for what cannot be read.

    ``local`` is a member whose log is on this machine.
    """
    chosen = _chosen_beside_own(folders, found)
    for _, archive in folders:
        # A bare cluster id would select another folder once old images have begun one.
        name = exact_name(archive)
        try:
            listing = list_ranges(archive)
            revision = max((each.last_revision for each in listing.restorable), default=0)
            kinship = _kinship(archive, revision, found, local)
            # A choice overrules the order in which histories began, because it may go back to an older one.
            if chosen is not None and kinship in (Kinship.EARLIER, Kinship.LATER):
                if archive is chosen:
                    kinship = Kinship.LATER
                elif chosen.ranked().history == found.history:
                    kinship = Kinship.EARLIER
        except (ZetcdError, OSError) as error:
            note(f"the archive's folder {name}: {cause_of(error)}")
            continue
        for each in listing.damage:
            note(f"part of the archive's folder {name}: {each}")
        for last in listing.restorable[-1:]:
            yield ArchiveEnd(name, kinship, last.last_entry, last.last_revision, last.last_time)


def _chosen_beside_own(folders: Sequence[NamedFolder], found: Candidates) -> StoredArchive | None:
    """Return the folder whose choice stands, if the members' history has a folder too. Errors count as no choice."""
    if len(folders) > 1 and found.history:
        with suppress(ZetcdError, OSError):
            reason, default, _ = decide(folders)
            has_own = any(each.archive.ranked().history == found.history for each in folders)
            if reason is Reason.CHOSEN and has_own:
                return matching(folders, default)[0].archive
    return None


def _kinship(
    archive: StoredArchive, revision: Revision, found: Candidates, local: Candidate | None
) -> Kinship:
    record = archive.records.history()
    history = record.history_id if record else ""
    if f"{archive.cluster_id:x}" == found.cluster_id and history in ("", found.history):
        return _compare_entries(archive, found, local)
    if record is None or local is None or not found.history:
        return Kinship.UNKNOWN
    own = read_history(OSFileSystem(), local.wal_dir)
    # A plan passes over an earlier history, so a start time alone is too little evidence. Even if the clock is behind,
    # a recovery raises the revision above that of its copy.
    is_ahead = 0 < end_of(local).revision < revision
    is_earlier = history == f"{own.parent:016x}" or (
        record.began_ms < own.began_ms and not is_ahead
    )
    return Kinship.EARLIER if is_earlier else Kinship.LATER


def _compare_entries(archive: StoredArchive, found: Candidates, local: Candidate | None) -> Kinship:
    # A damaged log cannot be compared.
    with suppress(ZetcdError):
        try:
            if local is not None:
                log = LogInfo(
                    Path(local.wal_dir), end_of(local).committed, found.history, was_archived=True
                )
                if compare(archive, archive.contents(), log):
                    return Kinship.SAME
        except HistoryDiverged:
            return Kinship.FORK
        except ArchiveAhead:
            pass
    forks = [each for each in archive.ranking() if each.history == found.history]
    return Kinship.UNKNOWN if len(forks) > 1 else Kinship.SAME
