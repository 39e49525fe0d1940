"""Test helpers for inspecting metric samples."""

from __future__ import annotations

from collections.abc import Iterable

from zetcd.messages.node import MetricSample


def value_of(samples: Iterable[MetricSample], name: str, *labels: str) -> float:
    """Return the value of the only sample with this name and these labels."""
    (found,) = (each for each in samples if each.name == name and each.labels == labels)
    return found.value


def count_of(samples: Iterable[MetricSample], name: str, *labels: str) -> int:
    """Return the number of observations in a histogram."""
    (found,) = (each for each in samples if each.name == name and each.labels == labels)
    return sum(found.counts)
