"""Chooses the revision at which a recovered cluster continues.

Clients may have seen revisions that the recovered copy lacks, also in an earlier recovery that left no trace in it.
Only the clock can order such recoveries. It therefore gives a *floor*, which rises faster than any cluster writes. A
cluster that starts at the floor stays below it, so the next recovery starts above all that the cluster has handed out.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.common.scalars import Revision

#: About one day at 10,000 writes per second, which is more than a survivor, an archive or a standby could have missed.
#: The value must never change, because every member adds it when it applies a forced promotion.
DEFAULT_BUMP: Final = 1_000_000_000
#: The highest floor, whatever the clock shows. JavaScript represents integers exactly up to nine times as much.
FLOOR_MAX: Final = 10**15
#: The beginning of 2026 in Unix time. This value and the next must never make the floor lower than it was.
_EPOCH_SECONDS: Final = 1_767_225_600
_REVISIONS_PER_SECOND: Final = 100_000


def clock_floor(now: float) -> Revision:
    """Return the floor at the Unix time ``now``.

    >>> clock_floor(0), clock_floor(_EPOCH_SECONDS + 1.5), clock_floor(1e12) == FLOOR_MAX
    (0, 150000, True)
    """
    return min(max(int((now - _EPOCH_SECONDS) * _REVISIONS_PER_SECOND), 0), FLOOR_MAX)


def recovery_revision(known: Revision, now: float) -> Revision:
    """Return where a recovery starts at the Unix time ``now``, if ``known`` is the highest revision that it can see.

    The floor needs no margin. One would lift a cluster that was recovered twice in a row above the floor, and a third
    recovery from an older copy would then go backward.
    """
    floor = clock_floor(now)
    return floor if floor > max(known, DEFAULT_BUMP) else known + DEFAULT_BUMP


class Recovery(NamedTuple):
    """What the administrator asks of a restore or a forced cluster."""

    #: The amount to add to the revision, or None to let the clock decide. With 0, revisions, history and leases stay.
    bump: int | None = None
    #: The highest revision that clients are known to have seen, apart from the copy's own.
    above: Revision = 0

    @property
    def is_move(self) -> bool:
        """Whether the copy has every write, so that the cluster continues as if nothing had happened."""
        return self.bump == 0

    def increase(self, revision: Revision, now: float) -> int:
        """Return the amount to add to a copy's ``revision`` at the Unix time ``now``.

        An explicit amount is repeated until it exceeds ``above`` by at least half of itself.

        >>> [Recovery(1000, above).increase(40, 0) for above in (0, 90, 1030)]
        [1000, 1000, 2000]
        """
        bump = self.bump
        if bump is None:
            return recovery_revision(max(revision, self.above), now) - revision
        return bump and bump * max(1, -((revision - self.above - bump // 2) // bump))


#: A planned move.
MOVE: Final = Recovery(bump=0)
