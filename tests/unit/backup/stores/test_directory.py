"""Tests that backup files are created atomically and never modified."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.stores.object_store import StoredFile, StoredObject


def test_an_object_is_read_as_it_was_written(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)
    assert store.put("c1/log/a", [b"01", b"2345"])
    assert store.put("c1/base/b", [b""])
    assert store.read("c1/log/a", 3, 1) == b"123"
    assert store.size("c1/log/a") == 6
    assert store.list_objects("c1/log/") == [StoredObject("c1/log/a", 6)]
    assert [each.name for each in store.list_objects()] == ["c1/base/b", "c1/log/a"]
    assert store.folders() == ["c1"]
    file = StoredFile(store, "c1/log/a")
    assert (file.size(), file.pread(2, 4), file.pread(0, 0)) == (6, b"45", b"")
    file.close()


def test_nothing_is_ever_written_over(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)
    assert store.put("a", [b"first"])
    assert not store.put("a", [b"second"])
    assert store.read("a", 99) == b"first"


def test_of_two_writers_at_the_same_moment_one_wins(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)

    def slow() -> Iterator[bytes]:
        yield b"slow"
        assert DirectoryStore(tmp_path).put("a", [b"quick"])

    assert not store.put("a", slow())
    assert store.read("a", 99) == b"quick"
    assert [each.name for each in tmp_path.iterdir()] == ["a"]


def test_what_is_half_written_does_not_count(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)

    def broken() -> Iterator[bytes]:
        yield b"half"
        (partial,) = (tmp_path / "c1").iterdir()
        os.link(partial, partial.with_name("a.0.partial"))
        raise OSError(errno.EIO, "the disk is gone")

    with pytest.raises(OSError, match="the disk is gone"):
        store.put("c1/a", broken())
    assert store.list_objects() == []
    assert len(list((tmp_path / "c1").iterdir())) == 1
    store.remove_leftovers()
    assert len(list((tmp_path / "c1").iterdir())) == 1, "another process may be writing it"
    os.utime(tmp_path / "c1/a.0.partial", (0, 0))
    store.remove_leftovers()
    assert list((tmp_path / "c1").iterdir()) == []


def test_what_is_deleted_is_gone(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)
    store.put("a", [b"1"])
    store.delete("a")
    store.delete("a")
    assert store.list_objects() == []
    with pytest.raises(FileNotFoundError):
        store.read("a", 1)


def test_a_disk_that_is_gone_is_not_an_empty_archive(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path / "gone")
    with pytest.raises(FileNotFoundError):
        store.list_objects("c1/")
    with pytest.raises(FileNotFoundError):
        store.put("c1/a", [b"1"])
    assert not (tmp_path / "gone").exists()
