"""Tests that archive segments can be merged while they are being read, without losing any entries."""

from __future__ import annotations

from pathlib import Path

from structlog.testing import capture_logs

from tests.unit.backup.archives import archive, archive_of, ignored, join
from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.verify import verify


def test_who_reads_goes_on_with_the_joined_segments(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    for _ in range(16):
        history.add_entries(2)
        archive(history, stored)
    last = stored.contents().segments[-1]
    reading = stored.segments(find(stored, RestoreTarget()).route)
    found = {each.index for each in next(reading).entries}
    join(stored, 3)
    now = stored.contents().segments
    assert len(now) == 5
    assert now[-1] == last
    found |= {entry.index for segment in reading for entry in segment.entries}
    assert found == set(range(1, last.last + 1))
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision


def test_a_damaged_segment_stays_and_is_named(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    for _ in range(16):
        history.add_entries(2)
        archive(history, stored)
    damaged = stored.contents().segments[5]
    path = tmp_path / "archive" / f"{CLUSTER:016x}" / str(damaged)
    path.write_bytes(path.read_bytes()[:-1])
    with capture_logs() as logs:
        join(stored, 3)
    assert str(damaged) in logs[0]["error"]
    assert damaged in stored.contents().segments
    assert len(stored.contents().segments) < 12
