"""Builds metric samples to send to the supervisor. Using an undefined metric name is a programming error."""

from __future__ import annotations

from zetcd.messages.node import Figure
from zetcd.telemetry.metrics.definitions import DEFINITIONS, Kind
from zetcd.telemetry.metrics.histogram import Histogram


def sample(name: str, value: float, *labels: str) -> Figure:
    """Build a sample for a counter or gauge."""
    definition = DEFINITIONS[name]
    assert definition.kind is not Kind.HISTOGRAM
    assert len(labels) == len(definition.labels), name
    return Figure(name, float(value), labels)


def histogram_sample(name: str, histogram: Histogram, *labels: str) -> Figure:
    """Build a sample for a histogram."""
    definition = DEFINITIONS[name]
    assert len(histogram.counts) == len(definition.buckets) + 1, name
    assert len(labels) == len(definition.labels), name
    return Figure(name, float(histogram.sum), labels, tuple(histogram.counts))
