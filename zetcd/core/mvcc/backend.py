"""Defines the interface that a storage backend must implement to hold the store's tables.

There are two kinds of table. A plain table maps each key to one value, and a multi-value table maps each key to a
sorted set of values (LMDB's DUPSORT). `zetcd.runtime.lmdb.backend` implements the interface with LMDB, and the tests
provide an in-memory implementation.

Invariants
    - A transaction sees a consistent view of all tables as of the time it began. A write transaction also sees its own
      changes.
    - Write transactions are atomic, and only one can be open at a time.
    - A process never waits with a read transaction open, because that would prevent pages from being reused.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import IntEnum
from types import TracebackType
from typing import Final, NamedTuple, Protocol, Self


class Table(IntEnum):
    """The tables in a member's store. See ``zetcd.core.mvcc`` for the contents of the first three."""

    #: main revision, sub-revision → record of one change.
    REV = 0
    #: index key → one entry per revision of the key, newest first (multi-value).
    INDEX = 1
    #: lease id → index keys of the keys attached to the lease (multi-value).
    LEASE_KEYS = 2
    #: lease id → granted and remaining TTL.
    LEASE = 3
    #: member id → encoded `Member`.
    MEMBER = 4
    #: alarm type, member id → encoded `AlarmMember`.
    ALARM = 5
    #: Users, roles, limits and the auth state; see `zetcd.core.apply.auth_tables`.
    AUTH = 6
    #: Named records that contain the store's state, the membership and the member's identity.
    META = 7
    #: First index key of a block → number of live keys in the block (`zetcd.core.mvcc.key_blocks`). This table does not
    #: exist in version 0.1.0.
    COUNT = 8


#: The tables that map each key to a sorted set of values.
MULTI_VALUE_TABLES: Final = frozenset({Table.INDEX, Table.LEASE_KEYS})
#: The multi-value tables whose values all have the same size.
FIXED_VALUE_TABLES: Final = frozenset({Table.INDEX})
#: LMDB's limit on the size of a key, in bytes. It also applies to the values in a multi-value table.
KEY_BYTES_MAX: Final = 511


class ReadTable(Protocol):
    """Read access to a table within a transaction."""

    def get(self, key: bytes) -> bytes | None:
        """Return the value of ``key`` (the first one in a multi-value table), or None if the key does not exist."""

    def find(self, key: bytes) -> bytes | None:
        """Like `get`, but always search from the root page.

        `get` takes shortcuts that can leave a damaged page undetected.
        """

    def count_keys(self, keys_max: int) -> int:
        """Count up to ``keys_max`` keys without reading their values."""

    def get_many(self, keys: Sequence[bytes]) -> list[bytes]:
        """Return the first (or only) value of each key. All of the keys must exist."""

    def scan(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        """Yield (key, first value) for each key in ``[start, stop)``, in ascending order.

        If ``stop`` is None, the range has no upper bound. The table must not be modified during iteration.
        """

    def first_values(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> tuple[list[bytes], bytes | None]:
        """Return only the values of the first ``keys_max`` pairs that `scan` would yield.

        The values are sufficient for counting keys, and fetching them alone costs a third as much as `scan`.

        Returns:
            A pair. The first item is a list of each key's first value. The second is the next key in the range, or None
            if the range is exhausted.
        """

    def first_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        """Return the first ``keys_max`` pairs that `scan` would yield. This is twice as fast as calling `scan`."""

    def last_items(
        self, start: bytes, stop: bytes | None, keys_max: int
    ) -> list[tuple[bytes, bytes]]:
        """Return the last ``keys_max`` pairs that `scan` would yield, in descending order."""

    def last_key(self) -> bytes | None:
        """Return the last key in sort order, or None if the table is empty."""

    def seek_value(self, key: bytes, value: bytes) -> bytes | None:
        """Return the first value of ``key`` that is >= ``value`` in a multi-value table, or None if there is none."""

    def values(self, key: bytes) -> list[bytes]:
        """Return all values of ``key`` in a multi-value table, in ascending order."""

    def values_from(self, key: bytes, value: bytes, values_max: int) -> list[bytes]:
        """Return up to ``values_max`` values of ``key`` in a multi-value table, starting from ``value``."""

    def pairs_from(
        self, first: tuple[bytes, bytes], stop: bytes | None, pairs_max: int
    ) -> list[tuple[bytes, bytes]]:
        """Return up to ``pairs_max`` pairs of a multi-value table, starting at ``first`` and ending at key ``stop``."""

    def count(self) -> int:
        """Return the number of (key, value) pairs."""

    def left_compressed(self) -> ReadTable:
        """Return a view of the table that does not decompress records (see `compression`).

        The view's records can be written unchanged to a store that uses checksums.
        """

    def damaged(self, reason: str) -> Exception:
        """Return the exception to raise when the tables are inconsistent.

        The backend raises the same exception when it reads a damaged value.
        """


class WriteTable(ReadTable, Protocol):
    """Read and write access to a table within a write transaction."""

    def put(self, key: bytes, value: bytes) -> None:
        """Set the value of ``key`` in a plain table."""

    def append(self, key: bytes, value: bytes) -> None:
        """Append ``key`` to a plain table. The key must sort after all existing keys."""

    def add(self, key: bytes, value: bytes) -> None:
        """Add ``value`` to the values of ``key`` in a multi-value table."""

    def delete(self, key: bytes) -> bool:
        """Remove ``key`` and all of its values, and return whether the key existed."""

    def discard(self, key: bytes, value: bytes) -> bool:
        """Remove one value of ``key`` from a multi-value table, and return whether the value existed."""


class ReadTransaction(Protocol):
    """A consistent view of all tables. When used as a context manager, it releases the view on exit."""

    def table(self, table: Table) -> ReadTable:
        """Return a read-only handle to the given table."""

    def __enter__(self) -> Self: ...

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None: ...


class WriteTransaction(Protocol):
    """An exclusive write transaction. As a context manager, it commits on success and aborts on an exception."""

    def table(self, table: Table) -> WriteTable:
        """Return a writable handle to the given table."""

    def __enter__(self) -> Self: ...

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None: ...


class BackendSize(NamedTuple):
    """The backend's disk usage."""

    #: Size of the store file.
    file_bytes: int
    #: Total size of the pages in use. This is the size that counts against the quota.
    used_bytes: int
    #: Number of bytes by which the file can still grow. Some values do not fit into the existing free pages, so this
    #: space may run out before the quota is reached.
    free_bytes: int = 1 << 62

    def refusal(self, cost_bytes: int, quota_bytes: int) -> str:
        """Return the reason for rejecting a request that requires ``cost_bytes``, or "" if there is enough space.

        Args:
            cost_bytes: The maximum number of bytes that the request can add to the store.
            quota_bytes: The maximum number of bytes that may be in use, or 0 if there is no quota.
        """
        if 0 < quota_bytes <= self.used_bytes + cost_bytes:
            return f"{self.used_bytes} of {quota_bytes} bytes are in use"
        if self.free_bytes < cost_bytes:
            return (
                f"the store file has reached {self.file_bytes} bytes and cannot grow; defragment it or raise the "
                "address space limit (ulimit -v, LimitAS=)"
            )
        return ""


class Backend(Protocol):
    """The storage for a member's tables."""

    def read(self) -> ReadTransaction:
        """Begin a read transaction. This is cheap enough to call on every event loop iteration."""

    def write(self) -> WriteTransaction:
        """Begin a write transaction."""

    def size(self, exact_from: int = 0) -> BackendSize:
        """Return the backend's disk usage.

        If the total size including free pages is less than ``exact_from``, free pages are reported as used. This avoids
        walking the free list, which can take milliseconds.
        """
