"""Adapters for creating checkpoints from LMDB stores and restoring stores from checkpoints."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.core.mvcc.backend import BackendSize
from zetcd.runtime.files.checkpoint_tables import StoreFactory, TablesDescription, describe_store
from zetcd.runtime.lmdb.backend import LmdbBackend, LmdbReadTransaction
from zetcd.runtime.lmdb.page_copy import LmdbCopy


class LmdbSource:
    """Implements `CheckpointSource` for an LMDB store."""

    def __init__(self, backend: LmdbBackend, *, map_bytes: int) -> None:
        """Read from ``backend``. ``map_bytes`` is the size limit for a copy of its pages."""
        self._backend = backend
        self._map_bytes = map_bytes
        self.keys = backend.keys

    def read(self) -> LmdbReadTransaction:
        return self._backend.read()

    def size(self) -> BackendSize:
        return self._backend.size()

    def begin_copy(self) -> LmdbCopy:
        """See `CheckpointSource.begin_copy`. A read transaction remains open until the copy is closed."""
        return self._backend.begin_copy()

    def describe(self, path: str) -> TablesDescription:
        return describe_tables(path, map_bytes=self._map_bytes)


def describe_tables(path: str, *, map_bytes: int) -> TablesDescription:
    """Return the index and revisions of the LMDB file at ``path``, which must have no writer."""
    backend = LmdbBackend(
        Path(path),
        map_bytes=map_bytes,
        readonly=True,
        has_writer=False,
        is_file=True,
        has_values=False,
    )
    with closing(backend), backend.read() as transaction:
        return describe_store(transaction)


def store_factory(map_bytes: int = MAP_BYTES_MIN) -> StoreFactory:
    """Return a factory that creates private, checksummed stores with a maximum size of ``map_bytes``."""

    def make(path: str, keys: EncryptionKeys | None) -> LmdbBackend:
        backend = LmdbBackend(
            Path(path), map_bytes=map_bytes, has_writer=False, is_file=True, keys=keys
        )
        try:
            with backend.write() as transaction:
                transaction.convert(has_checksums=True)
        except BaseException:
            backend.close()
            raise
        return backend

    return make
