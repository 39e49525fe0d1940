"""Reads an encrypted base backup as the checkpoint that it is."""

from __future__ import annotations

from itertools import accumulate

from zetcd.archive.sealed_base import TRAILER_BYTES, decode_index, index_bytes
from zetcd.archive.segment import NEEDS_KEY, Cipher
from zetcd.backup.stores.object_store import StoredFile
from zetcd.errors import ArchiveMismatch, CorruptArchive


class SealedFile:
    """Implements what readers use of `durable.File`; has one slice in memory."""

    def __init__(self, file: StoredFile, cluster_id: int, unseal: Cipher | None) -> None:
        """Read the index of ``file``.

        Raises:
            CorruptArchive: it is damaged.
            ArchiveMismatch: another version of zetcd wrote it.
        """
        self._file = file
        self._unseal = unseal
        end = file.size() - TRAILER_BYTES
        trailer = file.pread(TRAILER_BYTES, max(0, end))
        begin = end - index_bytes(trailer)
        if begin < 0:
            raise CorruptArchive("the index is cut")
        self.index = decode_index(file.pread(end - begin, begin), trailer, cluster_id)
        self._begins = (0, *accumulate(self.index.sizes))
        if self._begins[-1] != begin:
            raise CorruptArchive(f"{begin} of {self._begins[-1]} encrypted bytes are there")
        self._slice = (-1, b"")

    def pread(self, size: int, offset: int) -> bytes:
        """Return up to ``size`` bytes from ``offset``; fewer only at the end.

        Raises:
            ArchiveMismatch: its key is needed, or is another one.
        """
        found = bytearray()
        while len(found) < size and offset + len(found) < self.index.content_bytes:
            number, at = divmod(offset + len(found), self.index.slice_bytes)
            part = self._decrypted(number)[at : at + size - len(found)]
            if not part:
                break
            found += part
        return bytes(found)

    def _decrypted(self, number: int) -> bytes:
        if self._slice[0] != number:
            if self._unseal is None:
                raise ArchiveMismatch(NEEDS_KEY)
            packed = self._file.pread(self.index.sizes[number], self._begins[number])
            self._slice = (number, self._unseal(packed))
        return self._slice[1]

    def size(self) -> int:
        """Return the bytes of the checkpoint."""
        return self.index.content_bytes

    def close(self) -> None:
        """Do nothing: nothing is open."""
