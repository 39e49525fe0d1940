"""Tests that the thread which runs background work leaves the disk's reads to another one."""

import os
import random
import resource
import shutil
from contextlib import closing
from pathlib import Path

import lmdb
import pytest

from tests.unit.core.apply.machine import Machine
from tests.unit.runtime.lmdb.bit_flips import MAP_BYTES, open_store, settle
from tests.unit.runtime.lmdb.stores import contents
from tests.waiting import wait_until
from zetcd.core.mvcc.backend import Table
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.read_ahead import has_call_filter


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    """A store that is several windows long, and half of which is waiting to be compacted."""
    directory, draw = tmp_path_factory.mktemp("filled"), random.Random(1)
    with closing(open_store(directory, is_on_disk=False)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        machine = Machine(backend)
        for _ in range(2):
            keys = draw.sample(range(2_500), 2_500)
            machine.ask(*[PutRequest(b"%d" % key, draw.randbytes(1_000)) for key in keys])
        settle(machine)
        machine.ask(CompactionRequest(machine.applier.state.current_revision))
    return directory


def uncached(filled, directory, *, preloads=True):
    shutil.copytree(filled, directory)
    with (directory / TABLES_NAME).open("rb") as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    store = DefragmentableStore(open_store(directory), directory, MAP_BYTES, preloads=preloads)
    return closing(store)


def defragment(store, _applier):
    store.begin_defragmentation()
    while store.is_defragmenting:
        wait_until(store.is_slice_loaded)
        assert not store.defragment_step()


def compact(store, applier):
    while applier.is_compacting:
        wait_until(lambda: store.preloading.has_history(applier.state))
        applier.compact_step(500)


def scan(store, _applier):
    pairs = [(b"", b"")]
    while pairs:
        start = pairs[-1][0] + b"\0"
        wait_until(lambda start=start: store.preloading.has_table(Table.REV, start))
        with store.read() as transaction:
            pairs = transaction.stored(Table.REV).first_items(start, None, 500)


def blocks_read():
    return resource.getrusage(resource.RUSAGE_THREAD).ru_inblock


@pytest.mark.parametrize("task", [defragment, compact, scan])
def test_a_task_finds_its_pages_loaded(filled, tmp_path, task):
    blocks, results = [], []
    for preloads in (False, True):
        with uncached(filled, tmp_path / f"db-{preloads}", preloads=preloads) as store:
            applier = Machine(store).applier
            before = blocks_read()
            task(store, applier)
            blocks.append(blocks_read() - before)
            results.append(contents(store))
    assert results[0] == results[1]
    assert blocks[1] <= blocks[0] / 4


def bytes_read(whose):
    return int(Path("/proc", whose, "io").read_text().split()[1])


@pytest.mark.skipif(has_call_filter(), reason="these tests run under a policy of their own")
@pytest.mark.parametrize("task", [defragment, compact, scan])
def test_a_cached_store_is_not_read_twice(filled, tmp_path, task):
    with uncached(filled, tmp_path / "db") as store:
        (tmp_path / "db" / TABLES_NAME).read_bytes()
        applier = Machine(store).applier
        process, own = bytes_read("self"), bytes_read("thread-self")
        task(store, applier)
        process, own = bytes_read("self") - process, bytes_read("thread-self") - own
    assert process <= 1.1 * own


def test_damage_is_left_for_the_task_to_report(filled, tmp_path):
    with uncached(filled, tmp_path / "db") as store:
        with store.read() as transaction:
            [(_, record)] = transaction.stored(Table.REV).first_items(b"\0", None, 1)
        with (tmp_path / "db" / TABLES_NAME).open("r+b") as file:
            content = file.read().replace(record, record[:-9] + bytes(9))
            file.seek(0)
            file.write(content)
        with pytest.raises(lmdb.CorruptedError):
            defragment(store, None)


def test_a_store_can_be_reopened_while_its_pages_are_being_loaded(filled, tmp_path):
    with uncached(filled, tmp_path / "db") as store:
        assert not store.preloading.has_table(Table.REV, b"")
        store.release_memory()
        assert store.open_reads() == 0
        scan(store, None)
