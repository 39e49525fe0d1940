"""Generates the tables of metrics in docs/reference/metrics.md from their definitions."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from zetcd.telemetry.metrics.definitions import GROUPS, MetricDefinition

FILE: Final = Path(__file__).parents[1] / "docs/reference/metrics.md"
MARK: Final = (
    "<!-- `python -m tools` writes the rest of this page from zetcd/telemetry/metrics. -->"
)
#: The commands, settings and metrics that help texts mention. A help text is plain, so it does not mark them.
_CODE: Final = re.compile(r"zetcd backup run|warning-apply-duration|metrics = \w+|zetcd_\w+")


def text() -> str:
    """Return the page: its introduction as it is written, and a table for each group."""
    introduction, _ = FILE.read_text().split(MARK)
    lines = [introduction + MARK]
    for title, metrics in GROUPS.items():
        lines += ["", f"## {title}", "", "| Metric | Type | Labels | Meaning |", "| --- " * 4 + "|"]
        lines += map(_row, sorted(metrics, key=lambda each: each.name))
    return "\n".join(lines) + "\n"


def _row(metric: MetricDefinition) -> str:
    meaning = _CODE.sub(r"`\g<0>`", metric.help)
    return f"| `{metric.name}` | {metric.kind.value} | {', '.join(metric.labels)} | {meaning} |"
