"""Tests that overwriting one leaf page with another cannot silently hide keys or events."""

from __future__ import annotations

import mmap
from contextlib import closing, suppress
from itertools import permutations

import lmdb
import pytest

from tests.unit.core.apply.machine import Machine
from zetcd.core.mvcc.past_changes import read_past_changes
from zetcd.core.mvcc.view import View
from zetcd.messages.kv import PutRequest, TxnRequest
from zetcd.runtime.lmdb.backend import LmdbBackend

PAGE = mmap.PAGESIZE
KEYS = [b"key/%04d" % number for number in range(PAGE // 16)]
STARTS = range(0, len(KEYS), len(KEYS) // 12)
READS = {
    "get": lambda view, at: view.entry(KEYS[at]),
    "page": lambda view, at: view.index.first_items(KEYS[at], None, 30),
    "range": lambda view, at: view.index.first_items(KEYS[0], KEYS[at], len(KEYS)),
    "backwards": lambda view, at: view.index.last_items(KEYS[0], KEYS[at], 30),
    "events": lambda view, at: read_past_changes(view, at + 2, events_max=30, bytes_max=1 << 20),
}


@pytest.mark.parametrize("name", READS)
def test_a_read_is_right_or_reports_damage(tmp_path, name):
    read, path = READS[name], tmp_path / "data.mdb"
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 24)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        Machine(backend).ask(*map(PutRequest, KEYS))

        def answers():
            for at in STARTS:
                with suppress(lmdb.CorruptedError), backend.read() as transaction:
                    yield at, read(View(transaction), at)

        expected, content = dict(answers()), path.read_bytes()
        pages = {at: content[at : at + PAGE] for at in range(0, len(content), PAGE)}
        leaves = [at for at, page in pages.items() if is_leaf_of_keys(page)]
        assert len(leaves) >= 8
        assert len(expected) == len(STARTS)
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
            for target, source in permutations(leaves, 2):
                mapped[target : target + PAGE] = pages[source]
                found = dict(answers())
                assert found == {at: expected[at] for at in found}, (target, source)
                mapped[target : target + PAGE] = pages[target]


def test_a_revision_does_not_lose_its_last_leaf(tmp_path):
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 24)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        # Two records fill a leaf.
        puts = [PutRequest(key, key * (PAGE // 22)) for key in KEYS[:8]]
        Machine(backend).ask(TxnRequest(success=puts[:4]), TxnRequest(success=puts[4:]))
        with (tmp_path / "data.mdb").open("r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
            lost, following = (mapped.find(puts[at].value) // PAGE * PAGE for at in (2, 4))
            mapped.move(lost, following, PAGE)
        with backend.read() as transaction, pytest.raises(lmdb.CorruptedError):
            read_past_changes(View(transaction), 2, events_max=1, bytes_max=1)


def is_leaf_of_keys(page):
    """Return whether the page is a leaf of the index table or the record table.

    The page header contains the flags and the offset at which the nodes start.
    """
    return page[10] == 2 and b"key/" in page[int.from_bytes(page[14:16], "little") :]
