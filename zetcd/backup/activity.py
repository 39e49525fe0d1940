"""Reads where the folders of an archive end, and tells which of them keep gaining revisions.

Growth shows that a cluster is alive. Silence proves nothing, because a cluster may be idle or cut off from the archive,
so a folder that cannot be read is skipped. Only the end of each log is listed, and no key is needed.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.config.installation import KEYS_FOLDER
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.growth import Growth, Rivalry, growth_of
from zetcd.core.archive.object_names import SegmentName, exact_name_of, names_from, parse_folder
from zetcd.core.archive.segment import Timestamp
from zetcd.errors import ZetcdError

#: A change reaches the archive within ten seconds by default, so a busy folder grows within this time.
WATCH_SECONDS: Final = 15.0
#: The maximum number of segment headers to read in one folder. They cover ten minutes at the default interval.
_SEGMENTS_MAX: Final = 100


class FolderEnd(NamedTuple):
    """One reading of the end of a folder."""

    archive: StoredArchive
    growth: Growth

    @property
    def name(self) -> str:
        """The ``--cluster`` value that selects the folder."""
        return exact_name_of(self.archive.name)


def read_ends(store: ObjectStore, folders: Iterable[StoredArchive], now: float) -> list[FolderEnd]:
    """Return the end of each folder that can be read. ``now`` is the Unix time."""
    ends = []
    for each in folders:
        with suppress(OSError, ZetcdError):
            ends.append(FolderEnd(each, growth_of(_timestamps(store, each), now)))
    return ends


def growing(
    store: ObjectStore, ends: list[FolderEnd], seconds: float = WATCH_SECONDS
) -> list[FolderEnd]:
    """Read the folders again until one has grown or ``seconds`` have passed, and return those that have grown."""
    before, until = {each.archive: each.growth for each in ends}, time.monotonic() + seconds
    while True:
        again = read_ends(store, before, time.time())
        grown = [each for each in again if each.growth.continues(before[each.archive])]
        left = until - time.monotonic()
        if grown or not before or left <= 0:
            return grown
        time.sleep(min(1.0, left))


def find_rivalry(store: ObjectStore, now: float) -> Rivalry | None:
    """Return evidence that a cluster of ``zetcd init`` keeps gaining revisions although another has replaced it."""
    try:
        began = _beginnings(store)
    except OSError, ZetcdError:
        return None
    if len(began) < 2:
        return None
    *earlier, latest = sorted(began, key=began.__getitem__)
    found = (
        Rivalry(each.name, exact_name_of(latest.name), each.growth.gained_ms)
        for each in read_ends(store, earlier, now)
        if each.growth.is_recent(now) and each.growth.alive_ms > began[latest]
    )
    return max(found, key=lambda each: each.gained_ms, default=None)


def clusters_of_init(store: ObjectStore, folders: Sequence[StoredArchive]) -> list[StoredArchive]:
    """Return the folders of a cluster from ``zetcd init`` and of its restores, whose keys are in the archive."""
    keys = store.list_objects(KEYS_FOLDER) if len(folders) > 1 else []
    return [e for e in folders if any(f"-{e.cluster_id:016x}-" in key.name for key in keys)]


def _beginnings(store: ObjectStore) -> dict[StoredArchive, int]:
    """Return when each folder was begun or last chosen. Clusters without keys in the archive are unrelated."""
    names = filter(None, map(parse_folder, store.folders()))
    folders = [StoredArchive(store, cluster_id, history=suffix) for cluster_id, suffix in names]
    return {
        each: max(record.began_ms, each.ranked().rank)
        for each in clusters_of_init(store, folders)
        if (record := each.records.history())
    }


def _timestamps(store: ObjectStore, folder: StoredArchive) -> Iterator[Timestamp]:
    """Yield a folder's timestamps from the newest back, reading headers only as they are needed."""
    below = float("inf")
    for segment in islice(_segments(store, folder), _SEGMENTS_MAX):
        if segment.first < below:
            # A segment may have been merged into a larger one since it was listed.
            with suppress(FileNotFoundError):
                yield from (e for e in folder.description(segment).marks[::-1] if e.index < below)
                below = segment.first


def _segments(store: ObjectStore, folder: StoredArchive) -> Iterator[SegmentName]:
    """Yield a folder's segments from the newest back, listing one more base backup's worth at a time."""
    prefix, below = f"{folder.name}/", float("inf")
    bases = Contents.of(folder.sizes("base/")).bases
    for start in sorted({0, *(each.index for each in bases)}, reverse=True):
        listed = store.list_objects(f"{prefix}log/", prefix + names_from(start))
        segments = Contents.of(each.name.removeprefix(prefix) for each in listed).segments
        yield from sorted((e for e in segments if e.first < below), key=lambda e: -e.last)
        below = start
