"""Decides which parts of the gate run side by side.

One lane takes the shortest part, so that a mistake shows early, and the other takes the longest, so that both end at
about the same time. A third lane would make tests time out on two cores.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from tools.suites.long import CONTAINERS, Suite

_SHORT, _LONG = LANES = ("short", "long")
#: Parts with one of these needs build in the same directory: the clients, conda-forge's programs, or the images.
_EXCLUSIVE = {"npm", "micromamba", CONTAINERS[-1]}


def starts(waiting: Collection[Suite], running: Mapping[str, Suite]) -> Iterator[tuple[str, Suite]]:
    """Yield the free lanes, each with the part that starts in it now. Parts that run alone come last."""
    busy = list(running.values())
    for lane in (each for each in LANES if each not in running):
        ready = [
            x for x in waiting if x not in busy and all(_can_share(x, other) for other in busy)
        ]
        if ready := [each for each in ready if not each.is_alone] or ready:
            busy.append((min if lane == _SHORT else max)(ready, key=lambda part: part.minutes))
            yield lane, busy[-1]


def minutes(parts: Sequence[Suite]) -> float:
    """Return how long the parts take together, by their estimates."""
    waiting, now = list(parts), 0.0
    running: dict[str, Suite] = {}
    ends: dict[str, float] = {}
    while waiting or running:
        for lane, part in list(starts(waiting, running)):
            waiting.remove(part)
            running[lane], ends[lane] = part, now + part.minutes
        lane = min(running, key=ends.__getitem__)
        now = ends[lane]
        del running[lane]
    return now


def _can_share(one: Suite, other: Suite) -> bool:
    return not (one.is_alone or other.is_alone or _EXCLUSIVE & {*one.needs} & {*other.needs})
