"""Renders the samples of all actors in the Prometheus text format, version 0.0.4."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics.definitions import DEFINITIONS, MetricDefinition, MetricType

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

Labels = tuple[str, ...]
#: Maps each label set to its value. For a histogram, the value consists of the sum and the bucket counts.
_Series = dict[Labels, tuple[float, tuple[int, ...]]]

_ESCAPES: Final = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def exposition(samples: Iterable[MetricSample]) -> bytes:
    """Render the samples, summing any that have the same name and labels."""
    series: dict[str, _Series] = {}
    for sample in samples:
        # Skip unknown metrics, which an actor running a different version can send during a restart.
        if sample.name in DEFINITIONS:
            _add(series.setdefault(sample.name, {}), sample)
    lines: list[str] = []
    for name, definition in DEFINITIONS.items():
        found = series.get(name)
        if found:
            lines += (f"# HELP {name} {definition.help}", f"# TYPE {name} {definition.kind.value}")
            for labels, (value, counts) in sorted(found.items()):
                lines += _sample(definition, labels, value, counts)
    return ("\n".join(lines) + "\n").encode()


def _add(series: _Series, sample: MetricSample) -> None:
    value, counts = series.get(sample.labels, (0.0, (0,) * len(sample.counts)))
    added = tuple(left + right for left, right in zip(counts, sample.counts, strict=True))
    series[sample.labels] = (value + sample.value, added)


def _sample(
    definition: MetricDefinition, labels: Labels, value: float, counts: tuple[int, ...]
) -> list[str]:
    name = definition.name
    # Sort the labels by name, as the Prometheus client libraries do. The bucket bound label always comes last.
    pairs = dict(sorted(zip(definition.labels, labels, strict=True)))
    if definition.kind is not MetricType.HISTOGRAM:
        return [f"{name}{_braces(pairs)} {number(value)}"]
    bounds = (*map(number, definition.buckets), "+Inf")
    totals = tuple(accumulate(counts))
    lines = [
        f"{name}_bucket{_braces(pairs | {'le': bound})} {total}"
        for bound, total in zip(bounds, totals, strict=True)
    ]
    return [
        *lines,
        f"{name}_sum{_braces(pairs)} {number(value)}",
        f"{name}_count{_braces(pairs)} {totals[-1]}",
    ]


def _braces(pairs: Mapping[str, str]) -> str:
    inside = ",".join(f'{name}="{value.translate(_ESCAPES)}"' for name, value in pairs.items())
    return f"{{{inside}}}" if inside else ""


def number(value: float) -> str:
    """Format a number in the shortest form that parses to the same value."""
    if value == math.inf:
        return "+Inf"
    return str(int(value)) if value == int(value) and abs(value) < 1e15 else repr(value)
