"""Tests for verifying an archive that its archivers keep changing."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from tests.unit.backup.archives import archive_of, days_of
from tests.unit.backup.history import History
from zetcd.backup.verify import verify


def test_files_may_be_pruned_while_the_base_backups_are_read(tmp_path: Path) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        days_of(history, stored, 4)
    contents = stored.contents()
    expired = [*contents.segments[:3], *contents.bases[:2]]

    def prune(_: int) -> None:
        while expired:
            stored.remove(expired.pop())

    (proved,) = verify(stored, tmp_path, prune)
    assert (proved.first, proved.revision) == (contents.bases[2].index, history.revision)
