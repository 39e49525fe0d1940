"""Tests that defragmenting a store during writes produces a compact copy with identical contents."""

from __future__ import annotations

import mmap
import resource
import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import lmdb
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.doubles.backend import MemoryBackend
from tests.unit.core.mvcc.small_store import SmallStore
from tests.unit.runtime.lmdb.stores import contents
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table, WriteTransaction
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.errors import NotCapable
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

MAP_BYTES = 1 << 26


def opened(directory: Path, *, slice_pairs_max: int = 3) -> DefragmentableStore:
    directory.mkdir(exist_ok=True)
    lmdb_trust.open_directory(directory, lmdb_trust.trust_token(directory))
    backend = LmdbBackend(directory, map_bytes=MAP_BYTES)
    return DefragmentableStore(backend, directory, MAP_BYTES, slice_pairs_max=slice_pairs_max)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[DefragmentableStore]:
    store = opened(tmp_path / "db")
    yield store
    store.close()


def finish(store: DefragmentableStore) -> str:
    while (outcome := store.defragment_step()) is None:
        pass
    return outcome


@pytest.mark.parametrize("has_checksums", [None, True])
def test_a_copy_does_not_hide_that_a_row_is_lost(store, tmp_path, has_checksums) -> None:
    with store.write() as transaction:
        for number in range(5):
            transaction.table(Table.LEASE).put(b"%8d" % number, b"a lease")
    with (tmp_path / "db" / "data.mdb").open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        for page in range(0, len(mapped), mmap.PAGESIZE):
            if mapped[page : page + mmap.PAGESIZE].endswith(b"0a lease", 0, -1):
                # This header field marks the end of the page's node pointer array.
                mapped[page + 12] -= 2
    store.next_has_checksums = has_checksums
    store.begin_defragmentation()
    with pytest.raises(lmdb.CorruptedError, match=r"table lease: expected 5 rows but found 4"):
        finish(store)


KEYS = st.integers(0, 9).map(lambda number: b"%d" % number)
VALUES = st.integers(0, 9).map(lambda number: bytes([number]) * ENTRY_BYTES)
#: Generates (table, operation, key, value) tuples.
CHANGES = st.tuples(
    st.sampled_from([Table.REV, Table.INDEX, Table.LEASE_KEYS, Table.LEASE, Table.META]),
    st.sampled_from(["set", "set", "delete", "discard", "append"]),
    KEYS,
    VALUES,
)


def change(transaction: WriteTransaction, each: tuple[Table, str, bytes, bytes]) -> None:
    name, operation, key, value = each
    table = transaction.table(name)
    is_multi = name in MULTI_VALUE_TABLES
    if operation == "delete" or (operation == "discard" and not is_multi):
        table.delete(key)
    elif operation == "discard":
        table.discard(key, value)
    elif operation == "append" and not is_multi:
        last = table.last_key()
        table.append((last or b"") + b"x", value)
    elif is_multi:
        if value not in table.values(key):
            table.add(key, value)
    else:
        table.put(key, value)


@pytest.mark.slow
@given(
    before=st.lists(CHANGES, max_size=40),
    meanwhile=st.lists(st.lists(CHANGES, max_size=4), max_size=20),
    slice_pairs_max=st.integers(1, 4),
)
@settings(max_examples=60, deadline=None)
def test_whatever_is_written_meanwhile_the_copy_is_the_store(
    before: list[tuple[Table, str, bytes, bytes]],
    meanwhile: list[list[tuple[Table, str, bytes, bytes]]],
    slice_pairs_max: int,
) -> None:
    model = MemoryBackend()
    with TemporaryDirectory() as directory:
        store = opened(Path(directory) / "db", slice_pairs_max=slice_pairs_max)
        for backend in (store, model):
            with backend.write() as transaction:
                for each in before:
                    change(transaction, each)
        store.begin_defragmentation()
        outcome = None
        for batch in meanwhile:
            for backend in (store, model):
                with backend.write() as transaction:
                    for each in batch:
                        change(transaction, each)
            if outcome is None:
                outcome = store.defragment_step()
        if outcome is None:
            outcome = finish(store)
        assert outcome == ""
        assert contents(store) == contents(model)
        store.close()


def test_it_ends_although_a_writer_appends_before_every_step(store: DefragmentableStore) -> None:
    store.begin_defragmentation()
    for number in range(2 * len(Table)):
        with store.write() as transaction:
            transaction.table(Table.REV).append(b"%03d" % number, b"value")
        before = contents(store)
        if (outcome := store.defragment_step()) is not None:
            break
    assert outcome == ""
    assert contents(store) == before


def test_free_pages_go_back_to_the_file_system_and_a_restart_believes_the_new_file(
    tmp_path: Path,
) -> None:
    store = opened(tmp_path / "db", slice_pairs_max=2_000)
    small = SmallStore(store)
    for number in range(50):
        small.put(b"k%d" % number, bytes(20_000))
    small.delete(b"k", b"l")
    before = store.size()
    with store.write() as transaction:
        for key, _ in list(transaction.table(Table.REV).scan(b"", None)):
            transaction.table(Table.REV).delete(key)
    held = contents(store)
    store.begin_defragmentation()
    assert finish(store) == ""
    assert store.size().file_bytes < before.file_bytes / 5
    assert contents(store) == held
    assert [each.name for each in tmp_path.iterdir()] == ["db"]
    store.close()
    assert lmdb_trust.is_trusted(tmp_path / "db", lmdb_trust.trust_token(tmp_path / "db"))
    again = opened(tmp_path / "db")
    assert contents(again) == held
    # Defragmentation can be repeated any number of times.
    again.begin_defragmentation()
    assert finish(again) == ""
    assert contents(again) == held
    again.close()


def test_what_an_interrupted_one_has_left_is_removed(tmp_path: Path) -> None:
    store = opened(tmp_path / "db")
    SmallStore(store).put(b"a", b"1")
    (tmp_path / "db.defragmented-1-1").mkdir()
    (tmp_path / "db.replaced-1-1").mkdir()
    held = contents(store)
    store.close()
    store = opened(tmp_path / "db")
    assert [each.name for each in tmp_path.iterdir()] == ["db"]
    # A defragmentation that is still running at shutdown also leaves no files behind.
    store.begin_defragmentation()
    store.close()
    assert [each.name for each in tmp_path.iterdir()] == ["db"]
    store = opened(tmp_path / "db")
    assert contents(store) == held
    store.close()


@pytest.mark.interpreted
def test_a_copy_that_cannot_be_written_is_given_up_and_the_store_goes_on(
    store: DefragmentableStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    small = SmallStore(store)
    for number in range(10):
        small.put(b"k%d" % number, b"v")
    store.begin_defragmentation()
    assert store.defragment_step() is None

    def full(*_: object) -> None:
        raise lmdb.DiskError("no space")

    monkeypatch.setattr(LmdbBackend, "append_pairs", full)
    small.put(b"k", b"1")
    assert "no space" in finish(store)
    assert not store.is_defragmenting
    small.put(b"k", b"2")
    with small.view() as view:
        found = view.get(b"k")
    assert found is not None
    assert found.value == b"2"
    assert [each.name for each in tmp_path.iterdir()] == ["db"]


def test_a_reader_that_opens_in_the_middle_of_the_switch_is_told_to_come_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = opened(tmp_path / "db")
    SmallStore(store).put(b"a", b"1")
    store.close()
    open_environment = lmdb.open

    def switching(path: str, **options: object) -> lmdb.Environment:
        environment = open_environment(path, **options)  # type: ignore[arg-type]
        (tmp_path / "db").rename(tmp_path / "moved")
        shutil.copytree(tmp_path / "moved", tmp_path / "db")
        return environment

    monkeypatch.setattr(lmdb, "open", switching)
    with pytest.raises(NotCapable, match="replaced"):
        LmdbBackend(tmp_path / "db", map_bytes=MAP_BYTES, readonly=True)


def test_without_room_a_defragmentation_is_given_up_and_leaves_nothing(small_disk: Path) -> None:
    """Free space is checked both at the start and during the copy, because the log and the store need it."""
    store = opened(small_disk / "db", slice_pairs_max=1)
    small = SmallStore(store)
    for number in range(10):
        small.put(b"k%d" % number, bytes(1 << 20))
    held = contents(store)

    def take(left_bytes: int) -> None:
        (small_disk / "other").write_bytes(b"")
        free = shutil.disk_usage(small_disk).free
        (small_disk / "other").write_bytes(bytes(free - left_bytes))

    take(9 << 20)
    with pytest.raises(OSError, match="No space left on device"):
        store.begin_defragmentation()
    assert not store.is_defragmenting
    take(20 << 20)
    store.begin_defragmentation()
    assert store.defragment_step() is None
    take(1 << 20)
    assert "No space left on device" in finish(store)
    assert sorted(each.name for each in small_disk.iterdir()) == ["db", "other"]
    assert contents(store) == held
    store.close()


def test_a_copy_that_lmdb_cannot_write_is_given_up_and_leaves_nothing(tmp_path: Path) -> None:
    """The write fails even though the disk reports free space."""
    store = opened(tmp_path / "db", slice_pairs_max=1)
    SmallStore(store).put(b"k", bytes(1 << 20))
    held = contents(store)
    store.begin_defragmentation()
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (300_000, hard))
    try:
        failure = finish(store)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert failure
    assert [each.name for each in tmp_path.iterdir()] == ["db"]
    assert contents(store) == held
    store.close()
