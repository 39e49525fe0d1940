"""Tests for scheduling archive segments and base backups."""

from __future__ import annotations

import pytest

from zetcd.core.archive.schedule import (
    SEGMENT_BYTES,
    PendingEntries,
    SinceBase,
    is_base_due,
    is_segment_due,
    spread_seconds,
)

MIB = 1024 * 1024


@pytest.mark.parametrize(
    ("waiting", "is_due"),
    [
        (PendingEntries(0, SEGMENT_BYTES, 99.0), False),
        (PendingEntries(1, 100, 9.9), False),
        (PendingEntries(1, 100, 10.0), True),
        (PendingEntries(1, SEGMENT_BYTES, 0.0), True),
    ],
)
def test_a_segment_is_due_after_a_time_or_when_there_is_much(
    waiting: PendingEntries, is_due: bool
) -> None:
    assert is_segment_due(waiting, 10.0) is is_due


@pytest.mark.parametrize(
    ("since", "is_due"),
    [
        (SinceBase(0, 0, 999_999, 9_999, MIB), False),
        (SinceBase(0, 0, 1_000_000, 5, MIB), True),
        (SinceBase(0, 0, 999_999, 10_000, MIB), True),
        (SinceBase(500, 8 * MIB, 600, 5, 16 * MIB), True),
        (SinceBase(500, 1024 * MIB, 600, 5, 16 * MIB), False),
        (SinceBase(500, 1024 * MIB, 600, 5, 256 * MIB), True),
        (SinceBase(500, 1024 * MIB, 600, 5, MIB, is_broken=True), True),
    ],
)
def test_a_base_is_due_when_a_restore_would_take_long(since: SinceBase, is_due: bool) -> None:
    assert is_base_due(since) is is_due


def test_the_wait_for_other_archivers_grows_with_the_upload_within_bounds() -> None:
    assert [spread_seconds(mib << 20, 0) for mib in (0, 1, 100, 8000)] == [0, 30, 100, 600]
    assert [spread_seconds(100 << 20, interval) for interval in (10, 86_400)] == [5, 100]
