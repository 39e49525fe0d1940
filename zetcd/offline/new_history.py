"""Starts a new cluster history after a restore, an import or a forced new cluster.

This module can also make a member ignore a history other than its own.
"""

from __future__ import annotations

import hashlib
import secrets
import time
from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import partial

from msgspec.structs import replace

from zetcd.common.presence import exists
from zetcd.common.scalars import Index, NodeID, Term
from zetcd.config.loading import contains_log
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.standby_record import load_record
from zetcd.core.apply.tables import load_leases
from zetcd.core.auth.digest import digest as users_digest
from zetcd.core.mvcc.backend import ReadTable, ReadTransaction, Table
from zetcd.core.mvcc.compression import decompress_record
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.record import FLAGS_AT, key_of
from zetcd.core.mvcc.revision import TOMBSTONE, entry_bound, pack_key, record_key_of
from zetcd.core.mvcc.state import load_state
from zetcd.errors import InvalidArgument
from zetcd.messages.codec import encode
from zetcd.messages.raft import History, HistoryOrigin, HistoryState
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.job_thread import JobThread, batches_of
from zetcd.offline.owner import as_owner_of
from zetcd.offline.rebuild import no_log
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import HISTORY_NAME, read_history_file, write_history_state
from zetcd.runtime.files.log_storage import LogStorage
from zetcd.runtime.files.runtime_directory import DataDirectory
from zetcd.runtime.lmdb.table import Pair


class HistoryDigest:
    """A SHA-256 digest of a store's revision, live keys, leases and users.

    Compaction progress and remaining TTLs are excluded from the digest because they vary between members of the same
    etcd cluster. Every release must compute the same digest, or members that they restored would reject each other.
    """

    def __init__(self, transaction: ReadTransaction, thread: JobThread[None]) -> None:
        """Hash everything except the records, which the caller must pass to `add` in order."""
        revision = load_state(transaction).current_revision
        self._thread, self._bound = thread, entry_bound(revision)
        auth = AuthTables(transaction)
        leases = sorted(lease.id for lease in load_leases(transaction))
        head = (revision, leases, auth.state().is_enabled, users_digest(auth))
        self._hash = hashlib.sha256(encode(head))
        if load_record(transaction).is_standby:
            # Members restored with --standby must not form a cluster with members restored without it.
            self._hash.update(b"standby")

    def add(self, transaction: ReadTransaction, rows: Iterable[Pair]) -> None:
        """Hash the live records among ``rows``, which may be compressed."""
        for batch in batches_of(self._live(transaction.table(Table.INDEX), rows)):
            self._thread.give(partial(self._hash.update, b"".join(map(encode, batch))))

    def _live(self, index: ReadTable, rows: Iterable[Pair]) -> Iterator[Pair]:
        for record_key, stored in rows:
            if (record := decompress_record(stored)) is None:
                raise index.damaged(f"table rev: row {record_key.hex()} cannot be decompressed")
            if not record[FLAGS_AT] & TOMBSTONE:
                newest = index.seek_value(index_key(key_of(record)), self._bound)
                if newest is not None and record_key_of(newest) == record_key:
                    yield record_key, record

    def digest(self) -> bytes:
        self._thread.collect()
        return self._hash.digest()


def content_digest(transaction: ReadTransaction) -> bytes:
    """Return the `HistoryDigest` of a store."""
    with closing(JobThread[None]()) as thread:
        digest = HistoryDigest(transaction, thread)
        digest.add(transaction, transaction.table(Table.REV).scan(pack_key(0, 0), None))
        return digest.digest()


def restored_history(origin: HistoryOrigin, digest: bytes, parent: int) -> HistoryState:
    """Return the history state for a restored member. The history id is assigned later by the first leader."""
    return HistoryState(History(0, origin, _now_ms(), parent, digest=digest))


def forced_history(
    storage: LogStorage, member_id: NodeID, fork_index: Index, term: Term
) -> HistoryState:
    """Return the history state for a single-member cluster that was forced at ``fork_index``."""
    history = History(
        secrets.randbits(64) or 1,
        HistoryOrigin.FORCED,
        _now_ms(),
        storage.history.history.id,
        fork_index,
        term=term,
        logs=((member_id, storage.log_identity.id or member_id),),
    )
    return HistoryState(history, dismissed=storage.history.dismissed)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


def dismiss(paths: MemberPaths, history_id: int) -> None:
    """Make a stopped member permanently ignore an older cluster history that it has encountered.

    Raises:
        DataDirMismatch: the member is running or has no log.
        InvalidArgument: the member has not encountered the given history.
        WalCorruption: the member's ``history`` file is damaged.
    """
    if not contains_log(str(paths.wal_dir)):
        raise no_log(paths)
    files = OSFileSystem()
    directory = str(paths.wal_dir)
    file = paths.wal_dir / HISTORY_NAME
    if not exists(file):
        raise _unknown_history_error(history_id, HistoryState())
    with as_owner_of(paths.owned_file(file)), closing(DataDirectory.open(paths.data_dir)):
        log_id, state = read_history_file(files, directory)
        if history_id in state.dismissed:
            return
        if state.older is None or state.older.history.id != history_id:
            raise _unknown_history_error(history_id, state)
        dismissed = replace(state, older=None, dismissed=(*state.dismissed, history_id))
        write_history_state(files, directory, log_id, dismissed)


def _unknown_history_error(history_id: int, state: HistoryState) -> InvalidArgument:
    met = (
        "not blocked by any other history"
        if state.older is None
        else f"blocked by a different history, {state.older.history.id:016x}"
    )
    return InvalidArgument(
        f"cannot dismiss history {history_id:016x}: this member is {met}. No changes were made"
    )
