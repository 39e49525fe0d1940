"""Opens a store on disk, with or without encryption."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.core.apply.tables import Identity, initialise
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

MAP_BYTES = 1 << 26


@contextmanager
def opened(directory: Path, keys: EncryptionKeys | None) -> Iterator[DefragmentableStore]:
    directory.mkdir(exist_ok=True)
    lmdb_trust.open_directory(directory, lmdb_trust.trust_token(directory))
    backend = LmdbBackend(directory, map_bytes=MAP_BYTES, keys=keys)
    store = DefragmentableStore(backend, directory, MAP_BYTES)
    initialise(store, Identity(1, 2), ())
    yield store
    store.close()
    lmdb_trust.mark_clean(directory)
