"""Tests that released logs with a spare segment or a reserve can be read and continued."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.compatibility.directories import unpack
from tests.compatibility.record import recorded, releases_since
from tests.compatibility.reserves import RESERVE_NAMES
from tests.compatibility.spare_segments import OPTIONS, RENAME_LOST, WAITING, append
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import open_log


@pytest.mark.parametrize("release", releases_since("0.6.0"))
@pytest.mark.parametrize("name", [WAITING, RENAME_LOST])
def test_a_log_with_a_spare_segment_keeps_its_entries_and_takes_more(release, name, tmp_path):
    expected = unpack(recorded(release, "spare_segments"), name, tmp_path)
    wal = tmp_path / name / "data/wal"
    assert any((wal / "next.tmp").read_bytes()) == (name == RENAME_LOST)
    assert_continues(wal, expected)


@pytest.mark.parametrize("name", RESERVE_NAMES)
def test_a_log_with_a_reserve_keeps_its_entries_and_takes_more(name, tmp_path):
    for release in releases_since("0.7.0"):
        expected = unpack(recorded(release, "reserves"), name, tmp_path / release)
        wal = tmp_path / release / name / "data/wal"
        assert set((wal / name).read_bytes()) == {0}
        assert_continues(wal, expected)


def assert_continues(wal, expected):
    with closing(open_log(OSFileSystem(), str(wal), OPTIONS)) as log:
        append(log, "after the upgrade")
    with closing(open_log(OSFileSystem(), str(wal), OPTIONS)) as log:
        found = [each.data.decode() for each in log.read(1, log.last_index + 1, 1 << 20)]
    assert found == [*expected["entries"], "after the upgrade"]
