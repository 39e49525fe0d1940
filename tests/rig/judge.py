"""Counts what an event costs the clients, and decides whether one system is worse than another."""

from __future__ import annotations

import itertools
import math
import statistics
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

RUNS_MAX = 3
#: Where an event repeats within a run, these measures must also differ by more than their own scatter explains.
_SCATTERING = ("failed_calls", "lost_leases", "elections", "pause")
#: The standard errors of the difference that make a measure worse.
_ERRORS_SURE = 3.0
#: The standard errors that justify a second run. A real difference grows with the square root of the runs.
_ERRORS_SUSPECT = 1.4
#: A strike is far worse than another if it costs this many times as much, plus the measure's margin.
_FAR_FACTOR = 2


@dataclass(frozen=True)
class Counts:
    """What one event cost one client, or the cluster."""

    calls: int = 0
    failed_calls: int = 0
    lost_leases: int = 0
    ended_watches: int = 0
    #: This is 1 if a watch response had no events, or if a list succeeded but was incomplete.
    surprises: int = 0
    elections: int = 0
    #: The longest time in which no client's put succeeded, in seconds.
    pause: float = 0
    #: The members' processes that the kernel killed for lack of memory.
    memory_kills: int = 0


@dataclass
class Outcome:
    """The result of one run on one system."""

    #: For each time that the event happened, the counts by client. It is empty if the run did not finish.
    strikes: list[dict[str, Counts]] = field(default_factory=list)
    #: Why the run did not finish.
    error: str = ""
    #: Whether it did not finish because the event did not happen, which says nothing about the system's recovery.
    is_void: bool = False
    #: The reports of actors that crashed.
    crashes: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def samples(self, client: str, measure: str) -> list[float]:
        return [getattr(each[client], measure) for each in self.strikes]

    def total(self, measure: str, client: str = "") -> float:
        """Return a measure of one client or of all. That is the mean for the pause, and otherwise the sum."""
        clients = [client] if client else self.strikes[0]
        found = sum(sum(self.samples(each, measure)) for each in clients)
        return found / len(self.strikes) if measure == "pause" else found


#: The outcomes of systems that ran side by side. The first system is compared with the others.
Run = dict[str, Outcome]


def longest_pause(successes: Iterable[float], began: float, ended: float) -> float:
    """Return the longest time between ``began`` and ``ended`` in which nothing succeeded."""
    times = sorted([began, ended, *(each for each in successes if began < each < ended)])
    return max(later - earlier for earlier, later in itertools.pairwise(times))


@dataclass(frozen=True)
class Judge:
    """Compares the first system of some runs with another one."""

    #: By how much a client's total in a run may exceed that on the other system. Other measures are not compared.
    tolerances: Mapping[str, float]
    #: The share of the other system's total that is tolerated in addition.
    share: float = 0
    #: For the measures whose worst strikes are compared too, what ordinary bad luck can add to a strike.
    margins: Mapping[str, float] = field(default_factory=dict)
    #: Whether a single run in which only the first system does not recover is merely repeated.
    forgives_once: bool = False

    def worse(self, runs: list[Run], other: str) -> list[str]:
        """Return the ways in which the first system is worse. A difference that could not be retested counts."""
        beside = [_first(run) for run in runs if other in run and run[other].strikes]
        unfinished = [each for each in beside if not each.strikes]
        if len(unfinished) > 1 or not (self.forgives_once or all(x.is_void for x in unfinished)):
            return ["only it does not finish"]
        pairs = _pairs(runs, other)
        times_min, errors_min = 1, _ERRORS_SUSPECT
        if len(pairs) > 1:
            # As in Student's test, a few strikes must differ by more, because their scatter is less certain.
            strikes = sum(len(ours.strikes) for ours, _ in pairs)
            times_min, errors_min = 2, _ERRORS_SURE * (1 + 1.5 / (strikes - 1))
        excesses = self._excesses(runs, other)
        return [
            what for what, times, errors in excesses if times >= times_min and errors >= errors_min
        ]

    def is_undecided(self, runs: list[Run], other: str) -> bool:
        """Return whether another run could change the verdict."""
        finished = len(_pairs(runs, other))
        if not finished or _unfinished(runs) == 1:
            return True
        if finished > 1 and self.worse(runs, other):
            return False
        suspect = _ERRORS_SUSPECT * math.sqrt(finished)
        return any(errors >= suspect for _, _, errors in self._excesses(runs, other))

    def _excesses(self, runs: list[Run], other: str) -> Iterator[tuple[str, int, float]]:
        """Yield each measure that was beyond its tolerance, in how many runs, and by how many standard errors."""
        pairs = _pairs(runs, other)
        clients = pairs[0][0].strikes[0] if pairs else ()
        for client, (measure, tolerance) in itertools.product(clients, self.tolerances.items()):
            times = sum(
                ours.total(measure, client)
                > theirs.total(measure, client) * (1 + self.share) + tolerance
                for ours, theirs in pairs
            )
            what = f"{client} {measure.replace('_', ' ')}"
            if times:
                yield what, times, _standard_errors(pairs, client, measure)
            # One bad strike is one standard error, however bad it is, so the scatter must not excuse it.
            if times := self._runs_far_worse(pairs, client, measure):
                yield f"{what} in the worst strike", times, math.inf

    def _runs_far_worse(
        self, pairs: list[tuple[Outcome, Outcome]], client: str, measure: str
    ) -> int:
        """Return how many runs had a strike far worse than the other system's worst in any run."""
        worst = max(max(theirs.samples(client, measure)) for _, theirs in pairs)
        limit = worst * _FAR_FACTOR + self.margins.get(measure, math.inf)
        return sum(max(ours.samples(client, measure)) > limit for ours, _ in pairs)


def _standard_errors(pairs: list[tuple[Outcome, Outcome]], client: str, measure: str) -> float:
    """Return by how many standard errors the first system's mean is higher, over the strikes of all runs."""
    if measure not in _SCATTERING or len(pairs[0][0].strikes) == 1:
        return math.inf
    ours, theirs = (
        [x for pair in pairs for x in pair[side].samples(client, measure)] for side in (0, 1)
    )
    error = math.sqrt((statistics.variance(ours) + statistics.variance(theirs)) / len(ours))
    return (statistics.fmean(ours) - statistics.fmean(theirs)) / max(error, 1e-9)


def _pairs(runs: list[Run], other: str) -> list[tuple[Outcome, Outcome]]:
    pairs = [(_first(run), run[other]) for run in runs if other in run]
    return [(ours, theirs) for ours, theirs in pairs if ours.strikes and theirs.strikes]


def _first(run: Run) -> Outcome:
    return next(iter(run.values()))


def _unfinished(runs: list[Run]) -> int:
    return sum(not _first(run).strikes for run in runs)


def has_crashed(runs: list[Run]) -> bool:
    return any(_first(run).crashes for run in runs)


def is_incomplete(runs: list[Run]) -> bool:
    """Return whether some system has no result to compare, or the first system failed to finish repeatedly."""
    return _unfinished(runs) > 1 or not all(_pairs(runs, system) for system in runs[0])
