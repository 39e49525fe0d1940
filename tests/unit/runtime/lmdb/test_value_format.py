"""Tests that checksummed stores raise an error on corrupt data and store large records compactly."""

from __future__ import annotations

import mmap
import os
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from random import Random

import lmdb
import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.core.mvcc.small_store import SmallStore
from tests.unit.core.repair.scrub.stores import filled, found_in
from tests.unit.runtime.lmdb.stores import using
from zetcd.core.apply.tables import (
    CHECKSUMS_KEY,
    IDENTITY_KEY,
    Identity,
    initialise,
    save_encryption_keys,
)
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table
from zetcd.core.mvcc.record import HEADER_BYTES
from zetcd.core.mvcc.revision import entry_of, pack_key
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import PutRequest
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.failures import is_damage
from zetcd.runtime.lmdb.value_format import parts_of, with_checksum

PLAIN_TABLES = [table for table in Table if table not in MULTI_VALUE_TABLES]


def with_checksums(directory, keys=None):
    backend = LmdbBackend(directory, map_bytes=1 << 28, keys=keys)
    with backend.write() as transaction:
        transaction.convert(has_checksums=True)
    return backend


@pytest.fixture
def backend(tmp_path):
    with closing(with_checksums(tmp_path)) as backend:
        yield backend


def text(rng, size):
    """Return bytes that compress to half their size."""
    return rng.randbytes(size // 2 + 1).hex().encode()[:size]


def flipped(content, bit):
    changed = bytearray(content)
    changed[bit // 8] ^= 1 << bit % 8
    return bytes(changed)


def assert_damage(read, *arguments):
    with pytest.raises(lmdb.CorruptedError) as caught:
        read(*arguments)
    assert is_damage(caught.value)


def assert_unreadable(table, key):
    assert_damage(table.get, key)
    assert_damage(table.get_many, [key])
    assert_damage(list, table.scan(key, key + b"\0"))


@pytest.mark.parametrize("table", PLAIN_TABLES, ids=lambda table: table.name)
def test_every_flipped_bit_of_a_value_or_its_key_is_damage(backend, table):
    key = b"some key"
    with backend.write() as transaction:
        values, rows = transaction.table(table), transaction.stored(table)
        values.put(key, b"value")
        stored = rows.get(key)
        changed = [flipped(stored, bit) for bit in range(8 * len(stored))]
        for wrong in (*changed, b"value", b"", bytes(len(stored))):
            rows.put(key, wrong)
            assert_unreadable(values, key)
        rows.delete(key)
        # The table has no other row that could sort between the original key and the corrupted key.
        for bit in range(8 if table is Table.META else 0, 8 * len(key)):
            rows.put(flipped(key, bit), stored)
            assert_unreadable(values, key)
            rows.delete(flipped(key, bit))
        assert values.get(key) is None


def test_a_value_of_another_table_is_damage(backend):
    with backend.write() as transaction:
        transaction.table(Table.LEASE).put(b"key", b"value")
        transaction.stored(Table.MEMBER).put(b"key", transaction.stored(Table.LEASE).get(b"key"))
        assert_unreadable(transaction.table(Table.MEMBER), b"key")


def test_a_store_that_has_lost_its_mark_does_not_pass_for_an_old_one(backend):
    SmallStore(backend).put(b"key", b"value")
    with backend.write() as transaction:
        transaction.stored(Table.META).delete(CHECKSUMS_KEY)
    with backend.read() as transaction:
        assert_damage(transaction.table, Table.REV)


def test_the_identity_stays_legible_and_is_verified(backend):
    initialise(backend, Identity(1, 2), ())
    with backend.write() as transaction:
        save_encryption_keys(transaction, ())
        rows = transaction.stored(Table.META)
        stored = rows.get(IDENTITY_KEY)
        assert decoder_of(Identity).decode(stored) == Identity(1, 2, schema_version=6)
        rows.put(IDENTITY_KEY, flipped(stored, 8))
        assert_unreadable(transaction.table(Table.META), IDENTITY_KEY)


@pytest.mark.parametrize(
    "entry",
    [entry_of(3, 0, 3, 1, 0), entry_of(9, 0, 2, 1, 0), entry_of(2, 0, 2, 5, 0)],
    ids=["of another key", "missing", "of another version"],
)
def test_an_index_entry_without_its_own_record_is_damage(backend, entry):
    store = SmallStore(backend)
    store.put(b"a", b"1")
    store.put(b"b", b"2")
    with backend.write() as transaction:
        transaction.table(Table.INDEX).delete(b"a")
        transaction.table(Table.INDEX).add(b"a", entry)
    with store.view() as view:
        assert_damage(view.get, b"a")
        assert_damage(view.kvs, list(view.live(b"a", b"z")))
        assert view.get(b"b").value == b"2"


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_records_of_any_size_are_what_a_table_in_memory_has(tmp_path, is_encrypted):
    rng, model = Random(1), MemoryBackend()
    backend = with_checksums(tmp_path, using() if is_encrypted else None)
    with closing(backend), backend.write() as transaction, model.write() as expected:
        tables = transaction.table(Table.REV), expected.table(Table.REV)
        for main in range(1, 300):
            size = rng.choice([rng.randrange(13_000), 4_020 + rng.randrange(70)])
            value = bytes(HEADER_BYTES) + rng.choice(
                [rng.randbytes(size), text(rng, size), bytes(size)]
            )
            other, is_deleted = pack_key(rng.randrange(main), 0), rng.random() < 0.5
            for table in tables:
                table.append(pack_key(main, 0), value)
                table.delete(other) if is_deleted else table.put(other, value[: size // 2])
            seen = [
                (each.count(), each.last_key(), each.first_items(other + b"\0", None, 2))
                for each in tables
            ]
            assert seen[0] == seen[1]
        assert list(tables[0].scan(b"", None)) == list(tables[1].scan(b"", None))
        for key, _ in list(tables[1].scan(b"", None)):
            assert tables[0].delete(key)
        assert transaction.stored(Table.REV).count() == tables[0].count() == 0


def test_a_damaged_or_missing_part_is_damage(backend):
    key = pack_key(2, 0)
    with backend.write() as transaction:
        values, rows = transaction.table(Table.REV), transaction.stored(Table.REV)
        values.append(key, b"\0" + Random(1).randbytes(mmap.PAGESIZE * 3 // 2))
        parts = list(rows.scan(b"", None))
        assert len(parts) > 2
        for place, part in parts:
            rows.put(place, flipped(part, 77))
            assert_unreadable(values, key)
            rows.delete(place)
            assert_damage(values.get, key)
            rows.put(place, part)


def test_a_first_part_never_passes_for_a_whole_value():
    first = with_checksum(0, b"key", bytes(mmap.PAGESIZE - 20))
    stored = with_checksum(0, b"key", first + b"the rest")
    assert parts_of(0, b"key", stored) == [stored]
    assert len(parts_of(0, b"other key", stored)) == 2


@pytest.mark.skipif(mmap.PAGESIZE != 4096, reason="etcd's numbers are for pages of 4 KiB")
@pytest.mark.parametrize(("size", "etcd_bytes"), [(2_100, 4_096), (5_000, 6_144), (9_000, 10_240)])
def test_incompressible_values_take_no_more_of_the_quota_than_in_etcd(backend, size, etcd_bytes):
    """etcd stores values of this size in pairs, rounding each pair up to a whole number of pages."""
    rng, before = Random(1), backend.size().used_bytes
    with SmallStore(backend).writer() as writer:
        for number in range(300):
            writer.execute_put(PutRequest(b"/registry/pods/%06d" % number, rng.randbytes(size)))
            writer.end()
    assert 300 * size < backend.size().used_bytes - before < 300 * etcd_bytes


def test_the_scrubber_does_not_see_the_rows_of_the_format(backend):
    filled(backend).ask(PutRequest(b"large", Random(1).randbytes(5_000)))
    assert found_in(backend) == []


LARGE_PAGES = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>
long sysconf(int name) {
    return name == _SC_PAGESIZE ? PAGE : ((long (*)(int))dlsym(RTLD_NEXT, "sysconf"))(name);
}
"""


def print_usage(directory):
    """Print the page size, and the space that values of 4 to 7 KB use if they compress like pods."""
    rng = Random(1)
    with closing(with_checksums(Path(directory))) as backend:
        with SmallStore(backend).writer() as writer:
            for number in range(2_000):
                size = rng.randrange(4_000, 7_000)
                writer.execute_put(PutRequest(b"%d" % number, rng.randbytes(size // 4).ljust(size)))
                writer.end()
        with backend.read() as transaction:
            assert len(list(transaction.table(Table.REV).scan(b"", None))) == 2_000
        sys.stdout.write(f"{mmap.PAGESIZE} {backend.size().used_bytes}")


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("cc"), reason="imitating large pages needs a C compiler")
@pytest.mark.parametrize("page", [16_384, 65_536])
def test_values_are_compressed_whatever_the_page_size(tmp_path, page):
    library = tmp_path / "pages.so"
    compiler = ["cc", "-shared", "-fPIC", f"-DPAGE={page}", "-o", library, "-xc", "-"]
    subprocess.run(compiler, input=LARGE_PAGES, text=True, check=True)
    program = f"import {__name__} as test; test.print_usage({str(tmp_path)!r})"
    environment = os.environ | {"LD_PRELOAD": str(library)}
    output = subprocess.check_output(
        [sys.executable, "-c", program], env=environment, cwd=Path(__file__).parents[4]
    )
    page_bytes, used_bytes = map(int, output.split())
    assert page_bytes == page
    # With pages of 4 KiB, a value takes about 1,900 bytes. Uncompressed, it would take over 5,500.
    assert used_bytes < 2_000 * 2_200
