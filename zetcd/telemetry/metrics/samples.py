"""Builds metric samples to send to the supervisor. Using an undefined metric name is a programming error."""

from __future__ import annotations

from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics.definitions import DEFINITIONS, MetricType
from zetcd.telemetry.metrics.histogram import Histogram


def sample(name: str, value: float, *labels: str) -> MetricSample:
    """Build a sample for a counter or gauge."""
    definition = DEFINITIONS[name]
    assert definition.kind is not MetricType.HISTOGRAM
    assert len(labels) == len(definition.labels), name
    return MetricSample(name, float(value), labels)


def histogram_sample(name: str, histogram: Histogram, *labels: str) -> MetricSample:
    """Build a sample for a histogram."""
    definition = DEFINITIONS[name]
    assert len(histogram.counts) == len(definition.buckets) + 1, name
    assert len(labels) == len(definition.labels), name
    return MetricSample(name, float(histogram.sum), labels, tuple(histogram.counts))
