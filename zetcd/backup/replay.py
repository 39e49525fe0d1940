"""Rebuilds the store as of an earlier point by replaying log entries on top of a base backup.

The replay uses the apply actor's state machine, so lease expirations and compactions happen exactly as recorded in the
log. Compacted history is removed after each step, so the store grows no larger than the member's did.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from msgspec.structs import replace

from zetcd.common.keys.encryption import EncryptionKeys, keys_of_environment, read_keys
from zetcd.common.scalars import Index, Revision
from zetcd.core.apply import Identity
from zetcd.core.apply.encrypted_entries import decrypt_entries
from zetcd.core.apply.tables import reset_for_new_cluster
from zetcd.core.mvcc.backend import (
    BackendSize,
    ReadTransaction,
    Table,
    WriteTable,
    WriteTransaction,
)
from zetcd.core.mvcc.compaction import schedule_compaction
from zetcd.core.mvcc.state import StoreState, load_state, save_state
from zetcd.messages.cluster import Member
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.fence import WRITE_ID_BYTES
from zetcd.messages.lease import LeaseExpireRequest
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.standby import ReplayRequest
from zetcd.offline.restore import restored_index
from zetcd.offline.temporary_store import NO_MEMBER_ID, finish_compaction, new_applier, open_store
from zetcd.runtime.lmdb.backend import LmdbBackend

#: The number of entries to apply per transaction.
_ENTRIES_PER_STEP: Final = 512
_NO_LIMIT: Final = 2**63

#: A progress callback. It receives the current log index, or 0 while a base backup is being read or written.
Progress = Callable[[Index], None]
_BATCH_DECODER: Final = decoder_of(ProposalBatch)


def disk_keys(file: str) -> EncryptionKeys | None:
    """Load the disk keys from ``file`` and prepare them for encryption.

    If no file is given, use the one specified in the environment.
    """
    keys = read_keys(file)
    if keys is None:
        return keys_of_environment()
    keys.use(keys.preferred_key(keys.ids))
    return keys


class _BeyondRevisionError(Exception):
    """Raised when a transaction is rolled back because it would exceed the target revision."""


class _BoundedTransaction:
    """A write transaction that is rolled back if it exceeds the target revision."""

    def __init__(self, transaction: WriteTransaction, revision_max: Revision) -> None:
        self._transaction = transaction
        self._revision_max = revision_max

    def table(self, table: Table) -> WriteTable:
        return self._transaction.table(table)

    def __enter__(self) -> Self:
        self._transaction.__enter__()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if kind is None and load_state(self).current_revision > self._revision_max:
            beyond = _BeyondRevisionError()
            self._transaction.__exit__(_BeyondRevisionError, beyond, None)
            raise beyond
        self._transaction.__exit__(kind, error, trace)


class _BoundedBackend:
    """A backend that rejects writes beyond a given revision."""

    def __init__(self, backend: LmdbBackend, revision_max: Revision) -> None:
        self._backend = backend
        self._revision_max = revision_max

    def read(self) -> ReadTransaction:
        return self._backend.read()

    def write(self) -> _BoundedTransaction:
        return _BoundedTransaction(self._backend.write(), self._revision_max)

    def size(self, exact_from: int = 0) -> BackendSize:
        return self._backend.size(exact_from)


class ArchiveReplay:
    """Replays archived entries into a store."""

    def __init__(
        self,
        directory: Path,
        cluster_id: int,
        *,
        revision_max: Revision | None = None,
        key_file: str = "",
    ) -> None:
        """Open the store in ``directory``, which must be empty or contain the tables from a base backup.

        Args:
            directory: the store's directory.
            cluster_id: the archived cluster's id.
            revision_max: the last revision to replay, or None for no limit. The replay stops just before the next
                revision.
            key_file: the disk key file. If empty, use the file specified in the environment, if any.

        Raises:
            DataDirMismatch: the tables belong to a different cluster or version.
            MissingEncryptionKey: the tables are encrypted with a key that is unavailable.
        """
        is_restored = any(directory.iterdir())
        self._keys = disk_keys(key_file)
        identity = Identity(cluster_id, NO_MEMBER_ID)
        self.backend = open_store(directory, identity, self._keys, is_restored=is_restored)
        self._bounded = _BoundedBackend(
            self.backend, _NO_LIMIT if revision_max is None else revision_max
        )
        self._applier = new_applier(self._bounded)

    @property
    def state(self) -> StoreState:
        """The store's applied index and revisions."""
        return self._applier.state

    def stored_revision(self) -> Revision:
        """Read the current revision from the store. This works even after an entry has failed to apply."""
        with self.backend.read() as transaction:
            return load_state(transaction).current_revision

    def advance(
        self, groups: Iterable[Sequence[LogEntry]], last: Index, progress: Progress
    ) -> bool:
        """Apply consecutive entries up to ``last``, skipping any that have already been applied.

        Returns:
            True if all entries were applied, or False if the next request would have exceeded the target revision.

        Raises:
            InvariantViolation: the entries are inconsistent.
            MissingEncryptionKey: an entry is encrypted with a key that is unavailable.
        """
        return all(self.steps(groups, last, progress))

    def steps(
        self, groups: Iterable[Sequence[LogEntry]], last: Index, progress: Progress
    ) -> Iterator[bool]:
        """Work like `advance`, but pause after each step, while the store still holds all of that step's changes.

        Each step yields True, except for a final step that stops at the target revision.
        """
        for group in groups:
            # Skip entries that are already in the base backup, because decrypting them may require a retired key.
            known = max(0, self.state.consistent_index + 1 - group[0].index)
            wanted = group[known : max(0, last + 1 - group[0].index)]
            for start in range(0, len(wanted), _ENTRIES_PER_STEP):
                entries = decrypt_entries(wanted[start : start + _ENTRIES_PER_STEP], self._keys)
                if not self._try_apply(entries):
                    self._apply_to_revision(entries)
                    yield False
                    return
                yield True
                self.finish_compaction()
                progress(self.state.consistent_index)

    def _try_apply(self, entries: Sequence[LogEntry]) -> bool:
        """Apply entries in one transaction. If they exceed the target revision, roll back and return False."""
        try:
            self._applier.apply_entries(entries, now=0.0)
        except _BeyondRevisionError:
            self._applier = new_applier(self._bounded)
            return False
        return True

    def _apply_to_revision(self, entries: Sequence[LogEntry]) -> None:
        """Apply entries one at a time up to the target revision.

        The entry that would exceed the target revision is split into individual requests.
        """
        for entry in entries:
            if not self._try_apply([entry]):
                for request in requests_of(entry):
                    # The replay ends here, so these requests can safely use the indexes of later entries.
                    index = self.state.consistent_index + 1
                    if not self._try_apply([replace(request, index=index)]):
                        return

    def finish_compaction(self) -> None:
        """Finish any pending compaction by deleting the compacted history."""
        finish_compaction(self._applier)

    def compact_to(self, revision: Revision) -> None:
        """Compact the history up to ``revision``, to match another store."""
        if revision > self.state.compact_revision:
            schedule_compaction(self.state, revision)
        self.finish_compaction()

    def clear_alarms(self) -> None:
        """Clear all alarms, since they apply to members of the archived cluster."""
        with self.backend.write() as transaction:
            table = transaction.table(Table.ALARM)
            for key in [key for key, _ in table.scan(b"", None)]:
                table.delete(key)

    def bootstrap(self, identity: Identity, founders: tuple[Member, ...]) -> None:
        """Prepare the store for a member of a new cluster, as if it had just applied the bootstrap entries."""
        state = self.state
        state.consistent_index = restored_index(founders)
        with self.backend.write() as transaction:
            reset_for_new_cluster(transaction, identity, founders)
            save_state(transaction, state)

    def close(self) -> None:
        self.backend.close()


def requests_of(entry: LogEntry) -> Iterator[LogEntry]:
    """Split ``entry`` into entries with the same index, each of which creates at most one revision.

    Splitting is necessary because the target revision may fall in the middle of an entry.
    """
    if entry.type is not EntryType.NORMAL or not entry.data:
        yield entry
        return
    batch = _BATCH_DECODER.decode(entry.data)
    for position, request in enumerate(batch.requests):
        caller = batch.caller_of[position : position + 1]
        write_id = batch.write_ids[position * WRITE_ID_BYTES : (position + 1) * WRITE_ID_BYTES]
        for single in _split_request(request):
            data = encode(
                replace(batch, requests=(single,), caller_of=caller, write_ids=write_id, fences=())
            )
            yield replace(entry, data=data)


def _split_request(request: Proposal) -> Iterator[Proposal]:
    """Split a request into parts of one revision each. Leases that expire together are revoked one by one."""
    if isinstance(request, LeaseExpireRequest):
        for lease_id in request.ids:
            yield replace(request, ids=(lease_id,))
    elif isinstance(request, ReplayRequest):
        for position, events in enumerate(request.revisions):
            yield ReplayRequest(request.source, request.after + position, (events,), request.leases)
        yield replace(request, after=request.after + len(request.revisions), revisions=())
    else:
        yield request
