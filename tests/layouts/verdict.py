"""Decides which differences between the systems are noise, and when a layout must run again."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from tests.compatibility.record import PREVIOUS_RELEASE

TREE, ETCD, RELEASE = "tree", "etcd", PREVIOUS_RELEASE
SYSTEMS = (TREE, ETCD, RELEASE)
#: By how much one client's count may exceed that on another system. Four calls are two seconds of its load, which is
#: the longest randomized election timeout.
TOLERANCES = {"failed_calls": 4, "lost_leases": 0, "ended_watches": 0, "surprises": 0}
RUNS_MAX = 3
RULE = (
    "The first system is worse than another if, in two of up to three runs, the same client fails over "
    f"{TOLERANCES['failed_calls']} calls more, loses a lease or a watch that it keeps there, "
    "or is surprised by a response only here. The rest is noise."
)


@dataclass(frozen=True)
class Counts:
    """What one client experienced."""

    calls: int
    failed_calls: int = 0
    lost_leases: int = 0
    ended_watches: int = 0
    #: This is 1 if a watch response had no events, or if a list succeeded but was incomplete.
    surprises: int = 0
    slowest_seconds: float = 0


@dataclass
class Outcome:
    """The result on one system. It has no clients if the system did not start or did not recover."""

    clients: dict[str, Counts] = field(default_factory=dict)
    stores: str = ""
    oom_kills: int = 0

    def total(self, measure: str) -> int:
        return sum(getattr(each, measure) for each in self.clients.values())


#: The outcomes of systems that ran side by side. The first system is compared with the others.
Run = dict[str, Outcome]


def _pairs(runs: list[Run], other: str) -> list[tuple[Outcome, Outcome]]:
    pairs = [(next(iter(run.values())), run[other]) for run in runs if other in run]
    return [(ours, theirs) for ours, theirs in pairs if ours.clients and theirs.clients]


def _excesses(runs: list[Run], other: str) -> Counter[str]:
    """Count the runs in which each of the clients' counts was beyond its tolerance."""
    return Counter(
        f"{name} {measure.replace('_', ' ')}"
        for ours, theirs in _pairs(runs, other)
        for name, counts in ours.clients.items()
        for measure, tolerance in TOLERANCES.items()
        if getattr(counts, measure) > getattr(theirs.clients[name], measure) + tolerance
    )


def worse_than(runs: list[Run], other: str) -> list[str]:
    """Return the ways in which the first system is worse. A difference that was not retested counts."""
    needed = min(2, len(_pairs(runs, other)))
    return [what for what, times in _excesses(runs, other).items() if times >= needed]


def is_incomplete(runs: list[Run]) -> bool:
    """Return whether some system has no result to compare."""
    return not all(_pairs(runs, system) for system in runs[0])


def is_undecided(runs: list[Run], other: str) -> bool:
    """Return whether the comparison with ``other`` needs another run."""
    pairs, excesses = _pairs(runs, other), _excesses(runs, other)
    if len(pairs) == 1 and other == ETCD:
        ours, theirs = pairs[0]
        return bool(excesses) or ours.total("failed_calls") > theirs.total("failed_calls")
    return not pairs or max(excesses.values(), default=0) == 1
