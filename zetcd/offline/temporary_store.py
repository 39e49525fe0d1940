"""Applies log entries to a temporary store, using the same state machine as the apply actor."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.core.apply import Applier, ApplierOptions, Identity, adopt, initialise
from zetcd.core.apply.tables import record_encryption_key
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.core.mvcc.backend import Backend
from zetcd.runtime.lmdb.backend import LmdbBackend

#: The maximum number of history records to remove or hash in a single transaction.
RECORDS_PER_STEP: Final = 10_000
#: An id that does not match any member. Using it prevents the applier from building responses.
NO_MEMBER_ID: Final = 0


def open_store(
    directory: Path, identity: Identity, keys: EncryptionKeys | None, *, is_restored: bool
) -> LmdbBackend:
    """Open the store in ``directory``, which must be empty or contain restored tables.

    Raises:
        DataDirMismatch: the tables belong to a different cluster or version.
        MissingEncryptionKey: the tables are encrypted with a key that is not available.
    """
    backend = LmdbBackend(directory, map_bytes=MAP_BYTES_MIN, keys=keys)
    if is_restored:
        adopt(backend, identity)
    else:
        initialise(backend, identity, ())
    if keys is not None:
        with backend.write() as transaction:
            record_encryption_key(transaction, keys.current)
    return backend


def new_applier(backend: Backend) -> Applier:
    """Create a state machine that applies entries without building responses."""
    return Applier(backend, Lessor(LessorOptions(ttl_seconds_min=1)), ApplierOptions(NO_MEMBER_ID))


def finish_compaction(applier: Applier) -> None:
    """Finish removing any compacted history from the store."""
    while applier.is_compacting:
        applier.compact_step(RECORDS_PER_STEP)
