"""Writes missing segments again, while the member's log still has their entries."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import structlog

from zetcd.archive.cover import Contents, is_broken, routes
from zetcd.archive.schedule import SEGMENT_BYTES
from zetcd.archive.segment import DIGEST_AT_START, Timestamp, extended
from zetcd.backup.repository import StoredArchive
from zetcd.errors import CorruptArchive
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_tail import LogTail
from zetcd.scalars import Index


def repair(archive: StoredArchive, wal_dir: Path) -> None:
    """Fill the holes behind the last restorable point, as far as the log allows.

    Raises:
        OSError: log or archive cannot be reached.
    """
    # A damaged neighbour has no digest to compare with. A new base backup helps then.
    with suppress(CorruptArchive):
        tried = None
        while (contents := archive.contents()) != tried and is_broken(contents):
            tried = contents
            _fill(archive, contents, wal_dir)


def _fill(archive: StoredArchive, contents: Contents, wal_dir: Path) -> None:
    """Fill the first hole, if the log's entries lead from the digest before it to the digest after it."""
    end = max((each.last for each in routes(contents)), default=0)
    after = archive.description(min(each for each in contents.segments if each.last > end))
    # The hole may begin before the newest base backup.
    earlier = (each for each in contents.segments if each.last <= end)
    before = max(earlier, key=lambda each: each.last, default=None)
    low, digest = end + 1, DIGEST_AT_START
    if before is not None:
        low, digest = before.last + 1, archive.description(before).after
    last = after.first - 1
    with closing(LogTail(OSFileSystem(), str(wal_dir), low)) as tail:
        tail.advance()
        is_in_log = tail.index.first_index <= low <= last <= tail.index.last_index
        if not is_in_log or digest_of(tail, low, last, digest) != after.before:
            return
        for entries in _groups(tail, low, last):
            # Their own times are lost. They were committed before the next segment was.
            timestamp = Timestamp(0, after.marks[0].wall_ms, entries[-1].index)
            digest = archive.put_segment(entries, digest, (timestamp,))[0].after
    structlog.get_logger().warning(
        "missing entries were archived again", first_entry=low, last_entry=last
    )


def digest_of(tail: LogTail, low: Index, last: Index, digest: bytes) -> bytes:
    """Return the running digest after the log's entries from ``low`` to ``last``."""
    for entries in _groups(tail, low, last):
        digest = extended(digest, entries)
    return digest


def _groups(tail: LogTail, low: Index, last: Index) -> Iterator[tuple[LogEntry, ...]]:
    while low <= last:
        entries = tail.entries(low, last + 1, SEGMENT_BYTES)
        yield entries
        low += len(entries)
