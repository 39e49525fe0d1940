"""Checks the sizing examples in docs/operations.md against the policies that decide what is kept."""

from __future__ import annotations

import re

import pytest

from tests.manual.blocks import DOCS
from zetcd.config.auto_compaction import parse_retention
from zetcd.core.archive.retention import BASES_KEPT
from zetcd.core.archive.schedule import SinceBase, is_base_due
from zetcd.core.mvcc.compactor.compactor import CompactorInput, PeriodicCompactor

PAGE = (DOCS / "operations.md").read_text()
GIB = 2**30


def figures(row: str, *, first_column: int) -> list[float]:
    """Return the numbers in the table row that begins with ``row``."""
    (line,) = (each for each in PAGE.splitlines() if each.startswith(f"| {row}"))
    cells = line.split("|", first_column)[-1].replace(",", "")
    return [float(each) for each in re.findall(r"[\d.]+", cells)]


def peak_minutes(retention: float, restart_minute: int) -> int:
    """Return the longest history of a leader that gets one write per minute and restarts once."""
    compactor, compacted, peak = PeriodicCompactor(retention, 0), 0, 0
    for minute in range(1, 1000):
        peak = max(peak, minute - max(compacted, 1))
        if minute == restart_minute:
            compactor = PeriodicCompactor(retention, 60 * minute)
        if 60 * minute >= compactor.next_at:
            state = CompactorInput(minute, compacted, is_leading=True)
            compacted = compactor.poll(state, 60 * minute) or compacted
    return peak


@pytest.mark.parametrize("retention", ["10m", "1h", "3h"])
def test_the_quota_is_sized_for_the_peak_of_the_history(retention: str) -> None:
    seconds = parse_retention("periodic", retention)
    steady = peak_minutes(seconds, 1)
    restarted = max(peak_minutes(seconds, each) for each in range(400, 460))
    expected = [steady, 140 + 510 * steady / 60, restarted, 140 + 510 * restarted / 60]
    assert figures(f"`{retention}`", first_column=2) == expected


def test_the_archive_is_sized_for_the_base_backups_of_a_week() -> None:
    rows = ("`M`", "`W`", "`B`", "`N`", "`C`", "total")
    members, written, base, count, copies, total = (
        figures(each, first_column=3)[-1] for each in rows
    )
    write_bytes = 16 + 1024 + 200
    assert written == round(7 * 86_400 * 100 * write_bytes / GIB)
    bases, writes = 0, 0
    for _ in range(7 * 8640):
        writes += 1000
        if is_base_due(SinceBase(0, int(base * GIB), writes, writes // 1000, writes * write_bytes)):
            bases, writes = bases + 1, 0
    assert 0.95 * count <= bases + 30 + BASES_KEPT <= count
    assert 0.95 * total <= members * written + copies * count * base <= total
