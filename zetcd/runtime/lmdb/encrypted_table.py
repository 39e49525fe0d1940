"""Tables whose values are encrypted in the file, and decrypted for everybody who reads them.

Each value is bound to its table and key, so a record cannot be made to stand for another revision.
Unencrypted values are read while the store is being encrypted. After that they count as damage.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NoReturn

import lmdb

from zetcd.apply.tables import load_encryption_keys
from zetcd.errors import DamagedCiphertext
from zetcd.keys.encryption import CLEAR, EncryptionKeys
from zetcd.mvcc.backend import ReadTable, ReadTransaction, Table, WriteTable, WriteTransaction

#: What clients have written, and what belongs to their passwords.
ENCRYPTED_TABLES: Final = (Table.REV, Table.AUTH)
#: LMDB's MDB_CORRUPTED.
_CORRUPTED: Final = -30796


class EncryptedReadTable:
    """One table in a read transaction; keys with several values are not encrypted."""

    __slots__ = ("_is_mixed", "_keys", "_name", "_table", "_transaction")

    def __init__(
        self,
        table: ReadTable,
        keys: EncryptionKeys,
        number: Table,
        transaction: ReadTransaction | WriteTransaction,
    ) -> None:
        """Decrypt what ``table`` of ``transaction`` has."""
        self._transaction = transaction
        #: The store is known to allow unencrypted values.
        self._is_mixed = False
        self._table = table
        self._keys = keys
        self._name = bytes([number])

    def _decrypted(self, key: bytes, value: bytes) -> bytes:
        try:
            decrypted = self._keys.decrypt(value, self._name + key)
        except DamagedCiphertext as error:
            _fail(error)
        if decrypted is value and not self._is_mixed:
            if CLEAR not in (load_encryption_keys(self._transaction) or (CLEAR,)):
                _fail(DamagedCiphertext("an encrypted store has an unencrypted record"))
            self._is_mixed = True
        return decrypted

    def get(self, key: bytes) -> bytes | None:
        """See `ReadTable.get`."""
        value = self._table.get(key)
        return None if value is None else self._decrypted(key, value)

    def find(self, key: bytes) -> bytes | None:
        """See `ReadTable.find`."""
        value = self._table.find(key)
        return None if value is None else self._decrypted(key, value)

    def count_keys(self, keys_max: int) -> int:
        """See `ReadTable.count_keys`."""
        return self._table.count_keys(keys_max)

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        """See `ReadTable.get_many`."""
        values = self._table.get_many(keys)
        return [self._decrypted(key, value) for key, value in zip(keys, values, strict=True)]

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        """See `ReadTable.scan`."""
        for key, value in self._table.scan(start, stop):
            yield key, self._decrypted(key, value)

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        """See `ReadTable.first_values`; only indexes are asked."""
        raise NotImplementedError

    def first_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        """See `ReadTable.first_items`; only indexes are asked."""
        raise NotImplementedError

    def last_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        """See `ReadTable.last_items`; only indexes are asked."""
        raise NotImplementedError

    def last_key(self) -> bytes | None:
        """See `ReadTable.last_key`."""
        return self._table.last_key()

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        """See `ReadTable.seek_value`; no plain table has it."""
        raise NotImplementedError

    def values(self, key: bytes) -> list[bytes]:
        """See `ReadTable.values`."""
        return [self._decrypted(key, value) for value in self._table.values(key)]

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        """See `ReadTable.values_from`; no plain table has it."""
        raise NotImplementedError

    def pairs_from(
        self, first: tuple[bytes, bytes], stop: bytes | None, pairs_max: int
    ) -> list[tuple[bytes, bytes]]:
        """See `ReadTable.pairs_from`; no plain table has it."""
        raise NotImplementedError

    def count(self) -> int:
        """See `ReadTable.count`."""
        return self._table.count()


class EncryptedTable(EncryptedReadTable):
    """One table in the write transaction."""

    __slots__ = ("_written",)

    def __init__(
        self, table: WriteTable, keys: EncryptionKeys, number: Table, transaction: WriteTransaction
    ) -> None:
        """Decrypt what ``table`` has, and encrypt what it gets."""
        super().__init__(table, keys, number, transaction)
        self._written = table

    def put(self, key: bytes, value: bytes) -> None:
        """See `WriteTable.put`."""
        self._written.put(key, self._keys.encrypt(value, self._name + key))

    def append(self, key: bytes, value: bytes) -> None:
        """See `WriteTable.append`."""
        self._written.append(key, self._keys.encrypt(value, self._name + key))

    def add(self, key: bytes, value: bytes) -> None:
        """See `WriteTable.add`; no plain table has it."""
        raise NotImplementedError

    def delete(self, key: bytes) -> bool:
        """See `WriteTable.delete`."""
        return self._written.delete(key)

    def discard(self, key: bytes, value: bytes) -> bool:
        """See `WriteTable.discard`; no plain table has it."""
        raise NotImplementedError

    def renew(self, start: bytes, *, records_max: int, bytes_max: int) -> tuple[int, bytes | None]:
        """Encrypt the values from ``start`` on as `put` would now, where they are not.

        Returns:
            How many were looked at, and the key to continue with; None = there is none.
        """
        outdated: list[tuple[bytes, bytes]] = []
        count = size = 0
        following: bytes | None = None
        for key, value in self._table.scan(start, None):
            if count >= records_max or size >= bytes_max:
                following = key
                break
            count += 1
            if not self._keys.is_current(value):
                size += len(value)
                outdated.append((key, value))
        for key, value in outdated:
            self.put(key, self._decrypted(key, value))
        return count, following


def _fail(error: DamagedCiphertext) -> NoReturn:
    """Call damage what LMDB calls so: the member then builds its store again."""
    damage = lmdb.CorruptedError(str(error))
    damage.code = _CORRUPTED  # type: ignore[misc]  # LMDB sets it where it raises one
    raise damage from error
