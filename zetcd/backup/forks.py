"""Chooses the archive folder for a log whose disk may have been cloned.

A cloned disk looks identical to the original, so the archiver compares log entries to tell them apart. If a folder
contains entries that this cluster has not committed, the archiver switches to a new folder. `zetcd.core.archive.choice`
then decides which folder to restore from.
"""

from __future__ import annotations

import time
from enum import Enum, auto

import structlog

from zetcd.backup.continuity import HistoryDiverged, LogInfo, archive_to_continue, compare
from zetcd.backup.repository import StoredArchive
from zetcd.core.archive.cover import restore_chains
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.ranks import (
    RankedFolder,
    dispute_name,
    is_disputed,
    next_rank,
    next_suffix,
)
from zetcd.errors import ArchiveMismatch


class _Match(Enum):
    """The outcome of comparing a folder with a log."""

    SAME = auto()
    DIFFERENT = auto()
    #: The folder and the log have no entries in common, because the folder belongs to a new fork and is still being
    #: populated.
    UNFILLED = auto()
    #: The folder and the log have no entries in common, because the log starts after the folder's last entry.
    UNKNOWN = auto()


def has_forked(ranking: list[RankedFolder], history: str) -> bool:
    """Return whether a history has forked."""
    return any(each.fork_index and each.history == history for each in ranking)


def folder_for(archive: StoredArchive, log: LogInfo, *, without: str = "") -> StoredArchive:
    """Return the folder that a log should be archived to, creating a new one if necessary.

    Args:
        archive: any folder that belongs to the log's cluster.
        log: the member's log.
        without: the name of a folder to skip, because it is known to belong to a different fork.

    Raises:
        MemberNotReady: the folder cannot be determined until the member makes progress.
        ArchiveMismatch: a new folder is required, but the credentials do not allow creating one.
        OSError: the archive is unreachable.
    """
    if not log.history:
        return archive_to_continue(archive, log)
    ranking = archive.ranking(log.history)
    if has_forked(ranking, log.history):
        return _find_fork(archive, ranking, log, without) or _new_fork(archive, ranking, log)
    only = archive_to_continue(archive.of_history(""), log)
    if only.name == without or _match(only, log) is _Match.DIFFERENT:
        return _new_fork(archive, ranking, log)
    return only


def _find_fork(
    archive: StoredArchive, ranking: list[RankedFolder], log: LogInfo, without: str
) -> StoredArchive | None:
    """Find the folder that matches this log.

    Try the folder where the log was last archived, then the current folder, then the rest.
    """
    own = [each for each in reversed(ranking) if each.history == log.history]
    folders = {each: archive.of_history(each.suffix) for each in own}
    last = next((each for each in own if folders[each].name == log.folder), None)
    fits: dict[RankedFolder | None, _Match] = {}
    for ranked in sorted(own, key=lambda each: each != last):
        folder = folders[ranked]
        fit = fits[ranked] = (
            _Match.DIFFERENT if folder.name == without else _match(folder, log, ranked)
        )
        if fit is _Match.SAME or (fit is _Match.UNFILLED and ranked == last):
            return folder
    # No folder could be matched by comparing entries. This can happen after the member receives a snapshot, in which
    # case it belongs to the fork that is known to be active. However, a log that has moved out of its history's
    # original folder never moves back.
    would_return = last is not None and not own[0].fork_index
    likely = last if is_disputed(ranking) or would_return else own[0]
    if likely and fits[likely] is _Match.UNKNOWN and fits.get(last) is not _Match.DIFFERENT:
        return folders[likely]
    return next((folders[each] for each in own if fits[each] is _Match.UNFILLED), None)


def _match(folder: StoredArchive, log: LogInfo, ranked: RankedFolder | None = None) -> _Match:
    contents = folder.contents()
    try:
        if compare(folder, contents, log):
            return _Match.SAME
    except HistoryDiverged:
        return _Match.DIFFERENT
    reached = max((each.last for each in restore_chains(contents)), default=0)
    is_unfilled = ranked is not None and ranked.fork_index > 0 and reached <= ranked.fork_index
    return _Match.UNFILLED if is_unfilled else _Match.UNKNOWN


def _new_fork(archive: StoredArchive, ranking: list[RankedFolder], log: LogInfo) -> StoredArchive:
    folder = archive.of_history(next_suffix(ranking, log.history))
    rank = next_rank(ranking, time.time_ns() // 1_000_000)
    try:
        folder.records.claim(HistoryRecord(log.history, rank, fork_index=max(log.committed, 1)))
    except PermissionError as error:
        raise ArchiveMismatch(
            "the archive contains entries from a clone of this cluster, and access to the new folder "
            f"{folder.name} was denied: grant the archiver access to that folder, or use a different archive"
        ) from error
    structlog.get_logger().warning(
        "the archive has entries from another copy of this cluster's disks, which are kept; beginning a new folder",
        folder=folder.name,
    )
    return folder


def dispute_if_not_current(folder: StoredArchive) -> bool:
    """Mark the archive as disputed if this folder is not the current one. Return whether the archive is disputed."""
    ranking = folder.ranking()
    if len(ranking) < 2 or ranking[-1].suffix == folder.suffix:
        return is_disputed(ranking)
    if not is_disputed(ranking):
        folder.put_claim(dispute_name(ranking[-1]))
    return True
