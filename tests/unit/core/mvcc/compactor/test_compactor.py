"""Tests for the periodic and revision compactors, which share the same interface."""

from __future__ import annotations

import pytest

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.compactor import (
    Compactor,
    CompactorInput,
    PeriodicCompactor,
    RevisionCompactor,
)
from zetcd.core.mvcc.compactor.compactor import (
    COMPACT_INTERVAL_SECONDS_MAX,
    INTERVAL_SECONDS,
    SAMPLES_PER_INTERVAL,
)

HOUR = 3600.0
#: The start time of the simulated workload, which begins at revision 1 and makes one write per second.
START = 1000.0


@pytest.mark.parametrize("compactor", [PeriodicCompactor(60.0, 5.0), RevisionCompactor(10, 5.0)])
def test_a_look_moves_the_next_one(compactor: Compactor) -> None:
    at = compactor.next_at
    assert at >= 5.0
    assert compactor.poll(CompactorInput(1, 0, is_leading=True), at) is None
    assert compactor.next_at > at


# --- periodic -------------------------------------------------------------------------------------


class Run:
    """Drives a compactor and applies each compaction that it proposes, unless ``loses`` is set."""

    def __init__(self, period: float, *, is_leading: bool = True) -> None:
        self.compactor = PeriodicCompactor(period, START)
        self.is_leading = is_leading
        self.loses = False
        self.compact_revision: Revision = 0
        #: A (seconds since the start, revision) pair for each proposal.
        self.proposed: list[tuple[float, Revision]] = []

    def until(self, seconds: float) -> Run:
        while self.compactor.next_at - START <= seconds:
            now = self.compactor.next_at
            standing = CompactorInput(1 + int(now - START), self.compact_revision, self.is_leading)
            revision = self.compactor.poll(standing, now)
            assert self.compactor.next_at > now
            if revision is not None:
                self.proposed.append((now - START, revision))
                if not self.loses:
                    self.compact_revision = revision
        return self


@pytest.mark.parametrize("period", [60.0, 600.0, HOUR])
def test_a_period_of_up_to_an_hour_compacts_once_each_period(period: float) -> None:
    run = Run(period).until(3 * period)
    assert [revision for _, revision in run.proposed] == [1, 1 + period, 1 + 2 * period]
    assert [at for at, _ in run.proposed] == pytest.approx([period, 2 * period, 3 * period])


def test_a_longer_period_compacts_each_hour_after_the_first_whole_one() -> None:
    run = Run(5 * HOUR).until(8 * HOUR)
    assert run.proposed == [(hours * HOUR, 1 + (hours - 5) * HOUR) for hours in (5, 6, 7, 8)]


def test_samples_are_a_tenth_of_the_interval_apart() -> None:
    assert Run(60.0).until(0).compactor.next_at == START + 60 / SAMPLES_PER_INTERVAL
    slow = Run(24 * HOUR).until(0)
    assert slow.compactor.next_at == START + COMPACT_INTERVAL_SECONDS_MAX / SAMPLES_PER_INTERVAL


def test_a_lost_proposal_is_made_again_at_the_next_sample() -> None:
    run = Run(100.0)
    run.loses = True
    run.until(115)
    run.loses = False
    run.until(215)
    # Each retry uses the revision from one period earlier. After a success, the next compaction waits until it is due.
    assert run.proposed == [(100.0, 1), (110.0, 11), (120.0, 21)]
    assert run.until(220).proposed[3:] == [(220.0, 121)]


def test_only_the_leader_compacts_and_a_new_one_knows_the_past() -> None:
    run = Run(100.0, is_leading=False).until(455)
    assert not run.proposed
    run.is_leading = True
    assert run.until(460).proposed == [(460.0, 361)]


def test_nothing_new_is_not_compacted_again() -> None:
    compactor, now = PeriodicCompactor(100.0, START), START
    proposed, compact_revision = [], 0
    while now < START + 1000:
        now = compactor.next_at
        revision = compactor.poll(CompactorInput(7, compact_revision, is_leading=True), now)
        if revision is not None:
            proposed.append(revision)
            compact_revision = revision
    assert proposed == [7]


def test_a_client_that_was_faster_counts_as_done() -> None:
    run = Run(100.0)
    run.compact_revision = 50
    run.until(205)
    # At 100 s, revision 1 has already been compacted, so the next compaction is due one period later.
    assert run.proposed == [(200.0, 101)]


# --- revision -------------------------------------------------------------------------------------


def test_it_looks_each_five_minutes_and_keeps_what_it_was_told() -> None:
    compactor = RevisionCompactor(1000, START)
    assert compactor.next_at == START + INTERVAL_SECONDS
    now = compactor.next_at
    assert compactor.poll(CompactorInput(1000, 0, is_leading=True), now) is None
    assert compactor.next_at == now + INTERVAL_SECONDS
    assert compactor.poll(CompactorInput(1001, 0, is_leading=True), now) == 1
    assert compactor.poll(CompactorInput(5000, 1, is_leading=True), now) == 4000


def test_a_lost_proposal_is_made_again_and_a_done_one_is_not() -> None:
    compactor = RevisionCompactor(10, START)
    assert compactor.poll(CompactorInput(100, 0, is_leading=True), START) == 90
    assert compactor.poll(CompactorInput(100, 0, is_leading=True), START) == 90
    assert compactor.poll(CompactorInput(100, 90, is_leading=True), START) is None


def test_only_the_leader_compacts() -> None:
    compactor = RevisionCompactor(10, START)
    assert compactor.poll(CompactorInput(100, 0, is_leading=False), START) is None
