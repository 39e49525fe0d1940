"""Builds a temporary store from a checkpoint and the log."""

from __future__ import annotations

from pathlib import Path

from zetcd.common.keys.encryption import keys_of_environment
from zetcd.common.scalars import Index, Revision
from zetcd.core.apply import Identity
from zetcd.core.apply.encrypted_entries import decrypt_entries
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.hash import HashKV, HashResult
from zetcd.core.mvcc.state import StoreState
from zetcd.offline.check.log_check import LogContent, Progress
from zetcd.offline.temporary_store import (
    RECORDS_PER_STEP,
    finish_compaction,
    new_applier,
    open_store,
)


class Replay:
    """Replays a log into a temporary store."""

    def __init__(
        self, log: LogContent, directory: Path, progress: Progress, *, is_restored: bool
    ) -> None:
        """Open a store in ``directory``, which must be empty or contain a restored checkpoint.

        This method raises the same exceptions as `open_store`.
        """
        self._log = log
        self._progress = progress
        self._keys = keys_of_environment()
        identity = Identity(log.cluster_id, log.member_id)
        self.backend = open_store(directory, identity, self._keys, is_restored=is_restored)
        self._applier = new_applier(self.backend)

    @property
    def state(self) -> StoreState:
        """The replayed store's current applied index and revisions."""
        return self._applier.state

    def advance(self, index: Index) -> None:
        """Apply log entries up to ``index``, removing compacted history along the way.

        Raises:
            InvariantViolation: the entries are inconsistent.
            MissingEncryptionKey: an entry is encrypted with a key that is not available.
            WalCorruption: the log is no longer readable.
        """
        start = self.state.consistent_index
        if index <= start:
            return
        for entries in self._log.entries(start + 1, index + 1):
            self._applier.apply_entries(decrypt_entries(entries, self._keys), now=0.0)
            finish_compaction(self._applier)
            self._progress("replayed entries", entries[-1].index - start, index - start)

    def compact_to(self, revision: Revision) -> None:
        """Compact the key history to match another store that has already been compacted."""
        self.state.compact_revision = max(self.state.compact_revision, revision)
        finish_compaction(self._applier)

    def close(self) -> None:
        self.backend.close()


def hash_of(backend: Backend, revision: Revision) -> HashResult:
    """Return a store's HashKV at ``revision``, where 0 means the current revision.

    Raises:
        Compacted, FutureRev: the revision is not available in the store.
    """
    hashing = HashKV(revision)
    while True:
        with backend.read() as transaction:
            result = hashing.step(transaction, records_max=RECORDS_PER_STEP)
        if result is not None:
            return result
