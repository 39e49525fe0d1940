"""Checks that each list that a bystander received has as many keys as the store had at its revision."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from tests.rig.bystanders import Observation
from tests.robustness.changes import Timeline


def check_lists(
    lists: Iterable[tuple[str, Observation]],
    timeline: Timeline,
    damaged: Sequence[tuple[str, float, float]],
) -> Iterator[str]:
    """Report the wrong lists, except those from a store that was ``damaged`` at the time (see `damaged_reads`)."""
    for member, seen in lists:
        expected = len(timeline.state_at(seen.revision))
        is_excused = any(
            name == member and begin <= seen.ended and seen.began <= end
            for name, begin, end in damaged
        )
        if seen.keys != expected and not is_excused:
            yield f"{member} listed {seen.keys} of {expected} keys at revision {seen.revision}"
