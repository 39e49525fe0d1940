"""Counts what an event costs the clients, and decides whether one system is worse than another."""

from __future__ import annotations

import itertools
from collections.abc import Iterable


def longest_pause(successes: Iterable[float], began: float, ended: float) -> float:
    """Return the longest time between ``began`` and ``ended`` in which nothing succeeded."""
    times = sorted([began, ended, *(each for each in successes if began < each < ended)])
    return max(later - earlier for earlier, later in itertools.pairwise(times))
