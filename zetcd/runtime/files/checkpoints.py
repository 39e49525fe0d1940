"""Creates, lists, verifies, restores and removes checkpoint files.

A checkpoint does not get its final name until it is fully durable. It is written to a file with a ``.partial`` suffix,
synced and renamed, and then the directory is synced. Any file with a final name is therefore complete. Later disk
damage is detected by checking the digest.

`CheckpointDraft` and `Verification` work in small steps so that the caller remains responsive. A checkpoint file must
never be modified once it has its final name.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from typing import Final

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.scalars import Index
from zetcd.core.checkpoint.checkpoint_format import (
    FORMAT_VERSION,
    INCOMING_PREFIX,
    PAGES_VERSION,
    PARTIAL_SUFFIX,
    TRAILER_BYTES,
    CheckpointDescription,
    CheckpointInfo,
    CheckpointName,
    Content,
    Trailer,
    decode_description,
    decode_trailer,
    encode_description,
    encode_trailer,
    name_of,
    parse_name,
)
from zetcd.core.mvcc.history import HistoryReader, Observer
from zetcd.errors import CorruptCheckpoint, DiskFailed
from zetcd.runtime.files.checkpoint_tables import (
    CheckpointSource,
    ContentCopy,
    StoreFactory,
    TablesCopy,
    TablesDescription,
    has_content_format,
    write_store,
)
from zetcd.runtime.files.disk_errors import describe_error, no_space_error
from zetcd.runtime.files.durable import File, FileSystem, ReadableFile, ReadFailed
from zetcd.runtime.files.write_behind import WriteWindow
from zetcd.runtime.lmdb.checkpoint import store_factory
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.telemetry.progress import Progress, no_progress

#: The default number of bytes to read, hash or copy per step. A step of this size takes half a millisecond. The data
#: written in each step delays the log's next fdatasync.
SLICE_BYTES: Final = 512 * 1024
#: The file name of a checkpoint that is still being written.
_DRAFT_NAME: Final = f"own{PARTIAL_SUFFIX}"


class CheckpointDraft:
    """A checkpoint in progress. Call `step` until it returns the finished checkpoint.

    The first phase copies the store. The store has to retain the old state until the copy is complete. The second phase
    flushes whatever the caller has not flushed with `flush_slice`. The caller controls the pace, and can use
    `is_copying` to determine the current phase.
    """

    def __init__(
        self, files: CheckpointFiles, source: CheckpointSource, *, is_written: bool, has_pages: bool
    ) -> None:
        """Pin the state of the store; see `CheckpointFiles.begin`."""
        self._files = files
        self._source = source
        self._path = files.path(_DRAFT_NAME)
        self._file = files.filesystem.open(self._path, is_new=True)
        self._digest = hashlib.sha256()
        self._tables_bytes = self.flushed_bytes = 0
        self._window = WriteWindow()
        self._description: CheckpointDescription | None = None
        self._pages: TablesCopy | None = None
        self._content: ContentCopy | None = None
        try:
            if has_pages or not has_content_format(source):
                self._pages = source.begin_copy()
                files.require_space(self._pages.bytes_total)
                self._file.preallocate(self._pages.bytes_total)
            else:
                self._content = ContentCopy(source, self._write_block, is_written=is_written)
        except BaseException:
            self.close()
            raise

    @property
    def is_copying(self) -> bool:
        """Whether the store is still being read."""
        return self._pages is not None or self._content is not None

    @property
    def history(self) -> HistoryReader | None:
        """The active history reader, if any. The revisions that it still needs must not be compacted."""
        return None if self._content is None else self._content.history

    def step(self) -> CheckpointInfo | None:
        """Process the next slice. After the last one, finish the file and return its metadata.

        Raises:
            OSError: the disk failed or is full.
            Compacted: see `HistoryReader.step`.
        """
        if self._pages is not None:
            self._step_pages(self._pages)
        elif self._content is not None:
            if content := self._content.step(self._files.slice_bytes):
                self._describe(self._content.tables, content)
                self._content = None
        elif self.flushed_bytes < self._tables_bytes:
            self.flush_slice()
        else:
            assert self._description is not None, (
                "the copy must be complete before the checkpoint is finished"
            )
            return self._finish(self._description)
        return None

    @property
    def has_slice_to_flush(self) -> bool:
        """Whether a full slice of data is ready and can be flushed without holding a transaction open."""
        waiting_bytes = self._tables_bytes - self.flushed_bytes
        return self._pages is None and waiting_bytes >= self._files.slice_bytes

    def flush_slice(self) -> None:
        """Flush one slice to disk, so that a log sync never has to wait for the entire file to be flushed."""
        size = min(self._files.slice_bytes, self._tables_bytes - self.flushed_bytes)
        self._window.flush(self._file, self.flushed_bytes, size)
        self.flushed_bytes += size

    def _step_pages(self, pages: TablesCopy) -> None:
        self._write(pages.pread(self._files.slice_bytes, self._tables_bytes))
        if self._tables_bytes >= pages.bytes_total:
            pages.close()
            self._pages = None
            self._describe(self._source.describe(self._path), None)

    def _write_block(self, block: bytes) -> None:
        self._files.require_space(len(block))
        self._write(block)

    def _write(self, chunk: bytes) -> None:
        self._file.pwrite(chunk, self._tables_bytes)
        self._digest.update(chunk)
        self._tables_bytes += len(chunk)

    def _describe(self, tables: TablesDescription, content: Content | None) -> None:
        files = self._files
        self._description = CheckpointDescription(
            files.cluster_id, *tables, files.history_id(), content
        )

    def _finish(self, description: CheckpointDescription) -> CheckpointInfo:
        packed = encode_description(description)
        self._digest.update(packed)
        version = PAGES_VERSION if description.content is None else FORMAT_VERSION
        trailer = Trailer(len(packed), self._tables_bytes, self._digest.digest(), version)
        self._file.pwrite(packed + encode_trailer(trailer), self._tables_bytes)
        self._file.fdatasync()
        self._file.close()
        name = name_of(description.snapshot)
        self._files.rename_to_final(_DRAFT_NAME, name)
        return CheckpointInfo(name, description, trailer)

    def close(self) -> None:
        """Abandon the draft. Its file will be removed on the next startup or when the next draft is created."""
        if self._pages is not None:
            self._pages.close()
        self._pages = self._content = None
        self._file.close()


class Verification:
    """Reads an entire checkpoint and verifies its digest."""

    def __init__(
        self, file: ReadableFile, info: CheckpointInfo, slice_bytes: int = SLICE_BYTES
    ) -> None:
        """Take ownership of ``file``, the checkpoint to verify."""
        self._file = file
        self._info = info
        self._slice_bytes = slice_bytes
        self._offset = 0
        self._end = info.trailer.file_bytes - TRAILER_BYTES
        self._digest = hashlib.sha256()

    def step(self) -> bytes:
        """Read, hash and return the next slice. At the end, check the digest and return an empty slice.

        Raises:
            CorruptCheckpoint: the digest does not match, or the file has been truncated.
        """
        chunk = self._file.pread(min(self._slice_bytes, self._end - self._offset), self._offset)
        self._offset += len(chunk)
        if chunk:
            self._digest.update(chunk)
        elif self._offset < self._end or self._digest.digest() != self._info.digest:
            raise CorruptCheckpoint(f"{self._info.name}: the contents do not match the checksum")
        return chunk

    def tables(self, progress: Progress = no_progress) -> Iterator[bytes]:
        """Yield the table data in slices.

        The digest is not checked until after the last slice. This raises the same exceptions as `step`.
        """
        left = self._info.trailer.tables_bytes
        while chunk := self.step():
            progress("loading a checkpoint", self._offset, self._end)
            if left:
                yield chunk[:left]
                left -= min(left, len(chunk))

    def close(self) -> None:
        self._file.close()


class CheckpointFiles:
    """Manages the files in a member's checkpoint directory."""

    def __init__(
        self,
        filesystem: FileSystem,
        directory: str,
        cluster_id: int,
        slice_bytes: int = SLICE_BYTES,
    ) -> None:
        """Store the settings without accessing ``directory``."""
        self.filesystem = filesystem
        self.directory = directory
        self.cluster_id = cluster_id
        #: A function that returns the cluster history id to record in a new checkpoint.
        self.history_id: Callable[[], int] = lambda: 0
        #: Receives the progress of `restore` and `make`.
        self.progress: Progress = no_progress
        #: The number of bytes that a long-running operation processes per step.
        self.slice_bytes = slice_bytes

    def prepare(self) -> None:
        """Create the directory, and remove any partial files that an interrupted process left behind.

        A partially received snapshot is retained so that the transfer can resume. This method must be called only by
        the process that creates checkpoints.
        """
        self.filesystem.make_directory(self.directory)
        for name in self.filesystem.list_names(self.directory):
            if name.endswith(PARTIAL_SUFFIX) and not name.startswith(INCOMING_PREFIX):
                self.filesystem.unlink(self.path(name))
        # A previous process may have crashed after renaming a file but before syncing the directory.
        self.filesystem.sync_directory(self.directory)

    def require_space(self, wanted_bytes: int = 0) -> None:
        """Check that there is enough disk space to copy another ``wanted_bytes``.

        Raises:
            OSError: the copy would use space that is reserved for the log and the store.
        """
        capacity = self.filesystem.free_bytes(self.directory)
        if capacity < wanted_bytes:
            raise no_space_error(self.directory, wanted_bytes, capacity)

    def path(self, name: str) -> str:
        """Return the path of a file in the directory."""
        return f"{self.directory}/{name}"

    # --- reading ---------------------------------------------------------------------------------

    def names(self) -> tuple[CheckpointName, ...]:
        """Return the checkpoint names, oldest first. The result is empty if the directory does not exist."""
        try:
            listed = self.filesystem.list_names(self.directory)
        except FileNotFoundError:
            return ()
        found = (parse_name(name) for name in listed)
        return tuple(sorted(name for name in found if name is not None))

    def open_for_reading(self, name: CheckpointName) -> File:
        """Open a checkpoint for reading. The open file remains readable even if the checkpoint is removed."""
        return self.filesystem.open(self.path(str(name)), is_read_only=True)

    def info(self, name: CheckpointName) -> CheckpointInfo:
        """Return a checkpoint's metadata, without reading its tables.

        Raises:
            CorruptCheckpoint: the trailer or description is damaged, or the file is from another cluster.
        """
        file = self.open_for_reading(name)
        try:
            return read_info(file, name, self.cluster_id)
        finally:
            file.close()

    def verification(self, name: CheckpointName) -> Verification:
        """Start verifying a checkpoint.

        Raises:
            CorruptCheckpoint: the trailer or description is damaged, or the file is from another cluster.
        """
        file = self.open_for_reading(name)
        try:
            return Verification(file, read_info(file, name, self.cluster_id), self.slice_bytes)
        except CorruptCheckpoint, ReadFailed:
            file.close()
            raise

    def verify(self, name: CheckpointName) -> CheckpointInfo:
        """Verify a whole checkpoint, and return its metadata.

        Raises:
            CorruptCheckpoint: the checkpoint is damaged, or is from another cluster.
        """
        verification = self.verification(name)
        try:
            while verification.step():
                pass
        finally:
            verification.close()
        return self.info(name)

    # --- creating --------------------------------------------------------------------------------

    def begin(
        self, source: CheckpointSource, *, is_written: bool = True, has_pages: bool = False
    ) -> CheckpointDraft:
        """Start a checkpoint. Only one may be in progress at a time.

        Args:
            source: The store to copy.
            is_written: Whether the apply actor is running. If so, it must retain the revisions that
                `CheckpointDraft.history` needs.
            has_pages: Whether to write format 1 regardless of the cluster's version. Format 1 can be written without
                the encryption keys.
        """
        self.discard_draft()
        return CheckpointDraft(self, source, is_written=is_written, has_pages=has_pages)

    def make(
        self, source: CheckpointSource, *, has_pages: bool = False, observe: Observer | None = None
    ) -> CheckpointInfo:
        """Create a checkpoint in a single call, for use by offline tools. The directory is created if necessary."""
        self.prepare()
        draft = self.begin(source, is_written=False, has_pages=has_pages)
        if draft.history is not None:
            draft.history.observe = observe
        while (info := draft.step()) is None:
            if (history := draft.history) is not None:
                self.progress("writing a checkpoint", *history.progress)
        return info

    def discard_draft(self) -> None:
        """Remove any abandoned draft file, and recreate the directory if it is missing."""
        self.filesystem.make_directory(self.directory)
        if _DRAFT_NAME in self.filesystem.list_names(self.directory):
            self.filesystem.unlink(self.path(_DRAFT_NAME))

    def rename_to_final(self, partial_name: str, name: CheckpointName) -> None:
        """Durably rename a partial file to its final name. The file must already be synced and verified.

        Raises:
            OSError: the rename failed.
            DiskFailed: the rename may not be durable, so the checkpoint must not be relied on.
        """
        self.filesystem.rename(self.path(partial_name), self.path(str(name)))
        try:
            self.filesystem.sync_directory(self.directory)
        except OSError as error:
            raise DiskFailed(f"{self.directory}: {describe_error(error)}") from error

    # --- restoring and removing --------------------------------------------------------------------

    def restore(
        self,
        name: CheckpointName,
        store_directory: str,
        keys: EncryptionKeys | None = None,
        make_store: StoreFactory | None = None,
    ) -> CheckpointInfo:
        """Restore a checkpoint to an empty store directory, verifying the checkpoint as it is read.

        The store file is not synced, because a store is never trusted after an operating system crash. The file is not
        given its LMDB file name until it is complete and the digest has been verified.

        Raises:
            CorruptCheckpoint: the checkpoint is damaged. No store file is left in the directory.
            MissingEncryptionKey: the checkpoint cannot be decrypted with ``keys``.
        """
        info = self.info(name)
        partial = f"{store_directory}/{TABLES_NAME}{PARTIAL_SUFFIX}"
        with closing(self.verification(name)) as verification:
            try:
                write_store(
                    info,
                    verification.tables(self.progress),
                    self.filesystem,
                    partial,
                    keys=keys,
                    make_store=make_store or store_factory(),
                )
            except ReadFailed:
                self.filesystem.unlink(partial)
                raise
            except CorruptCheckpoint as error:
                self.filesystem.unlink(partial)
                reason = error.detail.removeprefix(f"{name}: ")
                raise CorruptCheckpoint(f"{self.path(str(name))}: {reason}") from None
        self.filesystem.rename(partial, f"{store_directory}/{TABLES_NAME}")
        return info

    def oldest_kept(
        self, *, marked_index: Index, keep: int, damaged: Sequence[CheckpointName] = ()
    ) -> CheckpointName | None:
        """Return the oldest of the ``keep`` most recent checkpoints that are marked in the log.

        Checkpoints that are newer than the latest mark in the log are not counted, because their marks may still be
        pending. Checkpoints that are known to be damaged are not counted either. Return None if there are fewer than
        ``keep`` eligible checkpoints.
        """
        marked = [name for name in self.names() if name.index <= marked_index]
        whole = [name for name in marked if name not in damaged]
        return whole[-keep] if len(whole) >= keep else None

    def remove(self, name: CheckpointName) -> None:
        """Durably remove a damaged checkpoint."""
        self.filesystem.unlink(self.path(str(name)))
        self.filesystem.sync_directory(self.directory)

    def prune(self, oldest: CheckpointName) -> int:
        """Remove all checkpoints older than ``oldest``, and return the number removed."""
        dispensable = [name for name in self.names() if name < oldest]
        for name in dispensable:
            # The checkpoint may have just been moved aside because it is damaged.
            with suppress(FileNotFoundError):
                self.filesystem.unlink(self.path(str(name)))
        if dispensable:
            self.filesystem.sync_directory(self.directory)
        return len(dispensable)


def read_info(file: ReadableFile, name: CheckpointName, cluster_id: int) -> CheckpointInfo:
    """Return the metadata of an open checkpoint.

    Raises:
        CorruptCheckpoint: the trailer or description is damaged, or the file is from another cluster.
    """
    try:
        size = file.size()
        packed = file.pread(TRAILER_BYTES, max(0, size - TRAILER_BYTES))
        trailer = decode_trailer(packed, size)
        packed = file.pread(trailer.description_bytes, trailer.tables_bytes)
        description = decode_description(packed, name, cluster_id)
        if (description.content is None) != (trailer.version == PAGES_VERSION):
            raise CorruptCheckpoint(  # noqa: TRY301 - the handler adds the file name
                f"the checkpoint's metadata does not match format version {trailer.version}"
            )
        return CheckpointInfo(name, description, trailer)
    except CorruptCheckpoint as error:
        raise CorruptCheckpoint(f"{name}: {error.detail}") from None
