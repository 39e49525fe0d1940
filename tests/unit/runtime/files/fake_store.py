"""A minimal store from which tests can write checkpoints."""

from __future__ import annotations

import struct
from dataclasses import dataclass

from tests.doubles.backend import MemoryBackend, MemoryTransaction
from tests.doubles.files import MemoryFileSystem
from zetcd.messages.raft import ConfState, SnapshotMetadata
from zetcd.runtime.files.checkpoints import TablesDescription

DIRECTORY = "/snap"
CONF_STATE = ConfState((1, 2, 3))


class FakeCopy:
    """A point-in-time copy of a fake store's bytes."""

    def __init__(self, content: bytes) -> None:
        self.bytes_total = len(content)
        self._content = content

    def pread(self, size: int, offset: int) -> bytes:
        return self._content[offset : offset + size]

    def close(self) -> None:
        self._content = b""


@dataclass
class FakeStore:
    """A fake store that consists only of an index, a term and some filler bytes."""

    disk: MemoryFileSystem
    index: int
    term: int = 1
    filling: bytes = b"tables"

    def content(self) -> bytes:
        return struct.pack(">QQ", self.index, self.term) + self.filling

    def read(self) -> MemoryTransaction:
        """Return an empty store with no cluster version, so that checkpoints use format 1."""
        return MemoryBackend().read()

    def begin_copy(self) -> FakeCopy:
        return FakeCopy(self.content())

    def describe(self, path: str) -> TablesDescription:
        index, term = struct.unpack_from(">QQ", self.disk.open(path).pread(16, 0))
        return TablesDescription(SnapshotMetadata(index, term, CONF_STATE), index + 1, 0)
