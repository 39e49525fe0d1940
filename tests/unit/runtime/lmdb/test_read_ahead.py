"""Tests that kernel readahead is enabled for a store only while a transaction is scanning."""

from __future__ import annotations

from contextlib import closing
from itertools import dropwhile
from pathlib import Path

from zetcd.core.mvcc.backend import Table
from zetcd.runtime.lmdb.backend import LmdbBackend

KEYS = [b"%03d" % number for number in range(100)]


def reads_ahead(directory):
    """Return whether readahead is enabled for the store's memory map. The "rr" flag means random reads."""
    lines = Path("/proc/self/smaps").read_text().splitlines()
    of_store = dropwhile(lambda line: not line.endswith(f"{directory}/data.mdb"), lines)
    return "rr" not in next(line for line in of_store if line.startswith("VmFlags")).split()


def test_it_is_off_for_gets_and_on_for_scans_and_lists(tmp_path):
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 24)) as backend:
        assert not reads_ahead(tmp_path)
        with backend.write() as transaction:
            for key in KEYS:
                transaction.table(Table.REV).append(key, b"value")
        with backend.read() as transaction:
            assert [key for key, _ in transaction.table(Table.REV).scan(b"", None)] == KEYS
            assert reads_ahead(tmp_path)
        with backend.read() as transaction:
            table = transaction.table(Table.REV)
            assert table.get(b"050") == b"value"
            assert len(list(table.scan(b"050", b"053"))) == 3
            assert not reads_ahead(tmp_path)
            for start in range(0, 100, 5):
                table.get_many(KEYS[start : start + 5])
            assert reads_ahead(tmp_path)
