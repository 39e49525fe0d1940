"""Decides what a recovery does to revisions, terms and leases. Every kind of recovery asks `Recovery.start`.

Clients may have seen revisions and terms that the recovered copy lacks, also in an earlier recovery that left no trace
in it. Only the clock can order such recoveries. It therefore gives *floors*, which rise faster than any cluster writes
or elects. A cluster that starts at the floors stays below them, so the next recovery starts above all that the cluster
has handed out.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.common.scalars import Revision, Term

#: About one day at 10,000 writes per second, which is more than a survivor, an archive or a standby could have missed.
#: The value must never change, because every member adds it when it applies a forced promotion.
DEFAULT_BUMP: Final = 1_000_000_000
#: The highest floor, whatever the clock shows. JavaScript represents integers exactly up to nine times as much.
FLOOR_MAX: Final = 10**15
#: The beginning of 2026 in Unix time. This value and the rates must never make a floor lower than it was.
_EPOCH_SECONDS: Final = 1_767_225_600
_REVISIONS_PER_SECOND: Final = 100_000
#: The highest floor of terms, which rises by one each second until 2089. Some clients keep a term in 31 bits.
_TERM_FLOOR_MAX: Final = 2_000_000_000
#: More elections than a copy could have missed.
_TERM_MARGIN: Final = 1_000


def clock_floor(now: float) -> Revision:
    """Return the floor at the Unix time ``now``.

    >>> clock_floor(0), clock_floor(_EPOCH_SECONDS + 1.5), clock_floor(1e12) == FLOOR_MAX
    (0, 150000, True)
    """
    return min(max(int((now - _EPOCH_SECONDS) * _REVISIONS_PER_SECOND), 0), FLOOR_MAX)


def _first_revision(known: Revision, now: float) -> Revision:
    """Return where a recovery starts at the Unix time ``now``, if ``known`` is the highest revision that it can see.

    The floor needs no margin. One would lift a cluster that was recovered twice in a row above the floor, and a third
    recovery from an older copy would then go backward.
    """
    floor = clock_floor(now)
    return floor if floor > max(known, DEFAULT_BUMP) else known + DEFAULT_BUMP


def _first_term(known: Term, now: float) -> Term:
    """Return the first term after ``known``. Only a wrong clock, which is far behind the terms, needs a margin."""
    floor = min(int(now - _EPOCH_SECONDS), _TERM_FLOOR_MAX)
    is_clock_usable = floor > max(known - _TERM_MARGIN, _TERM_MARGIN) and floor < _TERM_FLOOR_MAX
    return max(floor, known + (1 if is_clock_usable else _TERM_MARGIN))


class Start(NamedTuple):
    """How a recovered cluster begins."""

    #: If this is above the copy's revision, the history is compacted.
    revision: Revision
    #: The lowest term of its first leader. Patroni shuns a cluster whose term falls, even after a planned move.
    term: Term
    #: Whether the copy's leases can no longer be renewed.
    ends_leases: bool


class Recovery(NamedTuple):
    """What the administrator asks of a restore, a forced cluster or a forced promotion."""

    #: The amount to add to the revision, or None to let the clock decide. With 0, revisions, history and leases stay.
    bump: int | None = None
    #: The highest revision that clients are known to have seen, apart from the copy's own.
    above: Revision = 0
    #: Whether a forced cluster may keep its leases renewable if the disk has no room to end them.
    accepts_old_leases: bool = False

    @property
    def is_move(self) -> bool:
        """Whether the copy has every write, so that the cluster continues as if nothing had happened."""
        return self.bump == 0

    def start(self, revision: Revision, term: Term, now: float) -> Start:
        """Return how a cluster begins at the Unix time ``now``, from a copy that has this revision and term.

        An explicit amount is repeated until it exceeds ``above`` by at least half of itself.

        >>> [Recovery(1000, above).start(40, 5, 0).revision for above in (0, 90, 1030)]
        [1040, 1040, 2040]
        >>> MOVE.start(40, 5, _EPOCH_SECONDS + 86_400)
        Start(revision=40, term=86400, ends_leases=False)
        """
        bump = self.bump
        if bump is None:
            revision = _first_revision(max(revision, self.above), now)
        elif bump:
            revision += bump * max(1, -((revision - self.above - bump // 2) // bump))
        return Start(revision, _first_term(term, now), ends_leases=not self.is_move)


#: A planned move.
MOVE: Final = Recovery(bump=0)
