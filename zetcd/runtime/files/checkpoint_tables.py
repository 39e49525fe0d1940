"""Copies a store's tables to a checkpoint file incrementally, and restores a store from such a copy.

A format 2 checkpoint contains the store's contents encoded as blocks, whereas a format 1 checkpoint is a copy of the
LMDB pages. Releases up to 0.3.0 can read only format 1, so format 2 is not used until the cluster's version is above
0.3.0.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from typing import NamedTuple, Protocol

from zetcd.common.keys.encryption import CLEAR, NO_KEYS, EncryptionKeys
from zetcd.common.scalars import Revision
from zetcd.common.version import LOG_VERSION_CLUSTER
from zetcd.core.apply.checkpoint_content import ContentDigest, capture, load
from zetcd.core.apply.tables import (
    has_checksums,
    load_cluster_version,
    load_conf_state,
    load_encryption_keys,
)
from zetcd.core.checkpoint.blocks import Block, BlockWriter, decode_blocks
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, Content
from zetcd.core.mvcc.backend import Backend, BackendSize, ReadTransaction, Table
from zetcd.core.mvcc.history import HistoryReader
from zetcd.core.mvcc.state import load_state
from zetcd.messages.raft import SnapshotMetadata
from zetcd.runtime.files.durable import FileSystem


class TablesDescription(NamedTuple):
    """The metadata recorded in a store's tables."""

    snapshot: SnapshotMetadata
    revision: Revision
    compact_revision: Revision


class TablesCopy(Protocol):
    """A point-in-time view of a store's bytes that is unaffected by later writes."""

    bytes_total: int

    def pread(self, size: int, offset: int) -> bytes:
        """Read ``size`` bytes at ``offset``. The result is shorter only if the end of the data is reached.

        Raises:
            OSError: the store is almost out of space. Closing this copy will free some.
        """
        ...

    def close(self) -> None:
        """Release the pinned view of the store."""
        ...


class CheckpointSource(Protocol):
    """A store that can be read concurrently with writes."""

    @property
    def keys(self) -> EncryptionKeys | None:
        """The keys used to decrypt the store."""
        ...

    def read(self) -> ReadTransaction:
        """Begin a read transaction."""
        ...

    def size(self) -> BackendSize:
        """Return how much space the tables use."""
        ...

    def begin_copy(self) -> TablesCopy:
        """Pin the store's pages so that they can be copied to a format 1 checkpoint.

        This does not block writers, but the caller should still finish the copy quickly.
        """
        ...

    def describe(self, path: str) -> TablesDescription:
        """Read the metadata from a completed copy of the store's pages."""
        ...


class NewStore(Backend, Protocol):
    """A new store with empty tables, in its own file."""

    def close(self) -> None:
        """Close the file. There must be no open transactions."""


#: A function that creates a store file at the given path. The new store encrypts its values with the current key.
StoreFactory = Callable[[str, EncryptionKeys | None], NewStore]


def describe_store(transaction: ReadTransaction) -> TablesDescription:
    """Return a store's log position, current revision and compact revision."""
    state = load_state(transaction)
    conf_state = load_conf_state(transaction)
    snapshot = SnapshotMetadata(state.consistent_index, state.applied_term, conf_state)
    return TablesDescription(snapshot, state.current_revision, state.compact_revision)


def has_content_format(source: CheckpointSource) -> bool:
    """Return whether checkpoints of this store may use format 2. Versions up to 0.3.0 cannot read that format."""
    with source.read() as transaction:
        log_version = load_cluster_version(transaction).log_version
        return log_version >= LOG_VERSION_CLUSTER or has_checksums(transaction)


class ContentCopy:
    """Writes a checkpoint in format 2.

    The unversioned tables are written all at once, and the key history is then written in slices.
    """

    def __init__(
        self, source: CheckpointSource, write: Callable[[bytes], None], *, is_written: bool
    ) -> None:
        """Start a checkpoint at the store's current index. See `HistoryReader` for the meaning of ``is_written``."""
        self._source = source
        self._write = write
        self._digest = ContentDigest()
        self._store_bytes = source.size().used_bytes
        with source.read() as transaction:
            #: The checkpoint's index and revisions.
            self.tables = describe_store(transaction)
            self.history = HistoryReader(
                load_state(transaction), is_written=is_written, decompresses=False
            )
            # During a key rotation the store lists two keys, with the new one last.
            noted = [each for each in load_encryption_keys(transaction) if each != CLEAR]
            self._keys = _with_current_key(source.keys, noted[-1] if noted else CLEAR)
            self._blocks = BlockWriter(self.tables.snapshot.index, self._keys)
            encoded: list[bytes] = []
            capture(
                transaction, self.history.state, lambda block: encoded.append(self._encode(block))
            )
        # Close the transaction before writing, because a write may stall and an open transaction prevents page reuse.
        for each in encoded:
            write(each)

    def _encode(self, block: Block) -> bytes:
        self._digest.add(block)
        return self._blocks.encode(block)

    def step(self, bytes_max: int) -> Content | None:
        """Write the next block. Return the metadata if it was the last block, and None otherwise.

        This raises the same exceptions as `HistoryReader.step`.
        """
        with self._source.read() as transaction:
            records = self.history.step(transaction, bytes_max)
        if records:
            self._write(self._encode((int(Table.REV), records)))
        if not self.history.is_done:
            return None
        digest = self._digest
        return Content(self._keys.current, digest.digest(), digest.content_bytes, self._store_bytes)


def write_store(
    info: CheckpointInfo,
    tables: Iterator[bytes],
    filesystem: FileSystem,
    path: str,
    *,
    keys: EncryptionKeys | None,
    make_store: StoreFactory,
) -> None:
    """Create a store file at ``path`` from a checkpoint's ``tables``, without syncing it.

    Raises:
        CorruptCheckpoint: the tables are damaged. The partially written file is unusable.
        MissingEncryptionKey: the tables cannot be decrypted with ``keys``.
    """
    content = info.description.content
    if content is None:
        with closing(filesystem.open(path, is_new=True)) as target:
            offset = 0
            for chunk in tables:
                target.pwrite(chunk, offset)
                offset += len(chunk)
        return
    key_id = content.key_id
    own = _with_current_key(keys, key_id)
    with closing(make_store(path, None if key_id == CLEAR else own)) as store:
        load(decode_blocks(tables, info.snapshot.index, own), store, key_id)


def _with_current_key(keys: EncryptionKeys | None, key_id: int) -> EncryptionKeys:
    """Return a copy of ``keys`` that uses the given key for encryption."""
    own = (keys or NO_KEYS).copy()
    if error := own.missing((key_id,)):
        raise error
    own.use(key_id)
    return own
