"""Decides from a folder's timestamps when its cluster was last known to accept writes.

An entry is timestamped when an archiver first sees it, so a late upload of old entries also has a recent time. A
revision counts as a new write only if the archiver had seen an up-to-date log without it, or if revisions kept
arriving over several polls.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec

from zetcd.common.scalars import Revision
from zetcd.core.archive.segment import Timestamp

#: How long a revision counts as recent.
RECENT_SECONDS: Final = 600
#: A late upload can span two polls: one of the member's files, and one of the restarted member.
_POLLS_MIN: Final = 3


class Growth(NamedTuple):
    """The last revision in a folder. Times are in milliseconds since 1970. A value of 0 is unknown or not recent."""

    revision: Revision = 0
    #: When an archiver first saw the revision.
    gained_ms: int = 0
    #: The cluster accepted a write after this time.
    alive_ms: int = 0
    #: The time of the last entry, which may have no revision of its own.
    end_ms: int = 0

    def is_recent(self, now: float) -> bool:
        """Return whether the revision is recent at the Unix time ``now``."""
        return _is_recent(self.gained_ms, now)

    def continues(self, before: Growth) -> bool:
        """Return whether the cluster has accepted writes after those of an earlier reading."""
        return self.revision > before.revision and self.alive_ms > before.end_ms


class Rivalry(msgspec.Struct, frozen=True):
    """Evidence that the cluster in the folder ``earlier`` accepted a write after the folder ``latest`` was begun."""

    earlier: str
    latest: str
    #: See `Growth.gained_ms`.
    gained_ms: int

    def is_recent(self, now: float) -> bool:
        """Return whether the write is recent at the Unix time ``now``."""
        return _is_recent(self.gained_ms, now)


def _is_recent(wall_ms: int, now: float) -> bool:
    # A time from a clock that was far ahead must not stay recent until this clock has reached it.
    return abs(now - wall_ms / 1000) < RECENT_SECONDS


def growth_of(newest_first: Iterable[Timestamp], now: float) -> Growth:
    """Summarize a folder's timestamps, consuming no more of them than necessary."""
    revision = alive_ms = since_ms = end_ms = 0
    later: Timestamp | None = None
    polls: set[int] = set()
    for each in newest_first:
        end_ms = end_ms or each.wall_ms
        if each.revision:
            if later is not None and later.revision > each.revision:
                polls.add(later.wall_ms)
                alive_ms = max(alive_ms, since_ms)
            revision, later = revision or each.revision, each
            if len(polls) == _POLLS_MIN:
                alive_ms = max(alive_ms, min(polls))
                break
        if each.wall_ms / 1000 <= now - RECENT_SECONDS:
            break
        # A timestamp without a revision may hide the write, so the earliest bound applies.
        since_ms = each.since_ms
    if later is not None and not polls and _is_recent(later.wall_ms, now):
        polls.add(later.wall_ms)
    return Growth(revision, max(polls, default=0), alive_ms, end_ms)
