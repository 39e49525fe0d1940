"""Transparently checksums, compresses and encrypts the values in plain (single-value) tables.

Either every value in a store has a checksum (see `value_format`) or none does, so a damaged value cannot be mistaken
for a value in the old format. Unencrypted values are accepted while the store is being encrypted, but are treated as
damage once encryption is complete.

Invariants
    - Each value is valid only for its own table and key, so one revision's record cannot be substituted for another's.
    - A store with checksums reports that a key is missing, or that a scan is complete, only if the adjacent rows on
      both sides are intact. If a damaged key misdirects a search, the search ends next to that key, so the damage is
      detected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, cast

from zetcd.common.keys.encryption import CLEAR, OVERHEAD_BYTES, EncryptionKeys
from zetcd.core.apply.tables import (
    ENCRYPTION_KEY,
    FORMER_KEYS_KEY,
    IDENTITY_KEY,
    load_encryption_keys,
)
from zetcd.core.mvcc.backend import ReadTable, ReadTransaction, Table, WriteTable, WriteTransaction
from zetcd.core.mvcc.compression import compress_record, decompress_record
from zetcd.core.mvcc.state import STATE_BYTES, STATE_KEY
from zetcd.errors import DamagedCiphertext
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.table import LmdbReadTable, LmdbWriteTable
from zetcd.runtime.lmdb.value_format import (
    CHECKSUM_BYTES,
    PARTS_MAX,
    SHARED_BYTES_MAX,
    SHARED_BYTES_MIN,
    is_intact,
    parts_of,
    with_checksum,
)

#: The tables that contain client data and password hashes.
ENCRYPTED_TABLES: Final = (Table.REV, Table.AUTH)
#: The prefix of the META keys that are private to this module. Scans skip these keys.
_INTERNAL: Final = b"\0"
_INTERNAL_STOP: Final = b"\1"
#: The META key that stores the number of continuation rows used by split records in the REV table.
_PARTS_KEY: Final = _INTERNAL + b"parts"
#: The rows that must remain readable by older releases so that those releases know to reject the store. Each of these
#: rows has a separate copy that carries the checksum.
_LEGACY_READABLE_KEYS: Final = frozenset({IDENTITY_KEY, ENCRYPTION_KEY, FORMER_KEYS_KEY})
#: The suffixes that are appended to a record's key to form the keys of its continuation rows.
_PART_SUFFIXES: Final = tuple([bytes([number + 1]) for number in range(PARTS_MAX)])
_RECORD_KEY_BYTES: Final = 16
#: The size of the largest record that is stored uncompressed. It can still share a 4 KiB page after encryption. The
#: limit is the same for larger pages, so that the same data takes a similar share of the quota on every member.
SMALL_BYTES_MAX: Final = SHARED_BYTES_MIN - OVERHEAD_BYTES - CHECKSUM_BYTES
#: Cache these enum members, because every transaction uses them and enum lookups are slow.
_META: Final = Table.META
_REV: Final = Table.REV


def check_unmarked(state: bytes | None) -> None:
    """Verify that a store without `CHECKSUMS_KEY` has no checksums, by inspecting the raw `STATE_KEY` row.

    Raises:
        lmdb.CorruptedError: the store has checksums, but `CHECKSUMS_KEY` is missing.
    """
    if state is not None and len(state) > STATE_BYTES and is_intact(_META, STATE_KEY, state):
        raise damage("table meta: the store has checksums, but the checksum marker is missing")


def encoded_table(
    rows: LmdbReadTable,
    table: Table,
    transaction: ReadTransaction | WriteTransaction,
    keys: EncryptionKeys | None,
    has_checksums: bool,
) -> EncodedTable:
    """Wrap the stored ``rows`` of a table, so that its values are decoded and encoded transparently."""
    keys = keys if table in ENCRYPTED_TABLES else None
    if has_checksums and table is _REV:
        return _History(rows, table, transaction, keys, has_checksums)
    if has_checksums and table is _META:
        return _Meta(rows, table, transaction, keys, has_checksums)
    return EncodedTable(rows, table, transaction, keys, has_checksums)


class EncodedTable:
    """A plain table with encoded values. It can be modified only within a write transaction."""

    def __init__(
        self,
        rows: LmdbReadTable,
        table: Table,
        transaction: ReadTransaction | WriteTransaction,
        keys: EncryptionKeys | None,
        has_checksums: bool,
    ) -> None:
        self._rows = rows
        self._number = table
        self._transaction = transaction
        self._keys = keys
        self._has_checksums = has_checksums
        #: Whether the store is known to allow unencrypted values.
        self._is_mixed = False
        #: A callback that receives the key and new value for each change. The value is None for a deletion.
        self.mirror: Callable[[bytes, bytes | None], None] | None = None

    def get(self, key: bytes) -> bytes | None:
        stored = self._rows.get(key)
        if stored is not None:
            return self._value(key, self._verify(key, stored))
        if self._has_checksums:
            self._verify_rows(self._rows.neighbours(key))
        return None

    def find(self, key: bytes) -> bytes | None:
        stored = self._rows.find(key)
        return None if stored is None else self._value(key, self._verify(key, stored))

    def count_keys(self, keys_max: int) -> int:
        own = self._internal_rows_count()
        return max(0, self._rows.count_keys(keys_max + own) - own)

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        found = self._rows.get_many(keys)
        return [self._value(key, self._verify(key, found[at])) for at, key in enumerate(keys)]

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        for key, content in self._contents(start, stop):
            yield key, self._value(key, content)

    def first_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        items: list[tuple[bytes, bytes]] = []
        for item in self.scan(start, stop):
            items.append(item)
            if len(items) >= keys_max:
                break
        return items

    def last_key(self) -> bytes | None:
        return self._rows.last_key()

    def values(self, key: bytes) -> list[bytes]:
        value = self.get(key)
        return [] if value is None else [value]

    def count(self) -> int:
        return self._rows.count() - self._internal_rows_count()

    def left_compressed(self) -> ReadTable:
        return self

    def damaged(self, reason: str) -> Exception:
        return damage(reason)

    def put(self, key: bytes, value: bytes) -> None:
        self._verify_place(key)
        self._put(key, value)
        if self.mirror is not None and self._is_listed(key):
            self.mirror(key, value)

    def append(self, key: bytes, value: bytes) -> None:
        self._append(key, value)
        if self.mirror is not None:
            self.mirror(key, value)

    def delete(self, key: bytes) -> bool:
        self._verify_place(key)
        if self.mirror is not None:
            self.mirror(key, None)
        return self._delete(key)

    def reencrypt(
        self, start: bytes, *, records_max: int, bytes_max: int
    ) -> tuple[int, bytes | None]:
        """Re-encrypt any values that do not use the current encryption key, beginning at ``start``.

        Returns:
            The number of values examined and the key to resume from. The key is None if the end of the table was
            reached.
        """
        assert self._keys is not None
        outdated: list[tuple[bytes, bytes]] = []
        count = size = 0
        following: bytes | None = None
        for key, content in self._contents(start, None):
            if count >= records_max or size >= bytes_max:
                following = key
                break
            count += 1
            if not self._keys.is_current(content):
                outdated.append((key, self._value(key, content)))
                size += len(outdated[-1][1])
        for key, value in outdated:
            self.put(key, value)
        return count, following

    # --- reading: fetch the row, strip the checksum, decode the value ----------------------------------

    def _contents(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        if start and self._has_checksums:
            self._verify_rows(self._rows.neighbours(start)[:1])
        for key, stored in self._rows.scan(start, None):
            if self._is_part(key):
                continue
            content = self._verify(key, stored)
            if stop is not None and key >= stop:
                return
            if self._is_listed(key):
                yield key, content

    def _internal_rows_count(self) -> int:
        """Return the number of internal rows, which scans skip."""
        return 0

    def _is_part(self, key: bytes) -> bool:
        return False

    def _is_listed(self, key: bytes) -> bool:
        return True

    def _verify_rows(self, rows: list[tuple[bytes, bytes]]) -> None:
        for key, stored in rows:
            if self._is_part(key):
                key = key[:-1]
                stored = self._rows.get(key) or b""
            self._verify(key, stored)

    def _verify(self, key: bytes, stored: bytes) -> bytes:
        if not self._has_checksums:
            return stored
        if not is_intact(self._number, key, stored):
            raise self._damage_of(key, "does not match its checksum")
        return stored[:-CHECKSUM_BYTES]

    def _value(self, key: bytes, content: bytes) -> bytes:
        return content if self._keys is None else self._decrypt(self._keys, key, content)

    def _decrypt(self, keys: EncryptionKeys, key: bytes, content: bytes) -> bytes:
        try:
            decrypted = keys.decrypt(content, bytes([self._number]) + key)
        except DamagedCiphertext as error:
            raise damage(str(error)) from error
        if decrypted is content and not self._is_mixed:
            if CLEAR not in (load_encryption_keys(self._transaction) or (CLEAR,)):
                raise damage(
                    str(DamagedCiphertext("found an unencrypted record in an encrypted store"))
                )
            self._is_mixed = True
        return decrypted

    def _damage_of(self, key: bytes, what: str) -> Exception:
        return damage(f"table {self._number.name.lower()}: row {key[:32].hex()} {what}")

    # --- writing --------------------------------------------------------------------------------------

    @property
    def _writable(self) -> LmdbWriteTable:
        return cast(LmdbWriteTable, self._rows)

    def _verify_place(self, key: bytes) -> None:
        """On disk, verify that a key which is about to change is not merely hidden by a damaged row."""
        if self._rows.is_checked and self._has_checksums and self._rows.get(key) is None:
            self._verify_rows(self._rows.neighbours(key))

    def _encode_value(self, key: bytes, content: bytes) -> bytes:
        if self._keys is not None:
            content = self._keys.encrypt(content, bytes([self._number]) + key)
        return with_checksum(self._number, key, content) if self._has_checksums else content

    def _put(self, key: bytes, value: bytes) -> None:
        self._writable.put(key, self._encode_value(key, value))

    def _append(self, key: bytes, value: bytes) -> None:
        self._writable.append(key, self._encode_value(key, value))

    def _delete(self, key: bytes) -> bool:
        return self._writable.delete(key)

    # --- operations that only index tables support ------------------------------------------------------

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        raise NotImplementedError

    def last_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        raise NotImplementedError

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        raise NotImplementedError

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        raise NotImplementedError

    def pairs_from(
        self, first: tuple[bytes, bytes], stop: bytes | None, pairs_max: int
    ) -> list[tuple[bytes, bytes]]:
        raise NotImplementedError

    def add(self, key: bytes, value: bytes) -> None:
        raise NotImplementedError

    def discard(self, key: bytes, value: bytes) -> bool:
        raise NotImplementedError


def delete_internal_rows(meta: WriteTable) -> None:
    """Delete the internal META rows that exist only in a store with checksums."""
    for key, _ in list(meta.scan(_INTERNAL, _INTERNAL_STOP)):
        meta.delete(key)


class _History(EncodedTable):
    """The REV table in a store with checksums. Large records are compressed and may span multiple rows."""

    def last_key(self) -> bytes | None:
        key = self._rows.last_key()
        return key[:-1] if key is not None and self._is_part(key) else key

    def left_compressed(self) -> ReadTable:
        return _CompressedHistory(
            self._rows, _REV, self._transaction, self._keys, has_checksums=True
        )

    def _internal_rows_count(self) -> int:
        return int(self._transaction.table(Table.META).get(_PARTS_KEY) or b"0")

    def _count_parts(self, change: int) -> None:
        if change:
            meta = cast(WriteTable, self._transaction.table(Table.META))
            meta.put(_PARTS_KEY, b"%d" % (self._internal_rows_count() + change))

    def _is_part(self, key: bytes) -> bool:
        return len(key) == _RECORD_KEY_BYTES + 1 and 0 < key[-1] <= PARTS_MAX

    def _verify(self, key: bytes, stored: bytes) -> bytes:
        if is_intact(self._number, key, stored):
            return stored[:-CHECKSUM_BYTES]
        parts = [stored]
        for suffix in _PART_SUFFIXES:
            part = self._rows.get(key + suffix)
            if part is None:
                break
            parts.append(part)
        return super()._verify(key, b"".join(parts))

    def _value(self, key: bytes, content: bytes) -> bytes:
        if self._keys is not None:
            content = self._decrypt(self._keys, key, content)
        record = decompress_record(content)
        if record is None:
            raise self._damage_of(key, "cannot be decompressed")
        return record

    def _put(self, key: bytes, value: bytes) -> None:
        self._delete_parts(key)
        self._write(self._writable.put, key, value)

    def _append(self, key: bytes, value: bytes) -> None:
        if len(value) <= SMALL_BYTES_MAX:
            self._writable.append(key, self._encode_value(key, value))
        else:
            self._write(self._writable.append, key, value)

    def _write(self, write: Callable[[bytes, bytes], None], key: bytes, value: bytes) -> None:
        is_large = len(value) > SMALL_BYTES_MAX
        stored = self._encode_value(key, compress_record(value) if is_large else value)
        if len(stored) <= SHARED_BYTES_MAX or len(key) != _RECORD_KEY_BYTES:
            write(key, stored)
            return
        parts = parts_of(self._number, key, stored)
        write(key, parts[0])
        for at, part in enumerate(parts[1:]):
            write(key + _PART_SUFFIXES[at], part)
        self._count_parts(len(parts) - 1)

    def _delete(self, key: bytes) -> bool:
        self._delete_parts(key)
        return self._writable.delete(key)

    def _delete_parts(self, key: bytes) -> None:
        count = 0
        while count < PARTS_MAX and self._writable.delete(key + _PART_SUFFIXES[count]):
            count += 1
        self._count_parts(-count)


class _CompressedHistory(_History):
    """A view of the REV table that skips decompression, for readers that ignore or merely copy the values."""

    def _value(self, key: bytes, content: bytes) -> bytes:
        return content if self._keys is None else self._decrypt(self._keys, key, content)


class _Meta(EncodedTable):
    """The META table in a store with checksums."""

    def _internal_rows_count(self) -> int:
        return len(list(self._rows.scan(_INTERNAL, _INTERNAL_STOP)))

    def _is_listed(self, key: bytes) -> bool:
        return key >= _INTERNAL_STOP

    def _verify(self, key: bytes, stored: bytes) -> bytes:
        if key not in _LEGACY_READABLE_KEYS:
            return super()._verify(key, stored)
        if self._rows.get(_INTERNAL + key) != self._encode_value(_INTERNAL + key, stored):
            raise self._damage_of(key, "does not match its checksummed copy")
        return stored

    def _put(self, key: bytes, value: bytes) -> None:
        if key in _LEGACY_READABLE_KEYS:
            self._writable.put(key, value)
            key = _INTERNAL + key
        self._writable.put(key, with_checksum(_META, key, value))

    def _append(self, key: bytes, value: bytes) -> None:
        self._put(key, value)

    def _delete(self, key: bytes) -> bool:
        if key in _LEGACY_READABLE_KEYS:
            self._writable.delete(_INTERNAL + key)
        return self._writable.delete(key)
