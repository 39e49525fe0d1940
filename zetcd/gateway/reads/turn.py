"""Input and output types for the steps of an incremental read."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Final, NamedTuple

from zetcd.common.scalars import Revision, Term
from zetcd.config.sections import GatewayConfig
from zetcd.core.mvcc.backend import ReadTransaction
from zetcd.core.mvcc.encoded_keys import EncodedKeys
from zetcd.core.mvcc.recent import RecentKeys
from zetcd.core.mvcc.view import View
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader

_SAMPLES_MAX: Final = 4_096
#: A member is assumed to still be catching up for this long after it discovers a leader.
_SETTLE_SECONDS: Final = 5


class RevisionBounds(NamedTuple):
    """Lower and upper bounds for a member's revision at a given time, based on recorded samples."""

    #: A lower bound on the store's revision, or 0 if the time is before the first sample.
    revision: Revision
    #: An upper bound on the store's revision, or 0 if none is known.
    revision_max: Revision
    #: Unix time of the first sample, in seconds.
    known_since: int


class RevisionTimes:
    """Samples the store's revision over time using bounded memory. Older samples are spaced further apart.

    The store itself has no timestamps, so these samples are used to map between revisions and times. They do not
    survive a restart. Storing times would change the format of every record, and the members' clocks differ.

    >>> times = RevisionTimes()
    >>> for second, revision in ((100, 7), (110, 7), (112, 9)):
    ...     times.record(revision, second, has_leader=True)
    >>> times.between(7), times.between(8), times.between(10)
    ((0, 101), (110, 113), (112, 0))
    """

    def __init__(self) -> None:
        self._revisions = array("q")
        #: When each sampled revision was first seen, or 0 if unknown.
        self._first_seen = array("q")
        #: The last time each sampled revision was seen to be current, or 0 if unknown.
        self._last_seen = array("q")
        self._settled_at = 0

    def record(self, revision: Revision, second: int, *, has_leader: bool) -> None:
        """Record the store's revision at the given Unix time, in seconds."""
        revisions = self._revisions
        if not has_leader or not revisions:
            self._settled_at = second + _SETTLE_SECONDS
        if not revisions or revision > revisions[-1]:
            if len(revisions) >= _SAMPLES_MAX:
                for samples in (revisions, self._first_seen, self._last_seen):
                    del samples[1 : _SAMPLES_MAX // 2 : 2]
            self._last_seen.append(self._last_seen[-1] if revisions else 0)
            # ``second`` was rounded down, so add one to get an upper bound.
            self._first_seen.append(second + 1)
            revisions.append(revision)
        if revision == revisions[-1] and second >= self._settled_at:
            self._last_seen[-1] = second

    def between(self, revision: Revision) -> tuple[int, int]:
        """Return the earliest and latest times at which a revision could have been applied. An unknown bound is 0."""
        place = bisect_left(self._revisions, revision)
        earliest = self._last_seen[place - 1] if place else 0
        return earliest, self._first_seen[place] if place < len(self._first_seen) else 0

    def at(self, second: int) -> RevisionBounds | None:
        """Return bounds for the store's revision at the start of the given second, or None if there are no samples."""
        revisions = self._revisions
        if not revisions:
            return None
        low, high = bisect_right(self._first_seen, second), bisect_left(self._last_seen, second)
        revision = revisions[low - 1] if low else 0
        revision_max = max(revision, revisions[high]) if high < len(revisions) else 0
        return RevisionBounds(revision, revision_max, self._first_seen[0])


class Slice(NamedTuple):
    """The result of a single read step."""

    #: Amount of work done, in the units defined by `zetcd.core.mvcc.reading`.
    cost: int
    #: A complete or partial response, or None if there is nothing to send yet.
    response: Message | None = None
    is_last: bool = False
    #: Amount of memory that the read retains until its next step.
    held_bytes: int = 0


#: An incremental read. A step must not reuse the view or transaction from an earlier step.
Slices = Iterator[Slice]


class ReadIteration:
    """State shared by a gateway's reads.

    The view and transaction are only valid for the current event loop iteration.
    """

    def __init__(self, limits: GatewayConfig) -> None:
        self.term: Term = 0
        self.transaction: ReadTransaction
        self.view: View
        #: Fragment size for range responses.
        self.fragment_bytes = limits.fragment_bytes
        #: Memory limit for a single sort, or for a response that is built entirely in memory.
        self.memory_bytes_max = limits.read_memory_bytes_max
        self.unsplit_bytes_max = limits.write_response_bytes_max
        #: Whether the combined memory usage of all reads is high enough that they should flush their results early.
        self.is_memory_low = False
        self.recent = RecentKeys()
        #: The key encoder, or None if this gateway's protocol does not accept pre-encoded keys.
        self.encoded: EncodedKeys | None = None
        self.times = RevisionTimes()

    def header(self) -> ResponseHeader:
        """Return a response header for the store's current state."""
        return ResponseHeader(self.view.state.current_revision, self.term)
