"""Keeps the apply actor's store encrypted with the key selected by `zetcd.common.keys.agreement`.

    key changes ──► all records re-encrypted in slices ──► store copied to a new file ──► old key no longer listed

The store has to be copied to a new file because LMDB leaves old data behind in free pages. The checkpoints and the
log follow (`zetcd.actors.apply.old_files`).

Invariants
    - The store lists a key before encrypting anything with it. The key remains listed for as long as the file might
      contain data encrypted with that key.
    - An encrypted store is converted to an unencrypted one only if the key file contains the line ``clear``.
    - Data that was encrypted in the log is also encrypted in the store.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, cast

import structlog

from zetcd.actors.apply.old_files import OldFiles
from zetcd.common.keys.agreement import KeySelection, select_keys
from zetcd.common.keys.encryption import CLEAR, LOG, EncryptionKeys, key_name, key_of
from zetcd.common.scalars import Index
from zetcd.config import Config
from zetcd.core.apply.tables import (
    keep_only_key,
    load_encryption_keys,
    load_former_keys,
    record_encryption_key,
)
from zetcd.core.mvcc.backend import Backend, Table
from zetcd.core.mvcc.state import load_consistent_index
from zetcd.errors import MissingEncryptionKey
from zetcd.messages.node import MetricSample
from zetcd.messages.raft import LogEntry
from zetcd.messages.state import EncryptionProgress
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.key_marker import KeyMarker
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.encoded_table import ENCRYPTED_TABLES, EncodedTable
from zetcd.runtime.lmdb.preloading import POLL_SECONDS
from zetcd.telemetry.metrics import sample

#: The maximum number of records in one slice. A full slice delays writes by about a millisecond.
SLICE_RECORDS: Final = 100
#: The maximum number of bytes in one slice.
_SLICE_BYTES: Final = 128 * 1024
#: The pause after each slice, as a multiple of the time that the slice took.
_PAUSE_FACTOR: Final = 9


def missing_for_rebuild(
    backend: Backend, keys: EncryptionKeys, checkpoint_index: Index
) -> MissingEncryptionKey | None:
    """Check for the keys needed to rebuild the store from the given checkpoint and the log.

    Return an error if a key is missing, or None otherwise.
    """
    with backend.read() as transaction:
        former = load_former_keys(transaction)
    error = keys.missing(key_id for key_id, last in former.items() if last >= checkpoint_index)
    if error is None:
        return None
    return MissingEncryptionKey(
        f"{error.detail}; that key is required to replay the log after a power loss, so keep it until the member "
        "has written a newer checkpoint"
    )


def encryption_of(
    config: Config, backend: Backend, keys: EncryptionKeys | None, clock: Callable[[], float]
) -> StoreEncryption | None:
    """Return the `StoreEncryption` for a member's store, or None if the member has no keys."""
    if keys is None:
        return None
    files = CheckpointFiles(OSFileSystem(), config.snapshot_dir(), config.cluster_id())
    with backend.read() as transaction:
        is_new = not load_consistent_index(transaction) and not files.names()
    old_files = OldFiles(KeyMarker(files.filesystem, files.directory), is_new=is_new)
    return StoreEncryption(backend, keys, clock, old_files, is_required=config.encryption_required)


class StoreEncryption:
    """Tracks the encryption keys that the members agree on, and re-encrypts the store when its key changes."""

    def __init__(
        self,
        backend: Backend,
        keys: EncryptionKeys,
        clock: Callable[[], float],
        old_files: OldFiles,
        *,
        is_required: bool = False,
    ) -> None:
        """Load the store's current encryption key.

        Call `select_keys` before writing anything. ``clock`` returns the monotonic time in seconds.
        """
        self._backend = backend
        self._keys = keys
        self._clock = clock
        self.old_files = old_files
        self._is_required = is_required
        self._is_caught_up = False
        self._log_keys = keys.copy()
        with backend.read() as transaction:
            noted = [each for each in load_encryption_keys(transaction) if each != CLEAR]
        self.agreement = KeySelection(noted[-1] if noted else CLEAR, CLEAR)
        keys.use(self.agreement.store_key)
        #: The members that do not have the encryption key. This member cannot encrypt its proposals until they all have
        #: the key.
        self.waits_for: tuple[str, ...] = ()
        self._has_key = False
        #: Whether the store's file holds nothing but what the current key has encrypted.
        self._is_store_complete = False
        #: The tables that still have to be re-encrypted, and the current position within the first one.
        self._tables: list[Table] = []
        self._next_key = b""
        self._done_count = self._total_count = 0
        self._next_at = float("inf")
        #: Whether the store file needs to be replaced. This is set once all records have been re-encrypted, because
        #: free pages still contain old data.
        self.needs_new_file = False
        self._is_replacing = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def select_keys(self, others: Mapping[str, Collection[int]], *, is_caught_up: bool) -> None:
        """Choose the encryption keys to use. ``others`` maps the names of the other members to their keys."""
        agreed = self.agreement = select_keys(
            self._keys,
            others,
            self._keys.current,
            is_caught_up=is_caught_up,
            is_required=self._is_required,
        )
        self._is_caught_up = is_caught_up
        self._use(agreed.store_key)
        self._log_keys.use(agreed.log_key)
        lacking = agreed.members_without_key if is_caught_up else ()
        if lacking and lacking != self.waits_for:
            if agreed.refusal:
                self._log.error("writes are refused", reason=agreed.refusal)
            else:
                self._log.warning(
                    "new writes are unencrypted until all members have the keys of encryption-key-file",
                    lacking=lacking,
                )
        self.waits_for = lacking

    def prepare_for(self, entries: Sequence[LogEntry]) -> None:
        """Start encrypting an unencrypted store if any of the entries about to be applied is encrypted."""
        if self._keys.current == CLEAR and not self._keys.allows_clear:
            for entry in entries:
                if key_id := key_of(entry.data):
                    self._use(key_id)
                    break
        self.old_files.prepare_for(entries, self._clock())

    def encode_for_log(self, proposal: bytes) -> bytes | None:
        """Encode a proposal that contains a secret. Return None if it must not be written to the Raft log."""
        return None if self.agreement.refusal else self._log_keys.encrypt(proposal, LOG)

    def _use(self, key_id: int) -> None:
        if self._has_key and key_id == self._keys.current:
            return
        self._has_key = True
        with self._backend.write() as transaction:
            noted = record_encryption_key(transaction, key_id)
            self._total_count = sum(transaction.table(each).count() for each in ENCRYPTED_TABLES)
            if not self._total_count:
                noted = (key_id,)
                keep_only_key(transaction, key_id, load_consistent_index(transaction))
        self._keys.use(key_id)
        self._done_count = 0
        self._next_key = b""
        self._tables = [] if noted == (key_id,) else list(ENCRYPTED_TABLES)
        self._next_at = self._clock() if self._tables else float("inf")
        self.needs_new_file = self._is_replacing = False
        self._is_store_complete = not self._tables
        self.old_files.use_key(key_id, is_store_complete=not self._tables)
        self._log.info("using encryption key", key=self._name(), is_store_complete=not self._tables)

    def advance(self) -> None:
        """Re-encrypt the next slice of records."""
        began, store = self._clock(), self._backend
        if isinstance(store, DefragmentableStore) and not store.preloading.has_table(
            self._tables[0], self._next_key
        ):
            self._next_at = began + POLL_SECONDS
            return
        with self._backend.write() as transaction:
            table = cast(EncodedTable, transaction.table(self._tables[0]))
            count, following = table.reencrypt(
                self._next_key, records_max=SLICE_RECORDS, bytes_max=_SLICE_BYTES
            )
        self._done_count += count
        self._next_key = following or b""
        if following is None:
            del self._tables[0]
        now = self._clock()
        self._next_at = now + _PAUSE_FACTOR * (now - began) if self._tables else float("inf")
        self.needs_new_file = not self._tables

    def defragmentation_began(self) -> None:
        """Record that the store is being copied to a new file, which will not contain any old data."""
        self.needs_new_file = False
        self._is_replacing = True

    def defragmentation_ended(self, failure: str) -> None:
        """Handle the end of a defragmentation. ``failure`` is the error text, or empty on success."""
        if not self._is_replacing:
            return
        self._is_replacing = False
        if failure:
            # The next startup will try again to replace the file.
            self._log.warning(
                "the store's file was not replaced: its free pages keep old content until the next start",
                reason=failure,
            )
            return
        with self._backend.write() as transaction:
            keep_only_key(transaction, self._keys.current, load_consistent_index(transaction))
        self._is_store_complete = True
        if self._keys.current == CLEAR:
            self._log.warning("the store is now unencrypted, as specified in the key file")
            return
        self._log.info("everything in the store is encrypted", key=self._name())

    def wake_at(self) -> float:
        return self._next_at

    def replace_files_at(self) -> float:
        """Return when `OldFiles.request` is due. New files must not be able to receive old data."""
        is_settled = self._is_caught_up and self.agreement.log_key == self._keys.current
        return self.old_files.wake_at() if is_settled and self._is_store_complete else float("inf")

    def _name(self) -> str:
        return "none" if self._keys.current == CLEAR else key_name(self._keys.current)

    def sample(self) -> MetricSample:
        """Return the number of members that are missing the encryption key, for /metrics."""
        return sample("zetcd_encryption_members_without_key", len(self.waits_for))

    def progress(self) -> EncryptionProgress:
        """Return the current encryption key and how much of the member's data has been encrypted with it."""
        percent = 99 if self.old_files.may_exist else 100
        if not self._is_store_complete:
            percent = min(99, 100 * self._done_count // max(1, self._total_count))
        key = "" if self._keys.current == CLEAR else self._name()
        return EncryptionProgress(
            key,
            percent,
            self.waits_for,
            is_replacing_files=self._is_store_complete and self.old_files.may_exist,
            set_aside=self.old_files.set_aside,
        )
