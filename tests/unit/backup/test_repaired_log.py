"""Tests that archiving continues after a member has repaired its log."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.archiver import Archiver
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.errors import WalCorruption


def test_damage_to_entries_that_wait_for_the_archive_ends_with_the_repair(tmp_path: Path) -> None:
    (tmp_path / "archive").mkdir()
    stored = StoredArchive(DirectoryStore(tmp_path / "archive"), CLUSTER)
    with (
        closing(History(tmp_path / "member")) as history,
        closing(Archiver(history.paths, stored, history.seen, seconds_max=10.0)) as archiver,
    ):
        archiver.step(0.0, is_last=True)
        ((name, offset),) = history.storage.segment_ends()
        history.add_entries(3)
        archiver.step(1.0)
        with (history.paths.wal_dir / name).open("r+b") as segment:
            segment.seek(offset)
            segment.write(b"damage")
        with pytest.raises(WalCorruption):
            archiver.step(20.0)

        history.storage.seal(0)
        history.checkpoint()
        history.storage.drop_through(0)
        history.add_entries(3)
        archiver.step(40.0)
        archiver.step(60.0)
        assert archiver.index == history.storage.last_index
