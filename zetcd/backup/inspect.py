"""``zetcd backup get`` and ``log``: show the past values of keys, and when they changed.

Like a restore, both commands build a temporary store.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.points import RestorePoint, RestoreTarget, find
from zetcd.backup.replay import ArchiveReplay, Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import annotate_last_good, begin_restore, replay_to_point
from zetcd.common.scalars import Revision
from zetcd.core.archive.cover import RestoreChain, restore_chains
from zetcd.core.archive.segment import ArchiveSegment, Timestamp
from zetcd.core.archive.times import time_text
from zetcd.core.mvcc.range import execute_range
from zetcd.core.mvcc.record import event_of
from zetcd.core.mvcc.revision import pack_key, unpack_key
from zetcd.core.mvcc.view import View
from zetcd.errors import CorruptArchive, DeadlineExceeded, NotArchived
from zetcd.messages.kv import Event, EventType, KeyValue, RangeRequest, RangeResponse
from zetcd.offline.scratch import scratch_directory

#: The maximum number of keys to read per batch.
_PAGE_KEYS: Final = 256
#: The size to aim for in a batch, so that it crosses a slow link within the client's timeout.
_PAGE_BYTES: Final = 1024 * 1024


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
    #: The UTC time at which the archiver observed the change, or "" in a snapshot.
    time: str
    event: Event

    @property
    def is_delete(self) -> bool:
        """Whether this change deleted the key."""
        return self.event.type is EventType.DELETE


class PastStore(NamedTuple):
    """A temporary store, and the revision at which to read it."""

    view: View
    revision: Revision

    def keys(self, wanted: KeyRange) -> Iterator[KeyValue]:
        """Yield the keys of a range in order."""
        return paginate(lambda request: execute_range(self.view, request), wanted, self.revision)

    def value_of(self, key: bytes) -> bytes:
        """Return the value of a key that exists."""
        found = self.view.get(key, self.revision)
        assert found is not None, "the key was listed at this revision"
        return found.value


@contextmanager
def store_at(
    archive: StoredArchive, point: RestorePoint, progress: Progress, scratch: Path | None = None
) -> Iterator[PastStore]:
    """Yield the store at a restore point.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: see `restore.restore`.
    """
    with (
        scratch_directory("look", scratch) as directory,
        closing(replay_to_point(archive, point, directory, progress)) as replay,
        replay.backend.read() as transaction,
    ):
        yield PastStore(View(transaction), replay.state.current_revision)


def paginate(
    read: Callable[[RangeRequest], RangeResponse], wanted: KeyRange, revision: Revision
) -> Iterator[KeyValue]:
    """Yield a range's keys at one revision. They are read in batches, because they may not all fit in memory.

    A request can limit only the number of keys, so each batch is sized by the one before it.
    """
    key, limit = wanted.key, 1
    while True:
        try:
            page = read(RangeRequest(key, wanted.end, limit=limit, revision=revision))
        except DeadlineExceeded:
            if limit == 1:
                raise
            # Large values may have followed small ones.
            limit = 1
            continue
        yield from page.kvs
        if not page.more:
            return
        key = page.kvs[-1].key + b"\0"
        size = sum(len(each.key) + len(each.value) for each in page.kvs)
        limit = min(_PAGE_KEYS, 2 * limit, max(1, limit * _PAGE_BYTES // size))


def changes(  # noqa: PLR0913 - independent of each other
    archive: StoredArchive,
    since: RestoreTarget,
    until: RestoreTarget,
    wanted: KeyRange,
    progress: Progress,
    *,
    note: Callable[[str], None] = lambda _: None,
    scratch: Path | None = None,
) -> Generator[Change]:
    """Yield the changes to the requested keys, in revision order, as the replay reaches them.

    Args:
        archive: the cluster's archive.
        since: the first revision or time. If neither is set, start as early as possible without crossing a gap in the
            archive.
        until: the last revision or time.
        wanted: the keys to report.
        progress: called with the current log index.
        note: called with a message if some changes may be missing.
        scratch: the directory in which to create the temporary store.

    Raises:
        NotArchived, CorruptArchive, ArchiveMismatch, OSError: see `restore.restore`.
    """
    end = find(archive, until)
    start = _start(archive, since, end)
    if end.revision is None and start.route.last < end.index:
        raise NotArchived("the archive has a gap between the start and end points")
    with scratch_directory("look", scratch) as directory:
        route, replay = begin_restore(
            archive, replace(start, revision=end.revision), directory, progress
        )
        with closing(replay), annotate_last_good(replay, end.revision):
            first = start.revision or replay.state.current_revision + 1
            note(end.note)
            if since == RestoreTarget() and route.first:
                note(f"changes before revision {first} are not listed")
            for timestamp in _timed_steps(replay, archive.segments(route), end, progress):
                if start.revision is not None or timestamp.index > start.index:
                    with replay.backend.read() as transaction:
                        view, time = View(transaction), time_text(timestamp.wall_ms)
                        yield from stored_changes(view, first, wanted, time)
                first = max(first, replay.state.current_revision + 1)


def _start(archive: StoredArchive, since: RestoreTarget, end: RestorePoint) -> RestorePoint:
    """Return the point at which to start replaying.

    The replay starts just before the first requested change. By default, it starts at the earliest point from which the
    log can be replayed up to ``end``.
    """
    if since.revision is not None:
        before = find(archive, RestoreTarget(revision=max(1, since.revision - 1)))
        return replace(before, revision=since.revision)
    leading = (each for each in restore_chains(archive.contents()) if each.last >= end.route.last)
    route = min(leading, key=lambda each: each.first)
    if since.wall_ms is not None and not _predates_history(archive, route, since.wall_ms):
        return find(archive, since)
    return RestorePoint(route, route.first)


def _predates_history(archive: StoredArchive, route: RestoreChain, wall_ms: int) -> bool:
    """Return whether ``route`` contains every change that the cluster ever made, and the given time predates it."""
    # The oldest files are not needed for a later time, so it does not matter if they are damaged or were just pruned.
    with suppress(CorruptArchive, FileNotFoundError):
        if route.segments and wall_ms < archive.description(route.segments[0]).marks[0].wall_ms:
            return route.base is None or archive.revision_of(route.base) == 1
    return False


def _timed_steps(
    replay: ArchiveReplay, segments: Iterator[ArchiveSegment], end: RestorePoint, progress: Progress
) -> Iterator[Timestamp]:
    """Replay up to the end point. After each step, yield the timestamp at which the archiver observed its entries.

    Raises:
        NotArchived: the archive ends before the last requested revision.
    """
    for segment in segments:
        for timestamp in segment.description.marks:
            last = min(timestamp.index, end.index)
            for is_whole in replay.steps([segment.entries], last, progress):
                yield timestamp
                if not is_whole:
                    return
            if last == end.index:
                return
    reached = replay.state.current_revision
    if end.revision is not None and reached < end.revision:
        raise NotArchived(f"the archive ends at revision {reached}")


def stored_changes(view: View, first: Revision, wanted: KeyRange, time: str) -> Iterator[Change]:
    """Yield the changes that a store has from the revision ``first`` on, all with the given time."""
    for key, record in view.rev.scan(pack_key(first, 0), None):
        revision, _ = unpack_key(key)
        event = event_of(revision, record)
        if event.kv.key in wanted:
            yield Change(revision, time, event)
