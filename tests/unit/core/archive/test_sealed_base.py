"""Tests for the format of an encrypted base backup, which consists of slices, an index and a trailer."""

from __future__ import annotations

import struct

import google_crc32c
import pytest

from zetcd.core.archive.sealed_base import (
    SLICE_BYTES,
    TRAILER_BYTES,
    SealedIndex,
    decode_index,
    index_bytes,
    seal_base,
)
from zetcd.errors import ArchiveMismatch, CorruptArchive


def cipher(content: bytes) -> bytes:
    return content[::-1] + b"!"


CONTENT = bytes(range(256)) * (SLICE_BYTES // 128) + b"end"
FILE = b"".join(seal_base([CONTENT[:999], CONTENT[999:]], cipher, 0xC1, 7))
TRAILER = FILE[-TRAILER_BYTES:]
INDEX = FILE[-TRAILER_BYTES - index_bytes(TRAILER) : -TRAILER_BYTES]


def read(end: bytes) -> SealedIndex:
    trailer = end[-TRAILER_BYTES:]
    assert index_bytes(trailer) == len(end) - TRAILER_BYTES
    return decode_index(end[:-TRAILER_BYTES], trailer, 0xC1)


def test_slices_are_found_by_the_index() -> None:
    sizes = (SLICE_BYTES + 1, SLICE_BYTES + 1, 4)
    index = read(INDEX + TRAILER)
    assert index == SealedIndex(0xC1, 7, len(CONTENT), SLICE_BYTES, sizes)
    assert FILE[: sizes[0]] == cipher(CONTENT[:SLICE_BYTES])
    assert len(FILE) == sum(sizes) + len(INDEX) + TRAILER_BYTES


@pytest.mark.parametrize("at", range(len(INDEX) + TRAILER_BYTES))
def test_a_bit_that_flips_is_recognised(at: int) -> None:
    end = INDEX + TRAILER
    altered = end[:at] + bytes([end[at] ^ 4]) + end[at + 1 :]
    with pytest.raises(CorruptArchive):
        read(altered)


def test_another_version_and_another_cluster_are_refused() -> None:
    later = TRAILER[:8] + struct.pack(">I", 2) + TRAILER[12:-4]
    with pytest.raises(
        ArchiveMismatch, match="encrypted base backup uses unsupported format version 2"
    ):
        index_bytes(later + struct.pack(">I", google_crc32c.value(later)))
    with pytest.raises(CorruptArchive, match="00000000000000c1"):
        decode_index(INDEX, TRAILER, 0xC2)
    with pytest.raises(CorruptArchive, match="does not end"):
        index_bytes(b"")
