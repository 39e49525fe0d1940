"""Responsible for the key that encrypts a member's store, and for bringing what is stored under it.

    another key ──► every record encrypted anew, in slices ──► a new file ──► the old key is not noted any more

Part of the apply actor. A key is used as soon as all members have it, so that each can read the checkpoints of the
others. The new file is needed because LMDB leaves in free pages what was there before.

Invariant: a key is noted in the store before anything is encrypted with it, and as long as the file may need it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final, cast

import structlog

from zetcd.apply.tables import keep_only_key, load_former_keys, note_encryption_key
from zetcd.errors import MissingEncryptionKey
from zetcd.keys.encryption import CLEAR, EncryptionKeys, key_name
from zetcd.mvcc.backend import Backend, Table
from zetcd.mvcc.state import load_state
from zetcd.runtime.lmdb.encrypted_table import ENCRYPTED_TABLES, EncryptedTable
from zetcd.scalars import Index

#: Records and bytes of one slice, for which writes wait: about a millisecond.
SLICE_RECORDS: Final = 100
_SLICE_BYTES: Final = 128 * 1024
#: Rest after a slice, in lengths of that slice.
_REST_FACTOR: Final = 9


def missing_for_rebuild(
    backend: Backend, keys: EncryptionKeys, checkpoint_index: Index
) -> MissingEncryptionKey | None:
    """Return why the store could not be made again from the checkpoint at an index and the log; None: it could."""
    with backend.read() as transaction:
        former = load_former_keys(transaction)
    error = keys.missing(key_id for key_id, last in former.items() if last >= checkpoint_index)
    if error is None:
        return None
    return MissingEncryptionKey(
        f"{error.detail}; after a power loss the log needs it: keep it until the member has a newer checkpoint"
    )


class StoreEncryption:
    """Chooses the key, and encrypts the store anew if that changes."""

    def __init__(self, backend: Backend, keys: EncryptionKeys, clock: Callable[[], float]) -> None:
        """Encrypt nothing before `agree`; ``clock`` returns monotonic seconds."""
        self._backend = backend
        self._keys = keys
        self._clock = clock
        self._has_agreed = False
        #: Tables that are not done, and where to go on in the first of them.
        self._tables: list[Table] = []
        self._next_key = b""
        self._done_count = self._total_count = 0
        self._next_at = float("inf")
        #: Every record is encrypted anew, and the file still has what was there before.
        self.wants_new_file = False
        self._is_replacing = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def agree(self, known: Collection[int]) -> None:
        """Encrypt with the preferred key among those that all members have."""
        key_id = self._keys.choice(known)
        if self._has_agreed and key_id == self._keys.current:
            return
        self._has_agreed = True
        with self._backend.write() as transaction:
            noted = note_encryption_key(transaction, key_id)
            self._total_count = sum(transaction.table(each).count() for each in ENCRYPTED_TABLES)
            if not self._total_count:
                noted = (key_id,)
                keep_only_key(transaction, key_id, load_state(transaction).consistent_index)
        self._keys.use(key_id)
        self._done_count, self._next_key = 0, b""
        self._tables = [] if noted == (key_id,) else list(ENCRYPTED_TABLES)
        self._next_at = self._clock() if self._tables else float("inf")
        self.wants_new_file = self._is_replacing = False
        self._log.info("encryption key", key=self._name(), is_store_complete=not self._tables)

    def say_if_clear(self) -> None:
        """Warn if this member has a key and cannot use it; once it is known what the others have."""
        if self._keys.current == CLEAR and self._keys.choice(self._keys.ids) != CLEAR:
            self._log.warning(
                "nothing is encrypted before all members have the keys of encryption-key-file"
            )

    def advance(self) -> None:
        """Encrypt the next slice anew."""
        began = self._clock()
        with self._backend.write() as transaction:
            table = cast(EncryptedTable, transaction.table(self._tables[0]))
            count, following = table.renew(
                self._next_key, records_max=SLICE_RECORDS, bytes_max=_SLICE_BYTES
            )
        self._done_count += count
        self._next_key = following or b""
        if following is None:
            del self._tables[0]
        now = self._clock()
        self._next_at = now + _REST_FACTOR * (now - began) if self._tables else float("inf")
        self.wants_new_file = not self._tables

    def file_begun(self) -> None:
        """Note that a new file is being made: it will have only what is stored now."""
        self.wants_new_file, self._is_replacing = False, True

    def file_ended(self, failure: str) -> None:
        """Note that a file has taken the store's place, or why not."""
        if not self._is_replacing:
            return
        self._is_replacing = False
        if failure:
            # The next start tries again.
            self._log.warning("the store's file keeps what was not encrypted so", reason=failure)
            return
        with self._backend.write() as transaction:
            keep_only_key(transaction, self._keys.current, load_state(transaction).consistent_index)
        self._log.info("everything in the store is encrypted", key=self._name())

    def wake_at(self) -> float:
        """Return when `advance` has something to do, infinity = never."""
        return self._next_at

    def _name(self) -> str:
        return "none" if self._keys.current == CLEAR else key_name(self._keys.current)

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the key and how much of the store is under it, for `zetcd status`."""
        percent = 100
        if self._tables or self.wants_new_file or self._is_replacing:
            percent = min(99, 100 * self._done_count // max(1, self._total_count))
        return (("encryption_key", self._name()), ("encryption_percent", str(percent)))
