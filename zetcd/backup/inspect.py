"""``zetcd backup get`` and ``log``: show the past values of keys, and when they changed.

Like a restore, both commands build a temporary store.
"""

from __future__ import annotations

import tempfile
from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.points import RestorePoint, RestoreTarget, find
from zetcd.backup.replay import ArchiveReplay, Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import annotate_last_good, begin_restore, replay_to_point
from zetcd.common.scalars import Revision
from zetcd.core.archive.cover import restore_chains, spans
from zetcd.core.archive.times import time_text
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.range import execute_range
from zetcd.core.mvcc.record import event_of
from zetcd.core.mvcc.revision import pack_key, unpack_key
from zetcd.core.mvcc.view import View
from zetcd.errors import NotArchived
from zetcd.messages.kv import Event, EventType, KeyValue, RangeRequest

#: The name prefix for temporary directories.
_PREFIX: Final = "zetcd-look-"
#: The number of keys to read per batch.
_PAGE_KEYS: Final = 100


class KeyRange(NamedTuple):
    """A single key, or a range of keys up to ``end``."""

    key: bytes
    #: The exclusive end of the range. It is empty for a single key, and a zero byte for an unbounded range.
    end: bytes = b""

    def __contains__(self, key: object) -> bool:
        assert isinstance(key, bytes)
        if not self.end:
            return key == self.key
        return self.key <= key and (self.end == b"\0" or key < self.end)


class Change(NamedTuple):
    """A single change to a key."""

    revision: Revision
    #: The UTC time at which the archiver observed the change, or an empty string if unknown.
    time: str
    event: Event

    @property
    def is_delete(self) -> bool:
        """Whether this change deleted the key."""
        return self.event.type is EventType.DELETE


@contextmanager
def keys_at(
    archive: StoredArchive, point: RestorePoint, wanted: KeyRange, progress: Progress
) -> Iterator[tuple[Revision, Iterator[KeyValue]]]:
    """Yield the revision at a restore point and an iterator over its keys.

    The keys are read in batches, because they may not all fit in memory.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: see `restore.restore`.
    """
    with (
        tempfile.TemporaryDirectory(prefix=_PREFIX) as name,
        closing(replay_to_point(archive, point, Path(name), progress)) as replay,
        replay.backend.read() as transaction,
    ):
        yield replay.state.current_revision, _paginate(View(transaction), wanted)


def _paginate(view: View, wanted: KeyRange) -> Iterator[KeyValue]:
    key = wanted.key
    while found := execute_range(view, RangeRequest(key, wanted.end, limit=_PAGE_KEYS)).kvs:
        yield from found
        if len(found) < _PAGE_KEYS:
            return
        key = found[-1].key + b"\0"


def changes(
    archive: StoredArchive,
    since: RestoreTarget,
    until: RestoreTarget,
    wanted: KeyRange,
    progress: Progress,
    *,
    note: Callable[[str], None] = lambda _: None,
) -> Iterator[Change]:
    """Yield the changes to the requested keys, in revision order.

    Args:
        archive: the cluster's archive.
        since: the first revision or time. If neither is set, start as early as possible without crossing a gap in the
            archive.
        until: the last revision or time.
        wanted: the keys to report.
        progress: called with the current log index.
        note: called with a message if some changes may be missing.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: see `restore.restore`.
    """
    end = find(archive, until)
    start = _start(archive, since, end)
    if end.revision is None and start.route.last < end.index:
        raise NotArchived("the archive has a gap between the start and end points")
    with tempfile.TemporaryDirectory(prefix=_PREFIX) as name:
        route, replay = begin_restore(
            archive, replace(start, revision=end.revision), Path(name), progress
        )
        with closing(replay):
            times = _Times(replay, replace(start, route=route), end)
            with annotate_last_good(replay, end.revision):
                times.execute(archive, progress)
            note(end.note)
            if since == RestoreTarget() and route.first:
                note(f"changes before revision {times.first_revision} are not listed")
            with replay.backend.read() as transaction:
                table = transaction.table(Table.REV)
                for key, record in table.scan(pack_key(times.first_revision, 0), None):
                    revision, _ = unpack_key(key)
                    event = event_of(revision, record)
                    if event.kv.key in wanted:
                        yield Change(revision, times.of(revision), event)


def _start(archive: StoredArchive, since: RestoreTarget, end: RestorePoint) -> RestorePoint:
    """Return the point at which to start replaying.

    The replay starts just before the first requested change. By default, it starts at the earliest point from which the
    log can be replayed up to ``end``.
    """
    if since.revision is not None:
        before = find(archive, RestoreTarget(revision=max(1, since.revision - 1)))
        return replace(before, revision=since.revision)
    if since.wall_ms is not None and not _predates_history(archive, since.wall_ms):
        return find(archive, since)
    leading = [each for each in restore_chains(archive.contents()) if each.last >= end.route.last]
    route = min(leading, key=lambda each: each.first)
    return RestorePoint(route, route.first)


def _predates_history(archive: StoredArchive, wall_ms: int) -> bool:
    """Return whether the archive contains the cluster's entire history and the given time predates it."""
    contents = archive.contents()
    if [each.first for each in spans(contents)] != [0]:
        return False
    return wall_ms < archive.description(contents.segments[0]).marks[0].wall_ms


class _Times:
    """Replays entries and records the time at which the archiver observed each revision."""

    def __init__(self, replay: ArchiveReplay, start: RestorePoint, end: RestorePoint) -> None:
        self._replay = replay
        self._start = start
        self._end = end
        #: The first requested revision.
        self.first_revision = start.revision or replay.state.current_revision + 1
        self._revisions: list[Revision] = []
        self._wall_times_ms: list[int] = []

    def execute(self, archive: StoredArchive, progress: Progress) -> None:
        """Replay all entries up to the end point.

        Raises:
            NotArchived: the archive ends before the last requested revision.
        """
        for segment in archive.segments(self._start.route):
            for timestamp in segment.description.marks:
                last = min(timestamp.index, self._end.index)
                is_whole = self._replay.advance([segment.entries], last, progress)
                revision = self._replay.state.current_revision
                self._revisions.append(revision)
                self._wall_times_ms.append(timestamp.wall_ms)
                if self._start.revision is None and timestamp.index <= self._start.index:
                    self.first_revision = revision + 1
                if not is_whole or timestamp.index >= self._end.index:
                    return
        reached = self._replay.state.current_revision
        if self._end.revision is not None and reached < self._end.revision:
            raise NotArchived(f"the archive ends at revision {reached}")

    def of(self, revision: Revision) -> str:
        """Return the time at which the archiver observed a revision."""
        at = bisect_left(self._revisions, revision)
        return time_text(self._wall_times_ms[at]) if at < len(self._revisions) else ""
