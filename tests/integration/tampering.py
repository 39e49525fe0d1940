"""Damage to the store of a stopped member, as bit rot or a hand on the file would do it."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from tests.integration.cluster import Node
from zetcd.mvcc.backend import Table
from zetcd.mvcc.record import HEADER_BYTES
from zetcd.runtime.lmdb.backend import LmdbBackend


def change_value(node: Node, value: bytes) -> None:
    """Change the last byte of one record of the history that holds ``value``, and give it a right checksum."""
    backend = LmdbBackend(Path(node.config.store_dir()), map_bytes=node.config.map_bytes())
    with closing(backend), backend.write() as transaction:
        table = transaction.table(Table.REV)
        for key, record in table.scan(b"", None):
            if record[HEADER_BYTES:].endswith(value):
                table.put(key, record[:-1] + b"!")
                return
    raise AssertionError(f"{node.name} holds no {value!r}")


def discard_store(node: Node) -> None:
    """Take away the mark that vouches for the store: the next start makes it anew from the log."""
    (Path(node.config.store_dir()) / "trust").unlink()
