"""Reruns rounds that were affected by other activity on the machine.

Because ratios are computed within a round, the round's entire workload group is rerun on every system.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from bench.results import Measurement, Session
from bench.workloads import Workload


@dataclass(frozen=True)
class Round:
    """One round of a workload group."""

    number: int
    group: tuple[Workload, ...]

    def __str__(self) -> str:
        """Return a display name, with rounds numbered from 1."""
        return f"round {self.number + 1}, {self.group[0].group}"

    def measurements(self, session: Session) -> list[Measurement]:
        """Return the session's measurements that belong to this round."""
        names = {workload.name for workload in self.group}
        every = session.measurements
        return [each for each in every if each.round == self.number and each.workload in names]


#: A function that reruns a round and records the results in a separate session.
Measure = Callable[[Session, Round], None]


def disturbed_rounds(session: Session, groups: list[list[Workload]]) -> list[Round]:
    """Return the rounds that contain noisy runs, in descending order of the number of such runs."""
    numbers = sorted({each.round for each in session.measurements})
    rounds = [Round(number, tuple(group)) for number in numbers for group in groups]
    found = [each for each in rounds if _disturbed(each.measurements(session))]
    return sorted(found, key=lambda each: -_disturbed(each.measurements(session)))


def repeat(session: Session, disturbed: Round, measure: Measure) -> None:
    """Rerun a round, keep the less noisy set of results, and record the outcome in the session notes."""
    again = Session(session.started, session.command)
    measure(again, disturbed)
    session.notes += again.notes
    session.failures += again.failures
    first, second = disturbed.measurements(session), again.measurements
    if len(second) < len(first) or _disturbed(second) >= _disturbed(first):
        session.notes.append(f"{disturbed} was disturbed, and no better when it was measured again")
        return
    at = session.measurements.index(first[0])
    rest = [each for each in session.measurements[at:] if each not in first]
    session.measurements[at:] = [*second, *rest]
    session.notes.append(f"{disturbed} was disturbed: these are the figures of its repetition")


def _disturbed(measurements: list[Measurement]) -> int:
    """Return the number of runs that were affected by noise."""
    return sum(bool(each.disturbances) for each in measurements)
