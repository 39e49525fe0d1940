"""Chooses which archive a log is appended to, so that an archive never mixes entries from two histories.

    archive history id          log history id  action
    same                        known           append to the archive
    different                   known           start a new folder
    known                       not known yet   wait
    none (empty or from 0.2.0)  known           claim the archive and append if the log provably belongs to it;
                                                otherwise start a new folder
    none                        not known       append unless the entries differ

The newest entries are compared in every case, because an old copy of a disk has the same history id as the original
(see `zetcd.backup.forks`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import structlog

from zetcd.backup.member_state import MemberObservation
from zetcd.backup.polls import POLL_SECONDS
from zetcd.backup.repository import StoredArchive
from zetcd.common.scalars import Index
from zetcd.core.archive.cover import Contents, is_broken, restore_chains
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.object_names import SegmentName, short_digest
from zetcd.core.archive.ranks import next_rank
from zetcd.core.archive.schedule import SEGMENT_BYTES
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp, extend_digest
from zetcd.errors import ArchiveMismatch, CorruptArchive
from zetcd.messages.raft import HistoryOrigin, LogEntry
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.files.log_tail import LogTailer

_ENTRIES_AHEAD: Final = 4096


class HistoryDiverged(ArchiveMismatch):
    """Raised when the archive contains entries that this cluster has not committed."""


class MemberNotReady(OSError):
    """Raised when archiving cannot proceed until the member makes progress."""


class ArchiveAhead(MemberNotReady):
    """Raised when the newest archived entries cannot be verified because the member has not committed them yet."""

    def __init__(self, last: Index, committed: Index, *, agrees: bool) -> None:
        """Initialize the error.

        ``agrees`` is True if the newest entries present in both the log and the archive match.
        """
        super().__init__(
            f"the archive contains entries up to index {last}, but this member has only reached index "
            f"{committed}: either the member is lagging or it is using an old copy of its disk"
        )
        self.committed = committed
        self.agrees = agrees


class LogInfo(NamedTuple):
    """Information about a member's log, used to match it to an archive."""

    directory: Path
    committed: Index
    #: The log's history id in hexadecimal, or an empty string if it does not have one yet.
    history: str
    #: Whether an archiver has recorded its progress in the log's directory.
    was_archived: bool
    #: The folder that the log was last archived to, or an empty string if unknown.
    folder: str = ""
    #: Segments that end at or before this index have already been compared with the log.
    compared: Index = 0
    #: A callback that polls the member's progress.
    poll: Callable[[], MemberObservation] = MemberObservation


def history_of(wal_dir: Path) -> str:
    """Return a log's history id in hexadecimal, or an empty string if it does not have one yet."""
    history = read_history(OSFileSystem(), str(wal_dir))
    return f"{history.id:016x}" if history.id else ""


def awaits_history(wal_dir: Path) -> bool:
    """Return whether a log starts a new history and is still waiting for the first leader to assign its id."""
    history = read_history(OSFileSystem(), str(wal_dir))
    return not history.id and history.origin is not HistoryOrigin.UPGRADED


def divergence_error(archive: StoredArchive, index: Index) -> HistoryDiverged:
    """Return the error to raise when the log and the archive diverge at or before ``index``."""
    return HistoryDiverged(
        f"the archive contains a different history for cluster {archive.cluster_id:016x}, diverging at or before "
        f"entry {index}: either the member was restored or it is using an old copy of its disk. Archive this "
        "member to a new directory"
    )


def claim(archive: StoredArchive, history: str, *, began_empty: bool = False) -> bool:
    """Claim an unclaimed archive for a history, and return whether the archive now belongs to that history."""
    rank = next_rank(archive.ranking(), time.time_ns() // 1_000_000)
    return archive.records.claim(HistoryRecord(history, rank, began_empty))


def archive_to_continue(first: StoredArchive, log: LogInfo) -> StoredArchive:
    """Return the archive that a log should be appended to, given the folder for its cluster id.

    Raises:
        MemberNotReady: the correct archive cannot be determined yet.
        OSError: the archive is unreachable.
    """
    record = first.records.history()
    if not log.history:
        is_new = not log.was_archived and awaits_history(log.directory)
        if record is not None or (is_new and first.contents().segments):
            raise MemberNotReady(
                "cannot determine whether this archive belongs to the member, because the member has no history "
                "id yet; it will get one once it has a leader"
            )
        return first
    own = first.of_history(log.history)
    if own.records.history() is None:
        if (record is not None or _belongs_to(first, log)) and claim(first, log.history):
            return first
        structlog.get_logger().warning(
            "the archive has another history with this cluster id, which is kept; beginning a new folder",
            folder=own.name,
        )
    origin = read_history(OSFileSystem(), str(log.directory)).origin
    if not claim(own, log.history, began_empty=origin is HistoryOrigin.FOUNDED):
        raise divergence_error(own, 1)
    return own


def _belongs_to(archive: StoredArchive, log: LogInfo) -> bool:
    """Return whether a log belongs to an archive that has no recorded history id."""
    contents = archive.contents()
    if not contents.segments:
        # The first folder is assumed to be the oldest. If it was removed and later folders still exist, do not reuse
        # it.
        return not any(each.suffix and each.history for each in archive.ranking())
    try:
        return compare(archive, contents, log) or log.was_archived
    except HistoryDiverged:
        return False
    except ArchiveAhead as ahead:
        if ahead.agrees or log.was_archived:
            raise
        return False


def compare(archive: StoredArchive, contents: Contents, log: LogInfo) -> bool:
    """Compare the newest entries that the log and the archive share, and return whether they share any.

    Raises:
        HistoryDiverged: the entries differ, or the archive is ahead of the entire cluster.
        ArchiveAhead: the log has not caught up with the archive yet.
    """
    ordered = sorted(contents.segments, key=lambda each: (each.last, each.first), reverse=True)
    # Encrypted entries can only be compared a whole segment at a time, using the segment's digest.
    shared = (e for e in ordered if (e.last if e.is_sealed else e.first) <= log.committed)
    agrees = False
    for segment in shared:
        # If a segment is missing, it was just merged into a larger one.
        with suppress(CorruptArchive, FileNotFoundError):
            agrees = _compare_segment(archive, segment, log)
            break
    if ordered and log.committed < ordered[0].last:
        if _is_ahead_of_cluster(ordered[0].last, log):
            raise divergence_error(archive, log.committed + 1)
        raise ArchiveAhead(ordered[0].last, log.committed, agrees=agrees)
    # Compare earlier segments too, because diverged logs can end with identical entries, such as a new leader's empty
    # entry.
    _compare_digests(archive, sorted(e for e in ordered[1:] if e.last > log.compared), log)
    return agrees


def _is_ahead_of_cluster(index: Index, log: LogInfo) -> bool:
    """Return whether the archive contains an entry that the cluster does not have.

    The check may poll the member for several seconds.
    """
    began = time.monotonic()
    while True:
        watched, seen = time.monotonic() - began, log.poll()
        if (
            seen.reported is None
            or seen.lag_seconds_max is None
            or seen.reported.committed >= index
        ):
            return False
        if not log.history or seen.history != log.history:
            return False
        if watched >= seen.lag_seconds_max:
            # Check the log itself, because the member's report can be up to a second old.
            with closing(LogTailer(OSFileSystem(), str(log.directory), 2**64)) as tail:
                tail.advance()
                return tail.index.last_index < index
        time.sleep(POLL_SECONDS)


def _compare_digests(archive: StoredArchive, segments: list[SegmentName], log: LogInfo) -> None:
    """Raise `HistoryDiverged` if a segment's digest does not match the log.

    Only segments whose entries are all in the log are checked.
    """
    if not segments:
        return
    with closing(LogTailer(OSFileSystem(), str(log.directory), segments[0].first)) as tail:
        tail.advance()
        digest = DIGEST_AT_START
        ahead: tuple[LogEntry, ...] = ()
        for each in segments:
            if each.first < tail.index.first_index or each.last > tail.index.last_index:
                continue
            with suppress(CorruptArchive, FileNotFoundError):
                if short_digest(digest) != each.before:
                    digest = archive.description(each).before
                # Each read searches the log, so one read serves many of a quiet cluster's tiny segments.
                if not ahead or ahead[-1].index < each.first:
                    high = min(each.first + _ENTRIES_AHEAD, tail.index.last_index + 1)
                    ahead = tail.entries(each.first, high, SEGMENT_BYTES)
                read = ahead[each.first - ahead[0].index : each.last + 1 - ahead[0].index]
                digest = digest_of(
                    tail, each.first + len(read), each.last, extend_digest(digest, read)
                )
                # Also check the segment's description, so that a renamed file is detected as damaged.
                if short_digest(digest) != each.after and archive.description(each).after != digest:
                    raise divergence_error(archive, each.first)


def _compare_segment(archive: StoredArchive, segment: SegmentName, log: LogInfo) -> bool:
    with closing(LogTailer(OSFileSystem(), str(log.directory), segment.first)) as tail:
        tail.advance()
        low, last = max(segment.first, tail.index.first_index), min(segment.last, log.committed)
        # If the log ends before its commit index, it is damaged.
        if not low <= last <= tail.index.last_index or (segment.is_sealed and low > segment.first):
            return False
        if segment.is_sealed:
            found = archive.verify_segment(segment)
            if digest_of(tail, low, last, found.before) != found.after:
                raise divergence_error(archive, low)
            return True
        entries = archive.segment(segment).entries
        while low <= last:
            own = tail.entries(low, last + 1, SEGMENT_BYTES)
            if own != entries[low - segment.first : low - segment.first + len(own)]:
                raise divergence_error(archive, low)
            low += len(own)
        return True


# --- rewriting missing segments from the member's log ---------------------------------------------


def repair(archive: StoredArchive, wal_dir: Path) -> None:
    """Fill any gaps after the last restorable point, using the entries that are still in the log.

    Raises:
        OSError: the log or the archive is inaccessible.
    """
    # If an adjacent segment is damaged, there is no digest to verify against, so a new base backup is required instead.
    with suppress(CorruptArchive):
        tried = None
        while (contents := archive.recent_contents()) != tried and is_broken(contents):
            tried = contents
            _fill(archive, contents, wal_dir)


def _fill(archive: StoredArchive, contents: Contents, wal_dir: Path) -> None:
    """Fill the first gap with entries from the log, provided they match the running digests on both sides."""
    end = max((each.last for each in restore_chains(contents)), default=0)
    after = archive.description(min(each for each in contents.segments if each.last > end))
    # The gap may begin before the newest base backup.
    earlier = (each for each in contents.segments if each.last <= end)
    before = max(earlier, key=lambda each: each.last, default=None)
    low, digest = end + 1, DIGEST_AT_START
    if before is not None:
        low, digest = before.last + 1, archive.description(before).after
    last = after.first - 1
    with closing(LogTailer(OSFileSystem(), str(wal_dir), low)) as tail:
        tail.advance()
        is_in_log = tail.index.first_index <= low <= last <= tail.index.last_index
        if not is_in_log or digest_of(tail, low, last, digest) != after.before:
            return
        for entries in _groups(tail, low, last):
            # The original timestamps are lost, but these entries must have been committed before the next segment.
            timestamp = Timestamp(0, after.marks[0].wall_ms, entries[-1].index)
            digest = archive.put_segment(entries, digest, (timestamp,))[0].after
    structlog.get_logger().warning(
        "missing entries were archived again", first_entry=low, last_entry=last
    )


def digest_of(tail: LogTailer, low: Index, last: Index, digest: bytes) -> bytes:
    """Extend the running digest with log entries ``low`` through ``last``, and return the result."""
    for entries in _groups(tail, low, last):
        digest = extend_digest(digest, entries)
    return digest


def _groups(tail: LogTailer, low: Index, last: Index) -> Iterator[tuple[LogEntry, ...]]:
    while low <= last:
        entries = tail.entries(low, last + 1, SEGMENT_BYTES)
        yield entries
        low += len(entries)
