"""Simulates a member's store, consisting of the LMDB file and its live tables in memory.

This models LMDB with syncing disabled, which is how zetcd uses it. Writes survive a process restart, but after a power
loss the file contains at most the data from the latest sync or restore. The in-memory tables therefore last until the
machine goes down or the file is replaced. The file on the simulated disk identifies its set of tables and contains only
synced data.
"""

from __future__ import annotations

import struct
from pathlib import Path
from typing import Final

import lmdb
import msgspec

from tests.doubles.backend import MemoryBackend, MemoryTransaction
from tests.simulation.disk import Killed
from tests.simulation.invariants.invariant import require
from zetcd.core.mvcc.backend import BackendSize, Table
from zetcd.runtime.files import checkpoint_tables
from zetcd.runtime.files.checkpoint_tables import TablesDescription
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.lmdb.file_names import TABLES_NAME

#: The file header, which contains the size in bytes of the tables that follow.
_LENGTH: Final = struct.Struct(">Q")
#: A trailer after the tables that identifies the store. It is present if the store is open for writing or has been
#: synced.
_SIGN: Final = struct.Struct(">4sQ")
_WRITTEN: Final = b"LIVE"
_SYNCED: Final = b"SYNC"
_DECODER: Final = msgspec.msgpack.Decoder(dict[int, list[tuple[bytes, list[bytes]]]])


class SimulatedStore(MemoryBackend):
    """A store in which, as in LMDB without syncing, transactions remain atomic if the process crashes."""

    def __init__(self) -> None:
        super().__init__()
        #: The number of write transactions until the writer is killed, or 0 to never kill it.
        self.kill_after = 0
        #: Whether the writer is killed in the middle of a transaction, which is then lost.
        self.is_killed_within = False
        #: The location of the store file, or None if there is no file yet.
        self.home: tuple[FileSystem, str] | None = None
        self.number = 0

    def write(self) -> MemoryTransaction:
        if self.kill_after == 1 and not self.is_killed_within:
            # Kill the process between two transactions, after the previous one has completed.
            self._die()
        return super().write()

    def end(self, *, is_write: bool, has_failed: bool) -> None:
        if not is_write or has_failed or not self.kill_after:
            super().end(is_write=is_write, has_failed=has_failed)
            return
        if self.kill_after == 1:
            super().end(is_write=True, has_failed=True)
            self._die()
        self.kill_after -= 1
        super().end(is_write=True, has_failed=False)

    def _die(self) -> None:
        self.kill_after = 0
        raise Killed("write transaction")

    def sync(self) -> None:
        """Write all tables to the file and make them durable."""
        assert self.home is not None, "synced before it was opened"
        files, path = self.home
        try:
            file = files.open(path)
            file.pwrite(packed_tables(self) + _SIGN.pack(_SYNCED, self.number), 0)
            file.fdatasync()
            file.close()
        except OSError as error:
            raise lmdb.DiskError(str(error)) from error


def packed_tables(store: MemoryBackend) -> bytes:
    """Serialize all tables into a single byte string."""
    content = {
        int(table): [(key, store.table(table)._values[key]) for key in store.table(table)._keys]
        for table in Table
    }
    packed = msgspec.msgpack.encode(content)
    return _LENGTH.pack(len(packed)) + packed


def unpack_tables(content: bytes, store: MemoryBackend) -> None:
    """Load the output of `packed_tables` into an empty store.

    Raises:
        msgspec.MsgspecError, struct.error: the data is corrupt.
    """
    (length,) = _LENGTH.unpack_from(content)
    for number, rows in _DECODER.decode(content[_LENGTH.size : _LENGTH.size + length]).items():
        table = store.table(Table(number))
        table._values.update(rows)
        table._keys.extend(key for key, _ in rows)


class LoadedStore(MemoryBackend):
    """A store that is being loaded from a checkpoint. Its tables are written to the file on close."""

    def __init__(self, files: FileSystem, path: str) -> None:
        super().__init__()
        self._file = files.open(path, is_new=True)

    def close(self) -> None:
        self._file.pwrite(packed_tables(self), 0)
        self._file.close()


class StoreFile:
    """A member's store file and the corresponding in-memory tables."""

    def __init__(self) -> None:
        #: The tables as written since the machine booted. They are not durable.
        self.living = SimulatedStore()
        self._number = 0

    def open(self, files: FileSystem, directory: Path) -> SimulatedStore:
        """Open the file for writing as the apply actor does, reusing the in-memory tables if they belong to it."""
        path = f"{directory}/{TABLES_NAME}"
        is_new = TABLES_NAME not in files.list_names(str(directory))
        file = files.open(path, is_new=is_new)
        content = file.pread(file.size(), 0)
        end = _LENGTH.size + _LENGTH.unpack_from(content)[0] if content else 0
        sign = content[end : end + _SIGN.size]
        if sign[4:] != self._sign()[4:]:
            require(sign[:4] != _WRITTEN, "store believed", f"{path} has lost what was not synced")
            self._number += 1
            kill_after, self.living = self.living.kill_after, SimulatedStore()
            self.living.kill_after = kill_after
            if content:
                unpack_tables(content, self.living)
            else:
                content = packed_tables(self.living)
                end = len(content)
        file.pwrite(content[:end] + self._sign(), 0)
        file.close()
        self.living.home, self.living.number = (files, path), self._number
        return self.living

    def _sign(self) -> bytes:
        return _SIGN.pack(_WRITTEN, self._number)

    def lose_power(self) -> None:
        """Discard all data that was only in the page cache."""
        self._number += 1
        self.living = SimulatedStore()

    @property
    def is_there(self) -> bool:
        """Whether the store has been opened since the machine booted."""
        return self.living.home is not None


class StoreCopy:
    """A point-in-time copy of a store, which is valid only while the store remains open."""

    def __init__(self, source: StoreSource) -> None:
        self._source = source
        self._content = packed_tables(source.store)
        self.bytes_total = len(self._content)

    def pread(self, size: int, offset: int) -> bytes:
        content = self._content[offset : offset + size]
        # Once the store is closed, its pages may be reused while they are still being copied.
        return content if self._source.is_open else bytes(len(content))

    def close(self) -> None:
        """Release the copy."""


class StoreSource:
    """A read-only handle on a store, used for creating checkpoints."""

    def __init__(self, store: SimulatedStore, files: FileSystem) -> None:
        self.store = store
        self._files = files
        self.is_open = True
        self.keys = None

    def read(self) -> MemoryTransaction:
        return self.store.read()

    def size(self) -> BackendSize:
        # Report a size of zero so that even short runs create many checkpoints.
        return BackendSize(0, 0)

    def begin_copy(self) -> StoreCopy:
        return StoreCopy(self)

    def describe(self, path: str) -> TablesDescription:
        file = self._files.open(path, is_read_only=True)
        content = file.pread(file.size(), 0)
        file.close()
        return described(content)

    def close(self) -> None:
        self.is_open = False


def described(content: bytes) -> TablesDescription:
    """Read the metadata from serialized tables."""
    store = MemoryBackend()
    unpack_tables(content, store)
    with store.read() as transaction:
        return checkpoint_tables.describe_store(transaction)
