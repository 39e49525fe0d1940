"""Corrupts a stopped member's files to simulate bit rot or manual tampering."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from msgspec.structs import replace

from tests.integration.checkpointing import open_wal
from tests.integration.cluster import Node
from tests.integration.stores import store_to_open
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.record import HEADER_BYTES
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.lmdb.backend import LmdbBackend


def change_value(node: Node, value: bytes) -> None:
    """Change the last byte of one history record that contains ``value``, keeping its checksum valid."""
    backend = LmdbBackend(store_to_open(node.config), map_bytes=node.config.map_bytes())
    with closing(backend), backend.write() as transaction:
        table = transaction.table(Table.REV)
        for key, record in table.scan(b"", None):
            if record[HEADER_BYTES:].endswith(value):
                table.put(key, record[:-1] + b"!")
                return
    raise AssertionError(f"{node.name} holds no {value!r}")


def change_entry(node: Node, value: bytes) -> None:
    """Rewrite an uncompacted log with the last byte of ``value`` changed, keeping the checksums valid."""
    with closing(open_wal(node)) as log:
        state, entries = log.state(), log.read(1, log.last_index + 1, bytes_max=1 << 30)
    changed = tuple(
        replace(each, data=bytes(each.data).replace(value, value[:-1] + b"!")) for each in entries
    )
    assert changed != entries, f"{node.name} has logged no {value!r}"
    for segment in Path(node.config.wal_dir).glob("*.wal"):
        segment.unlink()
    with closing(open_wal(node)) as log:
        log.append([StorageAppend((), log_identity=state.log_identity)])
        log.append([StorageAppend(changed, state.hard_state, history=state.history)])


def discard_store(node: Node) -> None:
    """Delete the store's trust marker, so that the store is rebuilt from the log on the next start."""
    (Path(node.config.store_dir()) / "trust").unlink()
