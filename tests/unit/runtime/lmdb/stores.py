"""Lists a store's contents, and provides keys for encrypting it."""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

KEY = b"k" * 32


def contents(
    store: DefragmentableStore | MemoryBackend, *tables: Table
) -> dict[Table, list[object]]:
    """Return the records of the given tables, or of all tables."""
    with store.read() as transaction:
        return {
            table: [
                (
                    key,
                    transaction.table(table).values(key) if table in MULTI_VALUE_TABLES else value,
                )
                for key, value in transaction.table(table).scan(b"", None)
            ]
            for table in tables or Table
        }


def using(key: bytes = KEY) -> EncryptionKeys:
    keys = EncryptionKeys([key], "/disk")
    keys.use(keys.ids[0])
    return keys
