"""Tests that a store on disk reports a flipped bit instead of answering wrongly, and reports nothing else."""

from __future__ import annotations

import os
import random
from contextlib import closing, contextmanager, suppress

import lmdb
import pytest

from tests.unit.core.apply.machine import Machine
from tests.unit.runtime.lmdb.bit_flips import (
    ALL,
    MAP_BYTES,
    PAGE,
    REPORTED,
    Trial,
    open_store,
    run,
    settle,
)
from tests.unit.runtime.lmdb.stores import contents, using
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.range import execute_range
from zetcd.core.mvcc.view import View
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.file_names import TABLE_NAMES
from zetcd.runtime.lmdb.member_store import verify_file
from zetcd.runtime.lmdb.pages import MAIN_TREE_OFFSET, transaction_of, unpack_tree


@pytest.fixture(scope="module")
def trial(tmp_path_factory):
    return Trial(tmp_path_factory.mktemp("flips"))


@pytest.mark.parametrize("is_aimed", [False, True], ids=["anywhere", "in-headers"])
def test_no_flipped_bit_gives_a_wrong_answer(trial, is_aimed):
    offsets = trial.headers() if is_aimed else range(len(trial.content))
    outcomes, failures = run(trial, range(24), offsets)
    assert failures == []
    assert outcomes[REPORTED] > 0


@pytest.fixture
def machine(tmp_path):
    with closing(open_store(tmp_path)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        yield Machine(backend)


def change_pages(path, change):
    """Replace each page of the file with ``change(page)``."""
    content = path.read_bytes()
    with path.open("r+b") as file:
        for at in range(0, len(content), PAGE):
            file.write(change(content[at : at + PAGE]))


def read(backend, request):
    with backend.read() as transaction:
        return execute_range(View(transaction), request)


def without_last_index_row(page):
    if page[10] != 2 or b"other" not in page or b"value" in page:
        return page
    return page[:12] + bytes([page[12] - 2]) + page[13:]


@pytest.mark.parametrize(
    "change",
    [
        lambda page: page if b"value" in page else page.replace(b"other", b"othes"),
        without_last_index_row,
    ],
    ids=["renamed", "cut-off"],
)
def test_a_hidden_key_is_neither_absent_nor_created_again(machine, tmp_path, change):
    machine.ask(PutRequest(b"key", b"value"), PutRequest(b"other", b"value"))
    assert read(machine.backend, RangeRequest(*ALL)).count == 2
    machine.restart()
    change_pages(tmp_path / "data.mdb", change)
    for request in (
        RangeRequest(b"other"),
        RangeRequest(*ALL, keys_only=True),
        RangeRequest(b"a", b"othes", count_only=True),
    ):
        with pytest.raises(lmdb.CorruptedError):
            read(machine.backend, request)
    with pytest.raises(lmdb.CorruptedError):
        machine.ask(PutRequest(b"other"))
    store = DefragmentableStore(machine.backend, tmp_path, MAP_BYTES)
    store.begin_defragmentation()
    with closing(store), pytest.raises(lmdb.CorruptedError):
        [store.defragment_step() for _ in Table]
    with pytest.raises(lmdb.CorruptedError):
        verify_file(tmp_path / "data.mdb", None)


def test_a_count_does_not_end_on_a_misplaced_page(machine, tmp_path):
    keys, path = [b"key/%03d" % number for number in range(PAGE // 16)], tmp_path / "data.mdb"
    machine.ask(*[PutRequest(key, b"value") for key in keys])
    content = path.read_bytes()
    pages = [content[at : at + PAGE] for at in range(0, len(content), PAGE)]
    leaves = [page for page in pages if page[10] == 2 and b"key/" in page and b"value" not in page]
    [first] = [page for page in leaves if keys[5] in page]
    for leaf in leaves:
        change_pages(path, lambda page, leaf=leaf: first if page == leaf else page)
        for count in range(1, len(keys) // 4, 3):
            request = RangeRequest(keys[0], keys[count], count_only=True)
            with suppress(lmdb.CorruptedError):
                assert read(machine.backend, request).count == count
        with path.open("r+b") as file:
            file.write(content)
    assert len(leaves) > 2


def test_a_page_number_that_leads_to_an_outdated_copy_is_damage(machine, tmp_path):
    machine.ask(PutRequest(b"key", b"old"))
    machine.ask(PutRequest(b"key", b"new"))
    with (tmp_path / "data.mdb").open("r+b") as file:
        old, new = sorted((file.read(PAGE), file.read(PAGE)), key=transaction_of)
        assert unpack_tree(old, MAIN_TREE_OFFSET)[3] != unpack_tree(new, MAIN_TREE_OFFSET)[3]
        file.seek(transaction_of(new) % 2 * PAGE + MAIN_TREE_OFFSET)
        file.write(old[MAIN_TREE_OFFSET : MAIN_TREE_OFFSET + 48])
    with pytest.raises(lmdb.CorruptedError, match="not in use"):
        read(machine.backend, RangeRequest(b"key"))


def tree_of(path, table):
    """Return the offset in the file of a table's tree."""
    content = path.read_bytes()
    meta = max(content[:PAGE], content[PAGE : 2 * PAGE], key=transaction_of)
    start, name = unpack_tree(meta, MAIN_TREE_OFFSET)[3] * PAGE, TABLE_NAMES[table]
    return content.index(bytes([len(name), 0]) + name, start) + 2 + len(name)


@contextmanager
def flipped(path, offset, bit):
    with path.open("r+b", buffering=0) as file:
        at = offset + bit // 8
        right = os.pread(file.fileno(), 1, at)
        os.pwrite(file.fileno(), bytes([right[0] ^ 1 << bit % 8]), at)
        yield
        os.pwrite(file.fileno(), right, at)


def test_a_flipped_page_number_selects_no_copy_that_was_freed_long_ago(machine, tmp_path):
    path = tmp_path / "data.mdb"
    # An open transaction keeps the outdated pages from being used again.
    with machine.backend.read():
        for turn in range(120):
            machine.ask(PutRequest(b"key", b"%d" % turn))
            root = tree_of(path, Table.INDEX) + 40
            for bit in range(8, 11):
                with flipped(path, root, bit), pytest.raises(lmdb.Error):
                    read(machine.backend, RangeRequest(b"key"))
            assert read(machine.backend, RangeRequest(b"key")).kvs[0].value == b"%d" % turn


@pytest.mark.parametrize("bit", [0, 1, 63])
def test_a_flipped_number_of_rows_hides_no_key_of_a_lease(machine, tmp_path, bit):
    keys, path = [b"a", b"b", b"c"], tmp_path / "data.mdb"
    machine.ask(LeaseGrantRequest(60, 1), *[PutRequest(key, b"", 1) for key in keys])
    with (
        flipped(path, tree_of(path, Table.LEASE_KEYS) + 32, bit),
        machine.backend.read() as transaction,
    ):
        assert transaction.table(Table.LEASE_KEYS).values(pack_lease(1)) == keys


def versions_of(path, key):
    """Return the offset in the file of the tree that holds a key's versions, in an index of one page."""
    content = path.read_bytes()
    start = unpack_tree(content, tree_of(path, Table.INDEX))[3] * PAGE
    return content.index(bytes([len(key), 0]) + key, start) + 2 + len(key)


def test_a_flipped_number_of_versions_leaves_no_empty_key_that_ends_a_list(machine, tmp_path):
    machine.ask(*[PutRequest(key) for key in (b"first", *[b"hot"] * (PAGE // 40), b"last")])
    machine.ask(DeleteRangeRequest(b"hot"), PutRequest(b"first"))
    path = tmp_path / "data.mdb"
    content = bytearray(path.read_bytes())
    content[versions_of(path, b"hot") + 34] ^= 1
    with path.open("r+b") as file:
        file.write(content)

    def compact_and_list():
        machine.ask(CompactionRequest(machine.applier.state.current_revision))
        settle(machine)
        assert len(read(machine.backend, RangeRequest(*ALL)).kvs) == 2

    with pytest.raises(lmdb.CorruptedError):
        compact_and_list()


def test_a_count_does_not_take_the_versions_of_another_key(machine, tmp_path):
    machine.ask(*[PutRequest(key) for key in (b"a", *[b"gone", b"live"] * (PAGE // 40), b"z")])
    machine.ask(DeleteRangeRequest(b"gone"))
    path = tmp_path / "data.mdb"
    content = bytearray(path.read_bytes())
    gone, live = (versions_of(path, key) + 40 for key in (b"gone", b"live"))
    content[gone : gone + 8] = content[live : live + 8]
    with path.open("r+b") as file:
        file.write(content)
    with pytest.raises(lmdb.CorruptedError):
        assert read(machine.backend, RangeRequest(b"a", b"zz", count_only=True)).count == 3


@pytest.mark.parametrize("bit", [20, 29, 44, 63])
def test_a_last_page_far_beyond_the_file_is_damage(machine, tmp_path, bit):
    machine.backend.close()
    content = bytearray((tmp_path / "data.mdb").read_bytes())
    newest = max((0, PAGE), key=lambda at: transaction_of(bytes(content[at:])))
    content[newest + 136 + bit // 8] ^= 1 << bit % 8
    (tmp_path / "data.mdb").write_bytes(content)
    with pytest.raises(lmdb.CorruptedError, match="last page"):
        open_store(tmp_path)


def random_request(draw, revision):
    key = b"%0*d" % (draw.choice((3, 3, 4, 200, 480)), int(draw.paretovariate(0.25)) % 700)
    lease, kind = draw.randrange(4), draw.random()
    if kind < 0.9:
        return PutRequest(key, draw.randbytes(draw.choice((0, 9, 90, 90, 5_000))), lease)
    if kind < 0.95:
        return DeleteRangeRequest(key, draw.choice((b"", b"", key[:-1] + b"9")))
    if kind < 0.98:
        return RangeRequest(key, b"\0", limit=3, revision=draw.randrange(revision))
    if kind < 0.996:
        return LeaseGrantRequest(60, lease + 1)
    return LeaseRevokeRequest(lease) if kind < 0.998 else CompactionRequest(revision - 20)


@pytest.mark.parametrize("seed", range(2))
def test_an_intact_store_passes_while_its_pages_split_and_merge(tmp_path, seed):
    draw, directory, keys = random.Random(seed), tmp_path / "db", using() if seed % 2 else None
    directory.mkdir()
    backend = LmdbBackend(directory, map_bytes=MAP_BYTES, keys=keys, is_on_disk=lambda: True)
    with closing(DefragmentableStore(backend, directory, MAP_BYTES)) as store:
        with store.write() as transaction:
            transaction.convert(has_checksums=True)
        machine, model = Machine(store), Machine()
        for turn in range(60):
            revision = model.applier.state.current_revision
            requests = [random_request(draw, revision) for _ in range(draw.choice((1, 10, 200)))]
            assert machine.ask(*requests) == model.ask(*requests)
            settle(machine)
            settle(model)
            if store.is_defragmenting:
                assert not store.defragment_step(500)
            elif turn % 25 == 20:
                store.begin_defragmentation()
        assert contents(store) == contents(model.backend)
    reports = []
    verify_file(directory / "data.mdb", keys, lambda _, done, total: reports.append(done / total))
    assert reports[0] < reports[-1] == 1


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_list_of_keys_reads_only_the_start_of_most_large_values(tmp_path, is_encrypted):
    value, path = random.Random(1).randbytes(600_000), tmp_path / "data.mdb"
    with closing(
        LmdbBackend(tmp_path, map_bytes=MAP_BYTES, keys=using() if is_encrypted else None)
    ) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        Machine(backend).ask(*[PutRequest(b"large/%d" % number, value) for number in range(6)])
    # This damages the middle of the last value, which only a read of all of it can notice.
    content = bytearray(path.read_bytes())
    content[-300_000] ^= 1
    path.write_bytes(content)
    with closing(
        LmdbBackend(tmp_path, map_bytes=MAP_BYTES, keys=backend.keys, is_on_disk=lambda: True)
    ) as backend:
        assert len(read(backend, RangeRequest(*ALL, keys_only=True)).kvs) == 6
        with pytest.raises(lmdb.CorruptedError):
            read(backend, RangeRequest(b"large/5"))
        change_pages(
            path, lambda page: page.replace(b"large/5", b"large/7") if b"large/4" in page else page
        )
        with pytest.raises(lmdb.CorruptedError):
            read(backend, RangeRequest(*ALL, keys_only=True))


def test_unused_parts_of_pages_hold_nothing_from_the_process(machine, tmp_path):
    freed = [b"not in the store" * (PAGE // 16) + bytes([number]) for number in range(256)]
    del freed[::2]
    machine.ask(*[PutRequest(b"key/%03d" % number, b"value") for number in range(500)])
    assert b"not in the store" not in (tmp_path / "data.mdb").read_bytes()
