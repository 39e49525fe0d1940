"""Tests that what a process remembers about verified rows hides no damage."""

from __future__ import annotations

from contextlib import closing

import lmdb
import pytest

from tests.unit.core.apply.machine import Machine
from tests.unit.runtime.lmdb.bit_flips import open_store
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.revision import record_key_of
from zetcd.messages.kv import PutRequest


def index_rows(backend):
    with backend.read() as transaction:
        return transaction.table(Table.INDEX).first_items(b"a", None, 10)


def test_a_removed_row_does_not_pass_as_part_of_a_list_that_passed_before(tmp_path):
    with closing(open_store(tmp_path)) as backend:
        Machine(backend).ask(*[PutRequest(key) for key in (b"a", b"b", b"c")])
        _, (key, entry), _ = index_rows(backend)
        with backend.write() as transaction:
            assert transaction.table(Table.INDEX).discard(key, entry)
            assert transaction.table(Table.REV).delete(record_key_of(entry))
            transaction.transaction.put(key, entry, db=transaction.databases[Table.INDEX])
        with pytest.raises(lmdb.CorruptedError, match="missing record"):
            index_rows(backend)
