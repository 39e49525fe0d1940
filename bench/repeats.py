"""Measures a round once more if the machine was busy with other things.

A round of a group of workloads is repeated as a whole, on every system: ratios are formed within a round.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from bench.results import Measurement, Session
from bench.workloads import Workload


@dataclass(frozen=True)
class Round:
    """The workloads of one group in one round."""

    number: int
    group: tuple[Workload, ...]

    def __str__(self) -> str:
        """Name it as people count."""
        return f"round {self.number + 1}, {self.group[0].group}"

    def measurements(self, session: Session) -> list[Measurement]:
        """Return its runs."""
        names = {workload.name for workload in self.group}
        every = session.measurements
        return [each for each in every if each.round == self.number and each.workload in names]


#: Measures a round anew, into a session of its own.
Measure = Callable[[Session, Round], None]


def disturbed_rounds(session: Session, groups: list[list[Workload]]) -> list[Round]:
    """Return the rounds with a disturbed run, those with most of them first."""
    numbers = sorted({each.round for each in session.measurements})
    rounds = [Round(number, tuple(group)) for number in numbers for group in groups]
    found = [each for each in rounds if _disturbed(each.measurements(session))]
    return sorted(found, key=lambda each: -_disturbed(each.measurements(session)))


def repeat(session: Session, disturbed: Round, measure: Measure) -> None:
    """Measure a round again; keep what was measured in more quiet, and note what was done."""
    again = Session(session.started, session.command)
    measure(again, disturbed)
    session.notes += again.notes
    first, second = disturbed.measurements(session), again.measurements
    if len(second) < len(first) or _disturbed(second) >= _disturbed(first):
        session.notes.append(f"{disturbed} was disturbed, and no better when it was measured again")
        return
    at = session.measurements.index(first[0])
    rest = [each for each in session.measurements[at:] if each not in first]
    session.measurements[at:] = [*second, *rest]
    session.notes.append(f"{disturbed} was disturbed: these are the figures of its repetition")


def _disturbed(measurements: list[Measurement]) -> int:
    """Return how many runs were disturbed."""
    return sum(bool(each.disturbances) for each in measurements)
