"""Tests for reading wait times from the members' metrics."""

from __future__ import annotations

from bench.experiments.tails import WAITS, Side, waits_of
from zetcd.telemetry.metrics import DEFINITIONS, Histogram, exposition, histogram_sample


def test_waits_are_added_up_and_shown_in_milliseconds() -> None:
    name = WAITS["slice"]
    samples = []
    for task, seconds in (("compaction", 0.0001), ("defragmentation", 0.003)):
        histogram = Histogram.of(name)
        histogram.observe_many(seconds, 200 if task == "compaction" else 1)
        samples.append(histogram_sample(name, histogram, task))
    side = Side(waits=waits_of(exposition(samples).decode()))
    assert side.longest() == "slice 0.1, 3.2"


def test_the_members_have_these_metrics() -> None:
    assert set(WAITS.values()) <= set(DEFINITIONS)
