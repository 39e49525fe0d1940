"""Holds an exported file in compressed form, and expands the part that is read.

`Export` leaves a gap for each value that the store has compressed, so making the copy decompresses nothing. Each write
becomes one zstd frame that also contains the records for its gaps. The frames have checksums, because the file's digest
is computed only after the expansion, and would otherwise vouch for a damaged copy.
"""

from __future__ import annotations

import errno
from bisect import bisect_left, insort
from collections.abc import Callable
from typing import Final

import msgspec
import zstandard

from zetcd.common.zstd import compress, raise_if_out_of_memory
from zetcd.core.etcd_snapshot.bolt.writer import Gap
from zetcd.core.mvcc.compression import decompress_record

_COMPRESSOR: Final = zstandard.ZstdCompressor(level=1, write_checksum=True)
_DECOMPRESSOR: Final = zstandard.ZstdDecompressor()
_decode: Final = msgspec.msgpack.Decoder(tuple[memoryview, list[Gap]]).decode


class CompressedCopy:
    """A file whose bytes are each written once, and read only when all are written. The copy dies with this object."""

    def __init__(
        self,
        pwrite: Callable[[bytes, int], object],
        pread: Callable[[int, int], bytes],
        damaged: Callable[[str], Exception],
    ) -> None:
        """Keep the frames in an empty file. ``damaged`` creates the exception for a record that the store damaged."""
        self._pwrite, self._pread, self._damaged = pwrite, pread, damaged
        #: The gaps in the next write, with their offsets in the expanded file.
        self.gaps: list[Gap] = []
        self.stored_bytes = 0
        #: For each frame: its offset in the expanded file, its own offset, its size, and its size when decompressed.
        self._frames: list[tuple[int, int, int, int]] = []
        #: The offset and the content of the latest expansion.
        self._expanded = 0, b""

    def pwrite(self, content: bytes, offset: int) -> None:
        """Write the range that starts at ``offset``. ``content`` lacks the bytes of `gaps`."""
        packed = msgspec.msgpack.encode((content, self.gaps))
        self.gaps.clear()
        frame = compress(_COMPRESSOR, packed)
        self._pwrite(frame, self.stored_bytes)
        insort(self._frames, (offset, self.stored_bytes, len(frame), len(packed)))
        self.stored_bytes += len(frame)

    def pread(self, size: int, offset: int) -> bytes:
        """Return a range that lies within the expanded file. Raise OSError if the copy is damaged."""
        pieces, end = [], offset + size
        while offset < end:
            frame = self._frames[bisect_left(self._frames, (offset + 1,)) - 1]
            if self._expanded[0] != frame[0] or not self._expanded[1]:
                self._expanded = frame[0], self._expand(*frame)
            pieces.append(memoryview(self._expanded[1])[offset - frame[0] : end - frame[0]])
            assert pieces[-1], "the range must lie within the file"
            offset += len(pieces[-1])
        return b"".join(pieces)

    def _expand(self, offset: int, stored_at: int, stored_bytes: int, packed_bytes: int) -> bytes:
        frame = self._pread(stored_bytes, stored_at)
        try:
            # A damaged size would otherwise be allocated, and a zeroed one would pass as an empty frame.
            if zstandard.frame_content_size(frame) != packed_bytes:
                raise zstandard.ZstdError("a frame has the wrong size")  # noqa: TRY301
            content, gaps = _decode(_DECOMPRESSOR.decompress(frame))
        except zstandard.ZstdError as error:
            raise_if_out_of_memory(error)
            raise OSError(errno.EIO, f"the copy of the snapshot is damaged: {error}") from None
        pieces = []
        for gap in gaps:
            record = decompress_record(gap.record)
            if record is None:
                raise self._damaged("a record cannot be decompressed")
            pieces += [content[: gap.offset - offset], memoryview(record)[-gap.size :]]
            content, offset = content[gap.offset - offset :], gap.offset + gap.size
        return b"".join([*pieces, content])
