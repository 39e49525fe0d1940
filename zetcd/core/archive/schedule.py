"""Decides when the next segment is due, and when a new base backup is needed to keep restores fast."""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.common.scalars import Index

#: A new segment is due once the log has grown by this many bytes. This is also the maximum segment size, unless a
#: single entry is larger.
SEGMENT_BYTES: Final = 4 * 1024 * 1024
#: Approximate limit on the number of entries that a restore replays. Replaying this many takes about a minute.
_ENTRIES_MAX: Final = 1_000_000
#: Approximate per-byte cost of restoring compressed segments, relative to restoring a base backup.
_SEGMENTS_SHARE: Final = 4
_SEGMENTS_BYTES_MIN: Final = 16 * 1024 * 1024
#: Limit on the number of segments that a restore reads. Opening a segment takes as long as replaying a few hundred
#: entries.
_SEGMENTS_MAX: Final = 10_000
#: Archivers spread their routine uploads over the time that an upload would take at this rate. Real uploads are many
#: times faster, so the first one usually finishes before the second would begin.
_SPREAD_BYTES_PER_SECOND: Final = 1024 * 1024
_SPREAD_SECONDS_MIN: Final = 30.0
_SPREAD_SECONDS_MAX: Final = 600.0
#: The longest wait before uploading a requested checkpoint, for which a restore or an administrator may be waiting.
URGENT_SPREAD_SECONDS: Final = 2.0


class PendingEntries(NamedTuple):
    """The entries that are committed but not yet archived."""

    entries: int
    #: Number of bytes appended to the log since the last segment.
    log_bytes: int
    #: Time elapsed since the oldest pending entry was first seen.
    seconds: float


def is_segment_due(waiting: PendingEntries, seconds_max: float) -> bool:
    """Return whether it is time to write the pending entries as a segment."""
    if not waiting.entries:
        return False
    return waiting.seconds >= seconds_max or waiting.log_bytes >= SEGMENT_BYTES


class SinceBase(NamedTuple):
    """Describes the data that has been archived since the most recent base backup."""

    #: Index of the base backup, or 0 if there is none.
    base_index: Index
    base_bytes: int
    last: Index
    segments: int
    #: Total stored size of the segments.
    segments_bytes: int
    #: Whether a gap after the base backup prevents the newest entries from being restored.
    is_broken: bool = False


def is_base_due(since: SinceBase) -> bool:
    """Return whether a new base backup would make a restore significantly faster."""
    if since.is_broken:
        return True
    if since.last - since.base_index >= _ENTRIES_MAX or since.segments >= _SEGMENTS_MAX:
        return True
    return since.segments_bytes >= max(_SEGMENTS_BYTES_MIN, since.base_bytes // _SEGMENTS_SHARE)


def spread_seconds(base_bytes: int, interval_seconds: float) -> float:
    """Return the longest time that an archiver waits for another one to write a routine base backup.

    Args:
        base_bytes: the size of the newest base backup. The first one, for which this is 0, is not delayed.
        interval_seconds: the interval between scheduled base backups, or 0 if there is no schedule.
    """
    if not base_bytes:
        return 0.0
    seconds = max(_SPREAD_SECONDS_MIN, base_bytes / _SPREAD_BYTES_PER_SECOND)
    return min(seconds, _SPREAD_SECONDS_MAX, interval_seconds / 2 or seconds)
