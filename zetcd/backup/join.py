"""Incrementally merges small archive segments as the archive grows.

Merging can safely be interrupted at any point. The merged segment is written atomically, and the next scan of the
archive finds any leftover source segments. Their removal is delayed by one scan, so that a reader that has just listed
them can still read them.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Mapping, Sequence
from typing import Final

import structlog

from zetcd.backup.repository import StoredArchive, check_continues, overlap_is_equal
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.joining import (
    SEGMENTS_KEPT,
    CoveringSegment,
    joined_timestamps,
    parts_of,
    plan,
    sealed_parts_of,
)
from zetcd.core.archive.object_names import SegmentName
from zetcd.core.archive.segment import ArchiveSegment, SegmentDescription
from zetcd.errors import CorruptArchive
from zetcd.messages.raft import LogEntry

#: The maximum uncompressed size of a merged segment, since readers load it into memory. Only highly compressible data
#: reaches this limit.
_CONTENT_BYTES_MAX: Final = 32 * 1024 * 1024
#: The most jobs to remember from a complete listing. The next listing finds the rest.
_BACKLOG_MAX: Final = 128

_Job = CoveringSegment | tuple[SegmentName, ...]


class SegmentMerger:
    """Merges segments whenever enough new ones have accumulated."""

    def __init__(self, archive: StoredArchive, kept: int = SEGMENTS_KEPT) -> None:
        """Create a joiner. The archive is not scanned until the first step.

        Args:
            archive: the cluster's archive.
            kept: the number of most recent segments to leave unmerged.
        """
        self._archive = archive
        self._kept = kept
        self._new = kept
        self._jobs: deque[_Job] = deque()
        #: The work found by the last complete listing. A scan lists only the end of the log.
        self._backlog: list[_Job] = []
        #: Segments that cannot be merged.
        self._skipped: set[SegmentName] = set()
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def record_segment(self) -> None:
        """Record that a segment was added to the archive."""
        self._new += 1

    def step(self) -> bool:
        """Run one merge step, and return whether more work remains.

        Failures are only logged, because merging is optional and the next scan will pick up any unfinished work.
        """
        try:
            if not self._jobs and self._new >= self._kept:
                self._scan()
            elif self._jobs:
                job = self._jobs.popleft()
                if isinstance(job, CoveringSegment):
                    self._remove(job)
                else:
                    self._join(job)
        except FileNotFoundError:
            # Another member is merging the same segments.
            pass
        except OSError as error:
            self._jobs.clear()
            self._log.warning("postponed merging small segments", error=str(error))
        return bool(self._jobs)

    def record_listing(self, segments: Sequence[SegmentName], sizes: Mapping[str, int]) -> None:
        """Note the work that a complete listing reveals, so that the next scan includes it."""
        self._backlog = [] if self._jobs else self._plan(segments, sizes)[:_BACKLOG_MAX]

    def _scan(self) -> None:
        self._new = 0
        sizes = self._archive.recent_sizes()
        segments = Contents.of(sizes).segments
        backlog, self._backlog = self._backlog, []
        # Plans from different listings would group the same segments differently, so only one of them is used.
        has_older = any(job[0] < first for job in backlog for first in segments[:1])
        self._jobs.extend(backlog if has_older else self._plan(segments, sizes))

    def _plan(self, segments: Sequence[SegmentName], sizes: Mapping[str, int]) -> list[_Job]:
        if self._skipped:
            sizes = {**sizes, **{str(each): sys.maxsize for each in self._skipped}}
        found = plan(segments, sizes, self._kept)
        return [*(e for e in found.covered if e.outer not in self._skipped), *found.groups]

    def _remove(self, job: CoveringSegment) -> None:
        """Verify a merged segment, then remove the segments that it replaces."""
        try:
            if job.outer.is_sealed:
                parts = sealed_parts_of(self._archive.verify_segment(job.outer), job.inner)
            else:
                parts = parts_of(self._archive.segment(job.outer), job.inner)
        except CorruptArchive as error:
            self._log.error("the archive is damaged", error=str(error))
            parts = ()
        if len(parts) < len(job.inner):
            self._skipped.add(job.outer)
        for each in parts:
            self._archive.remove(each)

    def _join(self, names: tuple[SegmentName, ...]) -> None:
        if names[0].is_sealed:
            self._join_sealed(names)
            return
        read: list[ArchiveSegment] = []
        total = 0
        for name in names:
            segment = None
            try:
                segment = self._archive.segment(name)
                check_continues(read[-1].description if read else None, segment)
            except CorruptArchive as error:
                self._skipped.add(name)
                if segment is None or not overlap_is_equal(read[-1], segment):
                    self._log.error("the archive is damaged", error=str(error))
                break
            total += segment.description.content_bytes
            if total > _CONTENT_BYTES_MAX:
                self._skipped.update(names[:1] if len(read) == 1 else ())
                break
            read.append(segment)
        if len(read) > 1:
            timestamps = joined_timestamps(each.description for each in read)
            self._archive.put_segment(_entries_of(read), read[0].description.before, timestamps)

    def _join_sealed(self, names: tuple[SegmentName, ...]) -> None:
        """Merge encrypted segments by concatenating their encrypted parts. No key is required."""
        read: list[tuple[SegmentDescription, bytes]] = []
        total = 0
        for name in names:
            try:
                description, body = self._archive.sealed_body(name)
            except CorruptArchive as error:
                self._skipped.add(name)
                self._log.error("the archive is damaged", error=str(error))
                break
            total += description.content_bytes
            if total > _CONTENT_BYTES_MAX or (read and read[-1][0].after != description.before):
                self._skipped.update(names[:1] if len(read) == 1 else ())
                break
            read.append((description, body))
        if len(read) > 1:
            self._archive.put_joined(read)


def _entries_of(segments: list[ArchiveSegment]) -> list[LogEntry]:
    """Return the entries in consecutive segments, without duplicates."""
    entries: list[LogEntry] = []
    for segment in segments:
        known = entries[-1].index + 1 - segment.description.first if entries else 0
        entries.extend(segment.entries[known:])
    return entries
