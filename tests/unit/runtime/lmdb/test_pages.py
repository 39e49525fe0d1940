"""Tests that the free page count is consistent with the data that was written and deleted."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.page_copy import LmdbCopy
from zetcd.runtime.lmdb.pages import free_pages

MAP_BYTES = 16 << 20


def count(environment: lmdb.Environment, path: Path) -> int:
    with environment.begin() as transaction, (path / "data.mdb").open("rb") as file:
        return free_pages(file.fileno(), transaction.id(), environment.stat()["psize"])


def test_big_values_leave_their_pages_free(tmp_path: Path) -> None:
    environment = lmdb.open(str(tmp_path), map_size=1 << 26, sync=False)
    page_bytes = environment.stat()["psize"]
    assert count(environment, tmp_path) == 0
    with environment.begin(write=True) as transaction:
        for number in range(600):
            transaction.put(b"%d" % number, b"v" * page_bytes * 3)
    with environment.begin(write=True) as transaction:
        for number in range(600):
            transaction.delete(b"%d" % number)
    # Each value occupied four pages, and the free list itself spans more than one page.
    assert 2400 <= count(environment, tmp_path) <= 2450
    environment.close()


@pytest.mark.parametrize("kept_pages", [0, 2])
@pytest.mark.parametrize("filling", [b"", b"\0", b"\xff", b"\x01", b"\x04"])
def test_pages_that_are_cut_off_or_overwritten_are_damage(
    tmp_path: Path, kept_pages: int, filling: bytes
) -> None:
    with lmdb.open(str(tmp_path), sync=False) as environment:
        for value in (b"a", b"b", b"c"):
            with environment.begin(write=True) as transaction:
                transaction.put(b"key", value)
        last, page_bytes = environment.info()["last_txnid"], environment.stat()["psize"]
    path = tmp_path / "data.mdb"
    content = path.read_bytes()
    path.write_bytes(content[: kept_pages * page_bytes] + filling * len(content))
    with path.open("rb") as file, pytest.raises(lmdb.CorruptedError):
        free_pages(file.fileno(), last, page_bytes)


def test_a_tree_of_many_small_lists_is_added_up(tmp_path: Path) -> None:
    environment = lmdb.open(str(tmp_path), map_size=1 << 26, sync=False)
    with environment.begin(write=True) as transaction:
        for number in range(20_000):
            transaction.put(b"%d" % number, b"v" * 200)
    last_page = environment.info()["last_pgno"]
    # An open reader prevents freed pages from being reused, so each transaction adds its own free list.
    with environment.begin() as reader:
        for number in range(300):
            with environment.begin(write=True) as transaction:
                transaction.put(b"%d" % number, b"w" * 200)
        assert reader.get(b"0") == b"v" * 200
    added = environment.info()["last_pgno"] - last_page
    assert added > 600
    # Nearly every added page replaced a page that was freed.
    assert 0.9 * added <= count(environment, tmp_path) <= added
    environment.close()


# --- page copy ------------------------------------------------------------------------------------


@pytest.fixture
def backend(tmp_path: Path) -> Iterator[LmdbBackend]:
    (tmp_path / "db").mkdir()
    backend = LmdbBackend(tmp_path / "db", map_bytes=MAP_BYTES)
    SmallStore(backend).put(b"a", b"1" * 100_000)
    yield backend
    backend.close()


def content(copy: LmdbCopy) -> bytes:
    parts = [copy.pread(10_000, at) for at in range(0, copy.bytes_total, 10_000)]
    copy.close()
    return b"".join(parts)


def held(path: Path) -> bytes:
    backend = LmdbBackend(path, map_bytes=MAP_BYTES, readonly=True, has_writer=False, is_file=True)
    with SmallStore(backend).view() as view:
        found = view.get(b"a")
    backend.close()
    return b"" if found is None else found.value


def test_a_copy_is_of_the_file_that_is_open_and_not_of_one_that_took_its_place(
    backend: LmdbBackend, tmp_path: Path
) -> None:
    """Defragmentation replaces the store file before readers are notified."""
    (tmp_path / "db").rename(tmp_path / "old")
    (tmp_path / "db").mkdir()
    (tmp_path / "db" / "data.mdb").write_bytes(bytes(500_000))
    (tmp_path / "copy").write_bytes(content(backend.begin_copy()))
    assert held(tmp_path / "copy") == b"1" * 100_000


def test_a_copy_is_given_up_before_writes_are_refused(backend: LmdbBackend) -> None:
    """Freed pages cannot be reused while a copy is in progress, so the file grows with every put."""
    store, copy = SmallStore(backend), backend.begin_copy()

    def read_slowly() -> None:
        while copy.pread(4096, 8192):
            store.put(b"a", b"2" * 100_000)
            store.compact(store.state.current_revision)

    with pytest.raises(OSError, match="No space left on device"):
        read_slowly()
    copy.close()
    assert not backend.size().refusal(1_000_000, 0)
    # The freed pages can now be reused, so the file stops growing.
    file_bytes = backend.size().file_bytes
    for _ in range(200):
        store.put(b"a", b"3" * 50_000)
        store.compact(store.state.current_revision)
    assert backend.size().file_bytes == file_bytes
