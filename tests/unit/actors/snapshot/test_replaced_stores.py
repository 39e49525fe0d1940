"""Tests that a replaced store file is retained until its readers have had time to close it."""

from __future__ import annotations

from pathlib import Path

from zetcd.actors.snapshot.replaced_stores import ReplacedStores
from zetcd.runtime.files.durable import OSFileSystem


def test_what_was_replaced_goes_after_a_while_and_nothing_else(tmp_path: Path) -> None:
    names = ("db", "db.replaced-7-1", "db.defragmented-7-2", "wal")
    for name in names:
        (tmp_path / name).mkdir()
        (tmp_path / name / "data.mdb").touch()
    stores = ReplacedStores(tmp_path / "db", OSFileSystem())
    stores.advance(5.0)
    stores.store_replaced(10.0)
    # A second store is replaced while the first awaits removal. It will be reported in a separate message.
    (tmp_path / "db.replaced-7-2").mkdir()
    stores.advance(stores.wake_at() - 0.001)
    assert {each.name for each in tmp_path.iterdir()} == {*names, "db.replaced-7-2"}
    stores.advance(stores.wake_at())
    assert sorted(each.name for each in tmp_path.iterdir()) == [
        *("db", "db.defragmented-7-2", "db.replaced-7-2", "wal")
    ]
    assert stores.wake_at() == float("inf")
