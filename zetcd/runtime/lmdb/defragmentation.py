"""Defragments an LMDB store while writes continue, returning its free pages to the file system.

The tables are copied to a new file in key order, one slice at a time. Writes continue between slices, and any change to
a row that has already been copied is also applied to the copy:

    table REV     1 2 3 4 5 6 7 | 8 9 ...
                  copied, mirrored   will be copied later, with any changes

Because changes are mirrored, there is no need for a long-lived transaction, a journal or a catch-up phase. Once the
last pair has been copied, the two files have the same contents and their directories are swapped (`placement` can use
the same mechanism to move the store):

    db → db.replaced-<n>    db.defragmented-<n> → db    each reader reopens the store

If a crash occurs between the two renames, ``db`` is missing and the store is rebuilt from a checkpoint and the log.
Nothing is synced, because the log is the source of truth.

Rows are copied verbatim, including their checksums, so any damage remains detectable. Those of a store on disk are
verified first. When checksums are being added or removed, the values in the plain tables are re-encoded instead.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Final

import lmdb

from zetcd.core.apply.tables import mark_schema
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, BackendSize, Table, WriteTable
from zetcd.errors import DiskFailed
from zetcd.runtime.files.disk_errors import no_space_error
from zetcd.runtime.files.durable import space_for_copies
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend, LmdbReadTransaction, LmdbWriteTransaction
from zetcd.runtime.lmdb.encoded_table import encoded_table
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.placement import Placement
from zetcd.runtime.lmdb.preloading import Position, Preloading, position_of
from zetcd.runtime.lmdb.table import LmdbWriteTable, Pair
from zetcd.runtime.processes.process import trim_heap

#: The maximum number of key-value pairs per slice. A full slice takes a few milliseconds to copy, so callers that also
#: serve requests use smaller slices.
SLICE_PAIRS_MAX: Final = 2_000
#: The maximum number of bytes to copy per slice.
SLICE_BYTES_MAX: Final = 256 * 1024


class Defragmentation:
    """A defragmented copy of the store that is still being written.

    Invariant: unless ``failure`` is set, the copy contains exactly the tables before ``_table`` and the pairs in
    ``_table`` up to ``_last``.
    """

    def __init__(
        self,
        source: LmdbBackend,
        directory: Path,
        map_bytes: int,
        has_checksums: bool | None = None,
    ) -> None:
        """Create ``directory`` and start copying ``source`` into it.

        ``has_checksums`` specifies whether the copy has checksums. Pass None to keep the current format.

        Raises:
            OSError, lmdb.Error: there is not enough space. A partial copy may be left behind.
        """
        wanted, capacity = source.size().used_bytes, _space_for_copy(directory)
        if capacity < wanted:
            raise no_space_error(str(directory.parent), wanted, capacity)
        directory.mkdir(mode=0o700)
        self.directory = directory
        self.copy = LmdbBackend(directory, map_bytes=map_bytes, keys=source.keys)
        self._converts = has_checksums is not None
        if has_checksums:
            try:
                with self.copy.write() as transaction:
                    transaction.convert(has_checksums=True)
            except (DiskFailed, lmdb.Error) as error:
                self.copy.close()
                raise OSError(str(error)) from error
        self._source = source
        self._table = Table.REV
        self._last: Pair | None = None
        #: The reason that the copy was aborted, or an empty string if it is still valid.
        self.failure = ""
        self.is_complete = False
        #: The number of pairs in the latest slice.
        self.slice_pairs = 0

    def step(self, pairs_max: int) -> None:
        """Copy the next slice.

        Raises:
            lmdb.CorruptedError: the store is damaged.
        """
        if self.failure or self.is_complete:
            return
        pairs = self._next_pairs(pairs_max)
        self.slice_pairs = len(pairs)
        if pairs:
            if self._last is not None and pairs[-1] <= self._last:
                raise damage(f"table {self._table.name.lower()}: the rows are out of order")
            try:
                if (capacity := _space_for_copy(self.directory)) < 0:
                    raise no_space_error(str(self.directory), 0, capacity)
                self._append(pairs)
            except (DiskFailed, lmdb.Error, OSError) as error:
                self.fail(error)
                return
            self._last = pairs[-1]
            # Check for the end of the table in the same step. Otherwise, continuous writes could prevent the copy from
            # ever finishing.
            if self._next_pairs(1):
                return
        self._check_count()
        if self._table == max(Table):
            self._complete()
        else:
            self._table = Table(self._table + 1)
            self._last = None

    def _check_count(self) -> None:
        """Raise an error if the table has lost rows, because the copy's new row count would hide the loss."""
        with self._source.read() as source, self.copy.read() as copy:
            if self.converts(self._table):
                counted, there = source.table(self._table).count(), copy.table(self._table).count()
            else:
                counted, there = source.rows_count(self._table), copy.rows_count(self._table)
        if there != counted:
            raise damage(
                f"table {self._table.name.lower()}: expected {counted} rows but found {there}"
            )

    def converts(self, table: Table) -> bool:
        """Whether the values of ``table`` are re-encoded, rather than copied as raw rows."""
        return self._converts and table not in MULTI_VALUE_TABLES

    def _next_pairs(self, pairs_max: int) -> list[Pair]:
        """Return the next key-value pairs to copy from the store."""
        last = self._last
        if not self.converts(self._table):
            return self._source.pairs_after(
                self._table, last, pairs_max=pairs_max, bytes_max=SLICE_BYTES_MAX
            )
        pairs: list[Pair] = []
        size = 0
        with self._source.read() as transaction:
            for pair in transaction.table(self._table).scan(b"" if last is None else last[0], None):
                if last is None or pair[0] != last[0]:
                    pairs.append(pair)
                    size += len(pair[1])
                    if len(pairs) >= pairs_max or size >= SLICE_BYTES_MAX:
                        break
        return pairs

    def _append(self, pairs: list[Pair]) -> None:
        if not self.converts(self._table):
            self.copy.append_pairs(self._table, pairs)
            return
        with self.copy.write() as transaction:
            table = transaction.table(self._table)
            for key, value in pairs:
                table.append(key, value)

    def _complete(self) -> None:
        try:
            if self._converts:
                with self.copy.write() as transaction:
                    mark_schema(transaction)
        except (DiskFailed, lmdb.Error) as error:
            self.fail(error)
        else:
            self.is_complete = True

    def fail(self, error: Exception) -> None:
        """Abort the copy. The original store remains in use."""
        self.failure = self.failure or str(error)

    @property
    def position(self) -> Position:
        """Where the next slice begins."""
        return Position(self._table) if self._last is None else position_of(self._table, self._last)

    def covers(self, table: Table) -> bool:
        """Whether changes to ``table`` may need to be mirrored in the copy."""
        return table <= self._table and not self.failure

    def is_copied(self, table: Table, pair: Pair) -> bool:
        """Return whether copying has already progressed past the given pair."""
        if table != self._table:
            return table < self._table
        return self._last is not None and pair <= self._last


def _space_for_copy(directory: Path) -> int:
    """Return the space available for a copy in ``directory``. The directory does not have to exist yet."""
    return space_for_copies(os.statvfs(directory.parent))


class _MirroredTransaction(LmdbWriteTransaction):
    """A pair of write transactions, one on the store and one on its defragmented copy."""

    __slots__ = ("_defragmentation", "_mirror")

    def __init__(self, original: LmdbWriteTransaction, defragmentation: Defragmentation) -> None:
        super().__init__(
            original.transaction,
            original.databases,
            original.read_ahead,
            original.file,
            keys=original.keys,
            checks=original.checks,
        )
        self._defragmentation = defragmentation
        self._mirror = defragmentation.copy.write()

    def stored(self, table: Table) -> LmdbWriteTable:
        rows = super().stored(table)
        if self._defragmentation.covers(table) and not self._defragmentation.converts(table):
            rows.mirror = partial(self._mirror_row, table, self._mirror.stored(table))
        return rows

    def _mirror_row(
        self, table: Table, copy: LmdbWriteTable, key: bytes, value: bytes | None, is_removed: bool
    ) -> None:
        """Apply a change to the copy if it has the row. If this fails, the copy is aborted but the store is not."""
        running = self._defragmentation
        if running.failure:
            return
        try:
            if value is None:
                copy.delete(key)
            elif is_removed:
                copy.discard(key, value)
            # In a plain table, the key alone determines whether a row has been copied.
            elif running.is_copied(table, (key, value if table in MULTI_VALUE_TABLES else b"")):
                copy.put(key, value)
        except lmdb.Error as error:
            running.fail(error)

    def _open(self, table: Table, has_checksums: bool) -> WriteTable:
        if not self._defragmentation.converts(table):
            return super()._open(table, has_checksums)
        opened = encoded_table(self.stored(table), table, self, self.keys, has_checksums)
        opened.mirror = partial(self._mirror_value, table)
        return opened

    def _mirror_value(self, table: Table, key: bytes, value: bytes | None) -> None:
        """Apply a change to a copy that uses a different format. A value of None deletes the key."""
        running = self._defragmentation
        if running.failure or not running.is_copied(table, (key, b"")):
            return
        try:
            if value is None:
                self._mirror.table(table).delete(key)
            else:
                self._mirror.table(table).put(key, value)
        except lmdb.Error as error:
            running.fail(error)

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            self._mirror.__exit__(kind, error, trace)
        except (DiskFailed, lmdb.Error) as failure:
            # If the mirror merely re-raised the error from the store's transaction, the copy itself has not failed.
            if failure is not error:
                self._defragmentation.fail(failure)
        super().__exit__(kind, error, trace)


class DefragmentableStore:
    """The backend used by the writer. Its underlying file can be replaced while it is in use."""

    def __init__(  # noqa: PLR0913 - independent of each other, by name
        self,
        backend: LmdbBackend,
        directory: Path,
        map_bytes: int,
        *,
        slice_pairs_max: int = SLICE_PAIRS_MAX,
        removes_old: bool = True,
        placement: Placement | None = None,
        preloads: bool = False,
    ) -> None:
        """Take ownership of the ``backend`` for ``directory``, and remove any files left behind by a crash.

        Args:
            backend: The store.
            directory: The store's directory.
            map_bytes: The maximum file size.
            slice_pairs_max: The default number of pairs that `defragment_step` copies.
            removes_old: Whether to remove the old file after replacing it. Freeing a large file is slow, so pass False
                to leave this to another process (see `replaced_stores`).
            placement: Determines where copies are created. By default, they are created next to ``directory``.
            preloads: Whether a thread reads ahead of background work while the store is on disk (`preloading`).
        """
        self._backend = backend
        self.preloading = Preloading(backend, is_wanted=preloads)
        self._observe_commit: Callable[[float], None] | None = None
        self._directory = directory
        self._map_bytes = map_bytes
        self._slice_pairs_max = slice_pairs_max
        self._removes_old = removes_old
        self.placement = placement or Placement(directory)
        #: Whether the next defragmentation should produce a store with checksums, or None to keep the current format.
        self.next_has_checksums: bool | None = None
        self._defragmentation: Defragmentation | None = None
        self.placement.remove_leftovers()

    def observe_commits(self, observe: Callable[[float], None]) -> None:
        self._observe_commit = observe
        self._backend.observe_commits(observe)

    def read(self) -> LmdbReadTransaction:
        return self._backend.read()

    def write(self) -> LmdbWriteTransaction:
        running = self._defragmentation
        original = self._backend.write()
        if running is None or running.failure:
            return original
        try:
            return _MirroredTransaction(original, running)
        except lmdb.Error as error:
            running.fail(error)
            return original

    def size(self, exact_from: int = 0) -> BackendSize:
        return self._backend.size(exact_from)

    def release_memory(self) -> None:
        """Free the memory used by a large transaction.

        LMDB would otherwise retain up to 512 MiB of pages until the environment is closed.
        """
        if self._defragmentation is None:
            self._close_backend()
            self._open()
            trim_heap()

    def reader_check(self) -> int:
        return self._backend.reader_check()

    def open_reads(self) -> int:
        return self._backend.open_reads()

    def sync(self) -> None:
        self._backend.sync()

    def close(self) -> None:
        """Close the store, aborting any copy in progress."""
        if self._defragmentation is not None:
            self._abort(self._defragmentation)
        self._close_backend()

    def _close_backend(self) -> None:
        self.preloading.close()
        self._backend.close()

    # --- replacing the file -----------------------------------------------------------------------

    @property
    def is_defragmenting(self) -> bool:
        """Whether a copy is in progress. If so, call `defragment_step` between transactions."""
        return self._defragmentation is not None

    @property
    def slice_pairs(self) -> int:
        """The number of pairs in the latest slice of the copy in progress. Large values end a slice early."""
        return 0 if self._defragmentation is None else self._defragmentation.slice_pairs

    def is_slice_loaded(self) -> bool:
        """Return whether `defragment_step` can run without waiting for the disk. If not, ask again soon."""
        running = self._defragmentation
        assert running is not None
        return bool(running.failure) or self.preloading.has_copy(running.position)

    def begin_defragmentation(self) -> None:
        """Start defragmenting the store. Only one defragmentation can run at a time.

        Raises:
            OSError: there is not enough space for the copy.
        """
        assert self._defragmentation is None
        copy = self.placement.copy_directory(self._backend.size().used_bytes)
        has_checksums, self.next_has_checksums = self.next_has_checksums, None
        try:
            self._defragmentation = Defragmentation(
                self._backend, copy, self._map_bytes, has_checksums
            )
        except (OSError, lmdb.Error) as error:
            shutil.rmtree(copy, ignore_errors=True)
            raise OSError(str(error)) from error

    def cancel_defragmentation(self, reason: str) -> None:
        """Abort the copy on the next call to `defragment_step`."""
        if self._defragmentation is not None:
            self._defragmentation.fail(OSError(reason))

    def defragment_step(self, pairs_max: int = 0) -> str | None:
        """Copy the next slice, and replace the store once the copy is complete.

        The slice contains up to ``pairs_max`` pairs. Pass 0 to use the default.

        Returns:
            None if there is more to copy, an empty string on success, or an error message on failure. On success, every
            reader must reopen the store. On failure, the store is unchanged.
        """
        running = self._defragmentation
        assert running is not None
        running.step(pairs_max or self._slice_pairs_max)
        if running.failure:
            self._abort(running)
            return running.failure
        if not running.is_complete:
            return None
        try:
            lmdb_trust.mark_open(running.directory)
            old = self.placement.exchange(running.directory)
        except OSError as error:
            self._abort(running)
            return str(error)
        self._switch(running, old)
        return ""

    def reopen_after(self, move: Callable[[], None]) -> None:
        """Close the store, call ``move`` to replace its file, and reopen it.

        There must be no transaction or copy in progress.
        """
        assert self._defragmentation is None
        self._close_backend()
        move()
        self._open()

    def _switch(self, done: Defragmentation, old: Path | None) -> None:
        """Switch to the copy that has replaced the store. There must be no open transactions."""
        self._defragmentation = None
        self._close_backend()
        # Reopen the copy, because its map size may have been reduced while both files were mapped.
        done.copy.close()
        self._open()
        if self._removes_old and old is not None:
            # Readers can continue to use the deleted file until they are told to reopen the store.
            shutil.rmtree(old, ignore_errors=True)

    def _open(self) -> None:
        """Reopen the store after its backend was closed."""
        self.placement.prepare_opening()
        self._backend = LmdbBackend(
            self._directory,
            map_bytes=self._map_bytes,
            keys=self._backend.keys,
            has_values=False,
            is_on_disk=self._backend.is_on_disk,
        )
        self.preloading = Preloading(self._backend, is_wanted=self.preloading.is_wanted)
        if self._observe_commit is not None:
            self._backend.observe_commits(self._observe_commit)

    def _abort(self, running: Defragmentation) -> None:
        self._defragmentation = None
        running.copy.close()
        shutil.rmtree(running.directory, ignore_errors=True)
