"""Defines the object store interface. Objects are treated as opaque bytes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple, Protocol


class StoredObject(NamedTuple):
    """The name and size of a fully written object."""

    name: str
    size: int


class ObjectStore(Protocol):
    """A store of named objects. Names consist of letters, digits, ``-``, ``.`` and ``/``.

    All methods raise `OSError` if the object store is unreachable or rejects the request, and specifically
    `PermissionError` if access is denied.
    """

    def check(self, name: str) -> None:
        """Verify that the store accepts and retains writes. This may leave behind a test object called ``name``."""
        ...

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        """Store an object durably and atomically. If it already exists, change nothing and return False.

        If two writers store the same name concurrently, both may succeed, and either version may remain. Objects that
        share a name must therefore be interchangeable.

        If iterating over ``parts`` raises an exception, no object is created. An object of many gigabytes needs
        ``expected_bytes``, its approximate size.
        """
        ...

    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        """Read ``size`` bytes starting at ``offset``, or fewer if the end of the object is reached.

        Raises:
            FileNotFoundError: the object does not exist.
        """
        ...

    def size(self, name: str) -> int:
        """Return the size of an object in bytes.

        Raises:
            FileNotFoundError: the object does not exist.
        """
        ...

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        """Return the objects whose names begin with ``prefix`` and sort after ``start``, sorted by name.

        If ``is_hint`` is set, a missing name does no harm, so the store saves the requests that confirm the listing.
        """
        ...

    def folders(self) -> list[str]:
        """Return the top-level folders in sorted order. A folder is the part of a name before the first ``/``."""
        ...

    def delete(self, name: str) -> None:
        """Delete an object if it exists."""
        ...

    def remove_leftovers(self) -> None:
        """Remove old partial objects left behind by crashes."""
        ...


class StoredFile:
    """A read-only, file-like view of an object. Implements the read methods of `durable.File`."""

    def __init__(self, store: ObjectStore, name: str) -> None:
        """Create a view of the object called ``name``. No resources are held open."""
        self._store = store
        self._name = name
        self._size = store.size(name)

    def pread(self, size: int, offset: int) -> bytes:
        return self._store.read(self._name, size, offset) if size else b""

    def size(self) -> int:
        return self._size

    def close(self) -> None:
        """Do nothing, since there are no resources to release."""
