"""Stores and verifies a checkpoint received from a peer, with support for resuming the transfer.

The file name includes the checkpoint's name and digest so that the transfer can be resumed after a restart. The file
may contain garbage after an operating system crash, so the digest is verified before the file is used as a checkpoint.
"""

from __future__ import annotations

import re
from typing import Final

from zetcd.core.checkpoint.checkpoint_format import INCOMING_PREFIX, PARTIAL_SUFFIX, CheckpointName
from zetcd.core.checkpoint.receiving import NO_PARTIAL, PartialCheckpoint, ReceivedChunk
from zetcd.errors import CorruptCheckpoint
from zetcd.runtime.files.checkpoints import CheckpointFiles, Verification, read_info
from zetcd.runtime.files.durable import File
from zetcd.runtime.files.write_behind import STEP_BYTES_MIN, WriteWindow

_NAME: Final = re.compile(
    re.escape(INCOMING_PREFIX)
    + r"([0-9a-f]{16})-([0-9a-f]{16})-([0-9a-f]{64})"
    + re.escape(PARTIAL_SUFFIX),
    re.ASCII,
)


class IncomingCheckpoint:
    """A checkpoint that is being received from a peer."""

    def __init__(self, files: CheckpointFiles, name: CheckpointName) -> None:
        """Resume any partial download of checkpoint ``name``, and delete all other partial downloads."""
        self._files = files
        self.name = name
        self._file: File | None = None
        self._file_name = ""
        self._digest = b""
        self._length = 0
        self._flushed = 0
        self._window = WriteWindow()
        self._verification: Verification | None = None
        files.filesystem.make_directory(files.directory)
        for found in files.filesystem.list_names(files.directory):
            self._consider(found)

    def _consider(self, found: str) -> None:
        match = _NAME.fullmatch(found)
        if match is None:
            return
        is_ours = CheckpointName(int(match[1], 16), int(match[2], 16)) == self.name
        if not is_ours or self._file is not None:
            self._files.filesystem.unlink(self._files.path(found))
            return
        self._file_name = found
        self._digest = bytes.fromhex(match[3])
        self._file = self._files.filesystem.open(self._files.path(found))
        # If a previous process failed to sync, its writes may exist only in the page cache. The digest must be computed
        # from the data that is actually on disk.
        self._file.fdatasync()
        self._file.drop_cache()
        self._length = self._flushed = self._file.size()

    @property
    def held(self) -> PartialCheckpoint:
        """The part of the file that has been received so far."""
        return PartialCheckpoint(self._digest, self._length) if self._length else NO_PARTIAL

    def append(self, received: ReceivedChunk) -> None:
        """Append a chunk to the file.

        Raises:
            OSError: the disk failed or is full.
        """
        if self._file is None:
            index, term = self.name.index, self.name.term
            digest = received.digest.hex()
            name = f"{INCOMING_PREFIX}{index:016x}-{term:016x}-{digest}{PARTIAL_SUFFIX}"
            self._file = self._files.filesystem.open(self._files.path(name), is_new=True)
            self._file_name = name
            self._digest = received.digest
        assert received.offset == self._length, "chunks must be appended in order"
        self._file.pwrite(received.body, received.offset)
        self._length += len(received.body)
        if self._length - self._flushed >= STEP_BYTES_MIN:
            self._window.flush(self._file, self._flushed, self._length - self._flushed)
            self._flushed = self._length

    def restart(self) -> None:
        """Discard the received data."""
        self.close()
        if self._file_name:
            self._files.filesystem.unlink(self._files.path(self._file_name))
        self._file_name = ""
        self._digest = b""
        self._length = 0
        self._flushed = 0
        self._window = WriteWindow()

    def verify(self, digest: bytes) -> bool:
        """Verify the next slice, and return whether the whole file has now been verified.

        Raises:
            CorruptCheckpoint: the file does not match the expected checkpoint.
        """
        if self._verification is None:
            assert self._file is not None, "nothing has been received"
            info = read_info(self._file, self.name, self._files.cluster_id)
            if info.digest != digest:
                raise CorruptCheckpoint(
                    f"{self.name}: the received file does not match the digest that the sender announced"
                )
            own = self._files.filesystem.open(self._files.path(self._file_name), is_read_only=True)
            self._verification = Verification(own, info, self._files.slice_bytes)
        return not self._verification.step()

    def finish(self) -> None:
        """Sync the verified file, and rename it to its final name.

        Raises:
            OSError: the disk failed.
        """
        assert self._file is not None, "nothing has been received"
        self._file.fdatasync()
        self.close()
        self._files.rename_to_final(self._file_name, self.name)

    def close(self) -> None:
        """Close the files, but keep the received data for the next attempt."""
        if self._verification is not None:
            self._verification.close()
            self._verification = None
        if self._file is not None:
            self._file.close()
            self._file = None
