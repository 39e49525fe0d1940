"""Decides which files can be deleted from an archive.

    base 100 ─── segments ─── base 400 ─── segments ─── base 700 ─── segments
    └──── removed ────┘       └─ kept: one more ─────────┘    ▲ every point from here on is kept

The oldest required base backup might be damaged, so the previous one is also retained, along with the segments between
the two. Among older base backups, the newest from each day or week can optionally be retained, without any segments.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.object_names import BaseName

#: Number of base backups to keep among those older than the retention window.
BASES_KEPT: Final = 2

_DAY_MS: Final = 86_400_000
#: January 1, 1970 was a Thursday, three days after Monday.
_DAYS_SINCE_MONDAY: Final = 3


class Retention(NamedTuple):
    """The retention policy, which defines the restore points that must be preserved."""

    #: Length of the retention window. Every point within this many seconds of the present must be restorable.
    seconds: float
    #: Number of daily base backups to keep among those older than the retention window. Days without a backup are not
    #: counted.
    daily: int = 0
    #: Number of weekly base backups to keep among those older than the retention window.
    weekly: int = 0

    @property
    def flags(self) -> str:
        """The flags of ``zetcd backup run`` that select this policy."""
        days, rest = divmod(self.seconds, 86_400)
        keep = f"{self.seconds:.0f}s" if rest else f"{days:.0f}d"
        return f"--keep {keep} --keep-daily {self.daily} --keep-weekly {self.weekly}"


def expired_objects(contents: Contents, keep_from: Index) -> Contents:
    """Return the objects that are not needed to restore to ``keep_from`` or any later point.

    The newest segment is always retained, because an archiver compares that segment with the log before resuming.
    """
    # Several copies of one checkpoint count as one base backup.
    before = sorted({each.index for each in contents.bases if each.index <= keep_from})
    if len(before) < BASES_KEPT:
        return Contents((), ())
    oldest, newest = before[-BASES_KEPT], contents.newest
    return Contents(
        tuple(each for each in contents.segments if each.last <= oldest and each != newest),
        tuple(each for each in contents.bases if each.index < oldest),
    )


def long_term(times_ms: Mapping[BaseName, int], retention: Retention) -> tuple[BaseName, ...]:
    """Select the daily and weekly base backups to retain. Days are in UTC, and weeks start on Monday."""
    days: dict[int, BaseName] = {}
    weeks: dict[int, BaseName] = {}
    for base in sorted(times_ms, reverse=True):
        day = times_ms[base] // _DAY_MS
        if len(days) < retention.daily:
            days.setdefault(day, base)
        if len(weeks) < retention.weekly:
            weeks.setdefault((day + _DAYS_SINCE_MONDAY) // 7, base)
    return tuple(sorted({*days.values(), *weeks.values()}))
