"""Tests for opening an object store from its URL."""

from __future__ import annotations

import errno
import runpy
import sys
from pathlib import Path

import pytest

from zetcd.backup.stores import opening
from zetcd.backup.stores.opening import open_store
from zetcd.errors import InvalidArgument


def test_a_directory_is_named_by_its_url_or_its_path(tmp_path: Path) -> None:
    place = tmp_path / "with space"
    place.mkdir()
    open_store(place.as_uri(), "--to").put("a", [b"1"])
    open_store(str(place), "--to").put("b", [b"1"])
    assert sorted(each.name for each in place.iterdir()) == ["a", "b"]


@pytest.mark.parametrize(
    "url",
    ["ftp://bucket/prod", "file://host/backups", "file:backups", "file:///tmp?x=1", "http://host/"],
)
def test_other_places_are_refused(url: str) -> None:
    with pytest.raises(InvalidArgument, match="file:///backups/prod") as raised:
        open_store(url, "--to")
    assert url in str(raised.value)


def test_a_directory_that_is_missing_may_be_a_disk(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match="mount"):
        open_store(str(tmp_path / "prod"), "--to")
    assert not (tmp_path / "prod").exists()


def test_an_archive_that_cannot_be_examined_is_not_called_missing(tmp_path: Path) -> None:
    (tmp_path / "loop").symlink_to("loop")
    # Unlike a denied permission, this error also reaches root.
    for look in (
        lambda: open_store(str(tmp_path / "loop"), "--from"),
        open_store(str(tmp_path), "--from").folders,
    ):
        with pytest.raises(OSError, match="loop") as raised:
            look()
        assert raised.value.errno == errno.ELOOP


def test_what_has_to_be_installed_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "obstore", None)
    monkeypatch.delitem(sys.modules, "zetcd.backup.stores.cloud", raising=False)
    # A fresh copy of the module, because other tests have already resolved its lazy import.
    fresh = runpy.run_path(opening.__file__)
    with pytest.raises(InvalidArgument, match=r"/python\S* -m pip install 'zetcd\[backup\]'"):
        fresh["open_store"]("s3://bucket/prod", "--to")
