"""Implements `zetcd.core.mvcc.backend` on top of LMDB.

The apply actor is the only writer. Any number of other processes can read the store by opening their own `LmdbBackend`
on the same directory with ``readonly=True``. A process must not open the same directory twice.

Syncing is disabled in LMDB because the log is the source of truth. `zetcd.runtime.lmdb.trust` determines whether the
file can be reused after a restart. Each table is a named database within a single file, ``data.mdb``.
"""

from __future__ import annotations

import errno
import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from types import TracebackType
from typing import Final, NoReturn, Self

import lmdb

from zetcd.common.keys.encryption import NO_KEYS, EncryptionKeys
from zetcd.core.apply.tables import CHECKSUMS_KEY, load_encryption_keys, mark_schema
from zetcd.core.mvcc.backend import (
    FIXED_VALUE_TABLES,
    MULTI_VALUE_TABLES,
    BackendSize,
    ReadTable,
    Table,
    WriteTable,
)
from zetcd.core.mvcc.state import STATE_KEY
from zetcd.errors import InvariantViolation, NotCapable
from zetcd.runtime.lmdb.address_space import free_map_bytes, open_mapped
from zetcd.runtime.lmdb.checked_table import CheckedTable
from zetcd.runtime.lmdb.encoded_table import (
    ENCRYPTED_TABLES,
    check_unmarked,
    delete_internal_rows,
    encoded_table,
)
from zetcd.runtime.lmdb.failures import damage, disk_failure
from zetcd.runtime.lmdb.file_names import TABLE_NAMES, TABLES_NAME
from zetcd.runtime.lmdb.page_copy import LmdbCopy
from zetcd.runtime.lmdb.pages import current_meta, free_pages, missing_bytes
from zetcd.runtime.lmdb.read_ahead import ReadAhead
from zetcd.runtime.lmdb.row_checks import Genuine, RowChecks
from zetcd.runtime.lmdb.table import LmdbReadTable, LmdbWriteTable, Pair
from zetcd.runtime.lmdb.trees import END, StoreFile, Trees

#: The maximum number of concurrent readers. This is enough for 32 gateways, the watch and snapshot actors, and tools,
#: along with their spare transactions.
_READERS_MAX: Final = 512
#: The number of read transactions to cache for reuse, so that starting a transaction does not require a system call.
_SPARE_TRANSACTIONS: Final = 4
#: LMDB does not write pages that it allocates and frees in one transaction, so a file can end before its last page.
#: This is twice what a transaction can hold.
_UNWRITTEN_BYTES_MAX: Final = 1 << 30
_BEYOND_THE_END: Final = "the number of the last page is far beyond the end of the file"

_META: Final = int(Table.META)


class Reader:
    """What one thread remembers between its transactions."""

    __slots__ = ("file", "genuine", "keys", "read_ahead")

    def __init__(
        self, descriptor: int, page_bytes: int, keys: EncryptionKeys | None, *, is_checked: bool
    ) -> None:
        self.read_ahead = ReadAhead(descriptor)
        #: The verified pages, or None if the store is in memory and needs no checks.
        self.file = StoreFile(descriptor, page_bytes) if is_checked else None
        self.genuine = Genuine()
        self.keys = keys


class LmdbBackend:
    """A member's tables, stored in a single LMDB environment."""

    def __init__(  # noqa: PLR0913 - independent of each other, by name
        self,
        directory: Path,
        *,
        map_bytes: int,
        readonly: bool = False,
        has_writer: bool = True,
        is_file: bool = False,
        keys: EncryptionKeys | None = None,
        has_values: bool = True,
        is_on_disk: Callable[[], bool] | None = None,
    ) -> None:
        """Open the tables, creating them if necessary unless ``readonly`` is set.

        Args:
            directory: The directory that contains the LMDB file, or the file itself if ``is_file`` is set.
            map_bytes: The maximum file size. Reduced if address space is limited, and increased to fit a larger file.
            readonly: Whether to open the tables read-only. The reader is still registered in LMDB's lock file.
            has_writer: If False, no lock file is used. If ``readonly`` is also set, no files are modified.
            is_file: Whether ``directory`` is the path of the LMDB file itself, which can have any name.
            keys: The keys used to encrypt and decrypt values, or None if encryption is disabled.
            has_values: If False, no values will be read, so the encryption keys are not required.
            is_on_disk: Tells where the file is once it has been opened. On disk, every operation is verified.

        Raises:
            MissingEncryptionKey: values are encrypted with a key that is not in ``keys``.
            NotCapable: in read-only mode, the writer has not created the tables yet or has just replaced the file. The
                caller should retry.
            OSError: the file has no writer and does not fit in the remaining address space.
        """
        self._file = directory if is_file else directory / TABLES_NAME
        self._readonly = readonly
        self.keys = keys
        inode = inode_of(directory) if readonly else 0
        self._observe_commit: Callable[[float], None] | None = None
        try:
            self._environment = open_mapped(
                directory,
                # Without a writer, the file cannot grow, so let LMDB size the map to fit the file.
                map_bytes if has_writer or not readonly else 0,
                readonly=readonly,
                create=not readonly,
                mode=0o600,
                lock=has_writer,
                subdir=not is_file,
                sync=False,
                metasync=False,
                writemap=False,
                readahead=False,
                # Without meminit, leftover data from process memory can leak into the unused parts of pages.
                meminit=True,
                max_readers=_READERS_MAX,
                max_dbs=len(Table),
                max_spare_txns=_SPARE_TRANSACTIONS,
            )
        except lmdb.Error as error:
            raise self._open_error(error, has_writer=has_writer) from error
        try:
            self._databases = self._open_tables(may_be_old=readonly and not has_writer)
            # Keep the file open so that a gateway still works if client connections exhaust its file descriptors.
            self._descriptor = os.open(self._file, os.O_RDONLY | os.O_CLOEXEC)
        except (lmdb.NotFoundError, lmdb.ReadonlyError, FileNotFoundError) as error:
            self._environment.close()
            if not readonly and isinstance(error, lmdb.NotFoundError):
                raise damage("a table is missing") from error
            raise NotCapable("the store is not ready yet") from error
        self._page_bytes = self._environment.stat()["psize"]
        self.is_on_disk = is_on_disk
        self.is_checked = is_on_disk is not None and is_on_disk()
        self._own = Reader(self._descriptor, self._page_bytes, keys, is_checked=self.is_checked)
        if readonly:
            self._refuse_replaced(directory, inode)
        if has_values:
            self._check_opened()

    def _refuse_replaced(self, directory: Path, inode: int) -> None:
        if inode_of(directory) != inode:
            # The store was replaced while it was being opened, so the open files may belong to different stores.
            self.close()
            raise NotCapable("the store has just been replaced")

    def _open_error(self, error: lmdb.Error, *, has_writer: bool) -> Exception:
        """Translate an error that LMDB raised while opening the file."""
        # Check the error code instead of testing whether the file exists. The writer may have created the file in the
        # meantime.
        if self._readonly and error.code == errno.ENOENT:
            return NotCapable("the store is not ready yet")
        is_unmapped = isinstance(error, (lmdb.MapResizedError, lmdb.MemoryError))
        if is_unmapped and missing_bytes(self._file) > _UNWRITTEN_BYTES_MAX:
            return damage(_BEYOND_THE_END)
        if not has_writer and isinstance(error, lmdb.MemoryError):
            # Report this in the same way as a full disk, so that the caller aborts the copy.
            reason = "out of address space (check ulimit -v or LimitAS=)"
            return OSError(errno.ENOMEM, reason, str(self._file))
        return error

    def _check_opened(self) -> None:
        """Close the file and raise an error if its size is implausible or an encryption key is missing."""
        missing: Exception | None
        try:
            if self.is_checked:
                self.size(exact_from=sys.maxsize)
            with self.read() as transaction:
                missing = (self.keys or NO_KEYS).missing(load_encryption_keys(transaction))
        except lmdb.Error as error:
            missing = error
        if missing is not None:
            self.close()
            raise missing

    def new_reader(self) -> Reader:
        """Return what another thread needs for `read_as`."""
        keys = None if self.keys is None else self.keys.copy()
        return Reader(self._descriptor, self._page_bytes, keys, is_checked=self.is_checked)

    def end_scan(self) -> None:
        """Turn read-ahead off now, so that the next transaction does not turn it off during another thread's scan."""
        self._own.read_ahead.reset()

    def read(self) -> LmdbReadTransaction:
        return self.read_as(self._own)

    def read_as(self, reader: Reader) -> LmdbReadTransaction:
        transaction = self._begin(reader, is_write=False)
        if reader.file is None:
            return LmdbReadTransaction(transaction, self._databases, reader.read_ahead, reader.keys)
        while True:
            committed = transaction.id()
            meta = current_meta(self._descriptor, committed, self._page_bytes)
            # The writer starts to overwrite this meta page once the next commit is visible.
            latest = self._environment.begin()
            is_latest = latest.id() == committed
            latest.abort()
            if is_latest:
                break
            transaction.abort()
            transaction = self._environment.begin()
        checks = self._checks(reader, transaction, meta, committed, is_writer=False)
        return LmdbReadTransaction(
            transaction, self._databases, reader.read_ahead, reader.keys, checks
        )

    def _begin(self, reader: Reader, *, is_write: bool) -> lmdb.Transaction[bytes]:
        reader.read_ahead.reset()
        try:
            return self._environment.begin(write=True) if is_write else self._environment.begin()
        except lmdb.MapResizedError:
            if self._readonly:
                raise
            # Only the writer can make the file grow.
            raise damage(_BEYOND_THE_END) from None

    def _checks(
        self,
        reader: Reader,
        transaction: lmdb.Transaction[bytes],
        meta: bytes,
        committed: int,
        *,
        is_writer: bool,
    ) -> RowChecks:
        """Return the checks for a transaction that began after ``committed``. Abort it if that fails."""
        assert reader.file is not None
        try:
            trees = Trees(reader.file, meta, committed)
        except BaseException:
            transaction.abort()
            raise
        return RowChecks(trees, reader.genuine, reader.keys, is_writer=is_writer)

    def observe_commits(self, observe: Callable[[float], None]) -> None:
        """Call ``observe`` with the duration of each commit, in seconds."""
        self._observe_commit = observe

    def write(self) -> LmdbWriteTransaction:
        transaction = self._begin(self._own, is_write=True)
        checks = None
        if self.is_checked:
            committed = transaction.id() - 1
            meta = current_meta(self._descriptor, committed, self._page_bytes)
            checks = self._checks(self._own, transaction, meta, committed, is_writer=True)
        return LmdbWriteTransaction(
            transaction,
            self._databases,
            self._own.read_ahead,
            self._file,
            keys=self.keys,
            observe_commit=self._observe_commit,
            checks=checks,
        )

    def size(self, exact_from: int = 0) -> BackendSize:
        with self._environment.begin() as transaction:
            pages = self._environment.info()["last_pgno"] + 1
            free = 0
            if pages * self._page_bytes >= exact_from:
                free = free_pages(self._descriptor, transaction.id(), self._page_bytes)
        try:
            file_bytes = os.fstat(self._descriptor).st_size
        except FileNotFoundError:
            # On a bind mount from Windows, this happens to a reader that has yet to reopen a replaced store.
            file_bytes = pages * self._page_bytes
        if self.is_checked and pages * self._page_bytes > file_bytes + _UNWRITTEN_BYTES_MAX:
            raise damage(_BEYOND_THE_END)
        return BackendSize(
            file_bytes,
            (pages - free) * self._page_bytes,
            free_map_bytes(self._environment, self._page_bytes),
        )

    @property
    def map_bytes(self) -> int:
        """The maximum size of the file."""
        return self._environment.info()["map_size"]

    @property
    def tables_count(self) -> int:
        """The number of tables in the file."""
        return len(self._databases)

    def reader_check(self) -> int:
        """Release the slots held by dead readers so that pages can be reused. Return the number released."""
        return self._environment.reader_check()

    def open_reads(self) -> int:
        """Return the number of open read transactions across all processes."""
        # The output has a header line followed by one line per reader. The last column is the transaction id.
        readers = self._environment.readers().splitlines()[1:]
        return sum(not line.endswith("-") for line in readers)

    def sync(self) -> None:
        """Flush all pages to disk. This is called only during a clean shutdown."""
        self._environment.sync(True)  # noqa: FBT003

    def copy(self, directory: Path) -> None:
        """Write a compacted copy into an existing empty directory, without blocking other processes."""
        self._own.read_ahead.begin_scan()
        self._environment.copy(str(directory), compact=True)

    def begin_copy(self) -> LmdbCopy:
        """Start an incremental, point-in-time copy of the file. This does not block other processes."""
        return LmdbCopy(self._environment, self._descriptor, self._page_bytes)

    def pairs_after(
        self, table: Table, last: Pair | None, *, pairs_max: int, bytes_max: int
    ) -> list[Pair]:
        """Call `LmdbReadTransaction.pairs_after` in a transaction of its own."""
        with self.read() as transaction:
            return transaction.pairs_after(table, last, pairs_max=pairs_max, bytes_max=bytes_max)

    def append_pairs(self, table: Table, pairs: list[Pair]) -> None:
        """Append key-value pairs in a separate transaction. They must sort after all existing pairs."""
        with self._environment.begin(write=True) as transaction:
            cursor = transaction.cursor(self._databases[table])
            consumed, _ = cursor.putmulti(pairs, dupdata=True, append=True)
            if consumed != len(pairs):
                raise InvariantViolation("appended pairs must sort after all existing pairs")

    def close(self) -> None:
        """Close the environment. There must be no open transactions. This is safe to call more than once."""
        self._environment.close()
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def _open_tables(self, *, may_be_old: bool) -> tuple[lmdb._Database, ...]:
        """Open or create all tables. When a 0.1.0 store is opened read-only, the last table does not exist."""
        *tables, last = Table
        # Create missing tables only in a new store. Creating them in an existing store would hide data loss. Each table
        # takes one transaction to create, so the transaction id shows whether the store is new.
        is_new = self._environment.info()["last_txnid"] < len(Table)
        databases = [self._open_table(table, may_create=is_new) for table in tables]
        try:
            databases.append(self._open_table(last, may_create=True))
        except lmdb.NotFoundError:
            if not may_be_old:
                raise
        return tuple(databases)

    def _open_table(self, table: Table, *, may_create: bool) -> lmdb._Database:
        """Open or create one table."""
        if self._readonly:
            return self._environment.open_db(TABLE_NAMES[table], create=False)
        return self._environment.open_db(
            TABLE_NAMES[table],
            create=may_create,
            dupsort=table in MULTI_VALUE_TABLES,
            dupfixed=table in FIXED_VALUE_TABLES,
        )


def inode_of(directory: Path) -> int:
    """Return a directory's inode number, or 0 if it does not exist. Renaming does not change the number."""
    try:
        return directory.stat().st_ino
    except FileNotFoundError:
        return 0


class _MissingTable:
    """An empty `ReadTable`, used in place of a table that is missing from an older version's file."""

    def get(self, key: bytes) -> bytes | None:
        return None

    def find(self, key: bytes) -> bytes | None:
        return None

    def count_keys(self, keys_max: int) -> int:
        return 0

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        assert not keys
        return []

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[Pair]:
        return iter(())

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        return [], None

    def first_items(self, start: bytes, stop: bytes | None, keys_max: int) -> list[Pair]:
        return []

    def last_items(self, start: bytes, stop: bytes | None, keys_max: int) -> list[Pair]:
        return []

    def last_key(self) -> bytes | None:
        return None

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        return None

    def values(self, key: bytes) -> list[bytes]:
        return []

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        return []

    def pairs_from(self, first: Pair, stop: bytes | None, pairs_max: int) -> list[Pair]:
        return []

    def count(self) -> int:
        return 0

    def left_compressed(self) -> ReadTable:
        return self

    def damaged(self, reason: str) -> Exception:
        return damage(reason)


class LmdbReadTransaction:
    """A read transaction over all tables."""

    __slots__ = (
        "_checks",
        "_databases",
        "_has_checksums",
        "_keys",
        "_read_ahead",
        "_tables",
        "_transaction",
    )

    def __init__(
        self,
        transaction: lmdb.Transaction[bytes],
        databases: tuple[lmdb._Database, ...],
        read_ahead: ReadAhead,
        keys: EncryptionKeys | None = None,
        checks: RowChecks | None = None,
    ) -> None:
        """Wrap an LMDB transaction, using ``keys`` to decrypt values and ``checks`` to verify a store on disk."""
        self._checks = checks
        if checks is not None:
            checks.open_table = self.table
        self._transaction = transaction
        self._databases = databases
        self._read_ahead = read_ahead
        self._keys = keys
        self._has_checksums: bool | None = None
        self._tables: dict[Table, ReadTable] = {}

    def table(self, table: Table) -> ReadTable:
        """Return a table, opening it on first use."""
        opened = self._tables.get(table)
        if opened is None:
            opened = self._tables[table] = self._open(table)
        return opened

    def stored(self, table: Table) -> LmdbReadTable:
        """Open a table for access to its raw rows, without decoding."""
        database = self._databases[table]
        if self._checks is None:
            return LmdbReadTable(self._transaction, database, self._read_ahead, table)
        return CheckedTable(self._transaction, database, self._read_ahead, table, self._checks)

    def pairs_after(
        self, table: Table, last: Pair | None, *, pairs_max: int, bytes_max: int
    ) -> list[Pair]:
        """Return a table's key-value pairs in order, starting after ``last``, or at the beginning if it is None.

        Reading stops after ``pairs_max`` pairs, or as soon as the total size reaches ``bytes_max``, so a short result
        does not indicate the end of the table. Values are returned as stored. They are verified only on disk.
        """
        self._read_ahead.begin_scan()
        rows = self.stored(table)
        key, value = last or (b"", b"")
        if table in MULTI_VALUE_TABLES:
            found = iter(rows.pairs_from((key, value + b"\0"), None, pairs_max))
        else:
            found = rows.scan(b"" if last is None else key + b"\0", None)
        pairs: list[Pair] = []
        total = 0
        for pair in islice(found, pairs_max):
            pairs.append(pair)
            total += len(pair[0]) + len(pair[1])
            if total >= bytes_max:
                break
        # The checks of the index verify the records.
        if rows.is_checked and pairs and table is not Table.REV and table not in MULTI_VALUE_TABLES:
            for _ in self.table(table).scan(pairs[0][0], pairs[-1][0]):
                pass
        return pairs

    @property
    def trees(self) -> Trees:
        """The pages of this transaction. The store must be on disk."""
        assert self._checks is not None
        return self._checks.trees

    def rows_count(self, table: Table) -> int:
        """Return a table's row count, as recorded in the file."""
        return self._transaction.stat(self._databases[table])["entries"]

    def leaf_bytes(self, table: Table) -> int:
        """Return the total size of a table's leaf pages."""
        stat = self._transaction.stat(self._databases[table])
        return stat["leaf_pages"] * stat["psize"]

    def _open(self, table: Table) -> ReadTable:
        if table >= len(self._databases):
            return _MissingTable()
        if self._has_checksums is None:
            self._has_checksums = _has_checksums(self._transaction, self._databases, self._checks)
        rows = self.stored(table)
        if not _is_encoded(table, self._keys, self._has_checksums):
            return rows
        return encoded_table(rows, table, self, self._keys, self._has_checksums)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._tables.clear()
        if self._checks is not None:
            self._checks.close()
        self._transaction.abort()


class LmdbWriteTransaction:
    """A write transaction. Only one can be open at a time."""

    __slots__ = (
        "_has_checksums",
        "_observe_commit",
        "_tables",
        "checks",
        "databases",
        "file",
        "keys",
        "read_ahead",
        "transaction",
    )

    def __init__(  # noqa: PLR0913 - independent of each other, by name
        self,
        transaction: lmdb.Transaction[bytes],
        databases: tuple[lmdb._Database, ...],
        read_ahead: ReadAhead,
        file: Path,
        *,
        keys: EncryptionKeys | None = None,
        observe_commit: Callable[[float], None] | None = None,
        checks: RowChecks | None = None,
    ) -> None:
        """Wrap an LMDB write transaction. Values are encrypted with ``keys``, and error messages name ``file``."""
        self.checks = checks
        if checks is not None:
            checks.open_table = self.table
        self.file = file
        self.keys = keys
        self._observe_commit = observe_commit
        self.transaction = transaction
        self.databases = databases
        self.read_ahead = read_ahead
        self._has_checksums: bool | None = None
        self._tables: dict[Table, WriteTable] = {}

    def table(self, table: Table) -> WriteTable:
        """Return a table, opening it on first use."""
        opened = self._tables.get(table)
        if opened is None:
            if self._has_checksums is None:
                self._has_checksums = _has_checksums(self.transaction, self.databases, self.checks)
            opened = self._tables[table] = self._open(table, self._has_checksums)
        return opened

    def _open(self, table: Table, has_checksums: bool) -> WriteTable:
        rows = self.stored(table)
        if not _is_encoded(table, self.keys, has_checksums):
            return rows
        return encoded_table(rows, table, self, self.keys, has_checksums)

    def convert(self, *, has_checksums: bool) -> None:
        """Rewrite all values to add or remove checksums. Use this only on a small or empty store.

        Any table handles opened before this call must no longer be used.
        """
        plain = [table for table in Table if table not in MULTI_VALUE_TABLES]
        rows = [(table, row) for table in plain for row in self.table(table).scan(b"", None)]
        for table, (key, _) in rows:
            self.table(table).delete(key)
        delete_internal_rows(self.stored(Table.META))
        self._tables.clear()
        self._has_checksums = has_checksums
        if has_checksums:
            self.table(Table.META).put(CHECKSUMS_KEY, b"")
        for table, (key, value) in rows:
            self.table(table).put(key, value)
        mark_schema(self)

    def stored(self, table: Table) -> LmdbWriteTable:
        """Open a table for access to its raw rows, without decoding."""
        database = self.databases[table]
        if self.checks is None:
            return LmdbWriteTable(self.transaction, database, self.read_ahead, table)
        return CheckedTable(self.transaction, database, self.read_ahead, table, self.checks)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._tables.clear()
        if self.checks is not None:
            self.checks.close()
        if error is not None:
            self.transaction.abort()
            if isinstance(error, lmdb.Error):
                _raise_write_error(error, self.file)
            return
        began = time.monotonic()
        try:
            self.transaction.commit()
        except lmdb.Error as failure:
            _raise_write_error(failure, self.file)
        if self._observe_commit is not None:
            self._observe_commit(time.monotonic() - began)


def _has_checksums(
    transaction: lmdb.Transaction[bytes],
    databases: tuple[lmdb._Database, ...],
    checks: RowChecks | None,
) -> bool:
    """Return whether the store has checksums, as seen by ``transaction``."""
    meta = databases[_META]
    if transaction.get(CHECKSUMS_KEY, None, meta) is not None:
        return True
    if checks is not None:
        checks.trees.check_keys(_META, b"", END)
    check_unmarked(transaction.get(STATE_KEY, None, meta))
    return False


def _is_encoded(table: Table, keys: EncryptionKeys | None, has_checksums: bool) -> bool:
    """Return whether a table's values are stored in encoded form and must be decoded when read."""
    if has_checksums:
        return table not in MULTI_VALUE_TABLES
    return keys is not None and table in ENCRYPTED_TABLES


def _raise_write_error(error: lmdb.Error, file: Path) -> NoReturn:
    """Raise the appropriate exception for a failed write transaction. Failed disk writes are never retried."""
    failure = disk_failure(error, file)
    if failure is None:
        raise error
    raise failure
