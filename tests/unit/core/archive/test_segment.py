"""Tests for the archive segment format.

The decoder must detect segments that have been truncated, modified or renamed, or that use another format version.
"""

from __future__ import annotations

import struct

import google_crc32c
import pytest

from zetcd.core.archive import segment
from zetcd.core.archive.object_names import SegmentName
from zetcd.core.archive.segment import (
    DIGEST_AT_START,
    HEAD_BYTES,
    Timestamp,
    decode_description,
    decode_segment,
    description_end,
    encode_segment,
    extend_digest,
)
from zetcd.errors import ArchiveMismatch, CorruptArchive
from zetcd.messages.raft import EntryType, LogEntry

ENTRIES = tuple(LogEntry(EntryType.NORMAL, 2, index, b"data %d" % index) for index in range(5, 12))
MARKS = (Timestamp(1000, 2000, 7, 3), Timestamp(2000, 3000, 11))
DESCRIPTION, CONTENT = encode_segment(0xC1, ENTRIES, DIGEST_AT_START, MARKS)
NAME = DESCRIPTION.name


def test_a_segment_is_read_back() -> None:
    assert decode_segment(CONTENT, NAME, 0xC1) == (DESCRIPTION, ENTRIES)
    end = description_end(CONTENT[:HEAD_BYTES], NAME)
    assert decode_description(CONTENT[:end], NAME, 0xC1).marks == MARKS


def test_the_running_digest_does_not_depend_on_cuts() -> None:
    whole = extend_digest(DIGEST_AT_START, ENTRIES)
    assert extend_digest(extend_digest(DIGEST_AT_START, ENTRIES[:3]), ENTRIES[3:]) == whole
    assert extend_digest(DIGEST_AT_START, ENTRIES[1:]) != whole


@pytest.mark.parametrize("size", range(len(CONTENT)))
def test_a_segment_that_was_cut_anywhere_is_recognised(size: int) -> None:
    with pytest.raises(CorruptArchive, match=str(NAME)):
        decode_segment(CONTENT[:size], NAME, 0xC1)


@pytest.mark.parametrize("at", range(len(CONTENT)))
def test_a_bit_that_flips_anywhere_is_recognised(at: int) -> None:
    altered = CONTENT[:at] + bytes([CONTENT[at] ^ 4]) + CONTENT[at + 1 :]
    with pytest.raises((CorruptArchive, ArchiveMismatch)):
        decode_segment(altered, NAME, 0xC1)


def test_a_later_version_is_refused_by_name() -> None:
    later = CONTENT[:8] + struct.pack(">I", segment.SEALED_VERSION + 1) + CONTENT[12:]
    with pytest.raises(ArchiveMismatch, match="format version 3"):
        decode_segment(later, NAME, 0xC1)


def test_a_segment_of_another_name_or_cluster_is_refused() -> None:
    with pytest.raises(CorruptArchive, match="renamed"):
        decode_segment(CONTENT, SegmentName(6, 11, NAME.before, NAME.after), 0xC1)
    with pytest.raises(CorruptArchive, match="00000000000000c1"):
        decode_segment(CONTENT, NAME, 0xC2)


def test_entries_that_would_fill_the_memory_are_not_inflated() -> None:
    """The segment is deliberately crafted to have valid checksums."""
    bomb = segment.zlib.compress(bytes(10_000_000))
    _, _, described, _, _ = struct.unpack_from(">8sIIQI", CONTENT)
    packed = CONTENT[HEAD_BYTES : HEAD_BYTES + described]
    head = struct.pack(">8sIIQI", segment.MAGIC, 1, described, len(bomb), google_crc32c.value(bomb))
    crc = struct.pack(">I", google_crc32c.value(head + packed))
    with pytest.raises(CorruptArchive, match="wrong size"):
        decode_segment(head + crc + packed + bomb, NAME, 0xC1)


def test_encrypted_entries_need_the_key_and_the_rest_does_not() -> None:
    description, content = encode_segment(
        0xC1, ENTRIES, DIGEST_AT_START, MARKS, lambda each: each[::-1]
    )
    assert str(description.name) == f"{NAME}.age"
    assert decode_description(content, description.name, 0xC1).marks == MARKS
    found = decode_segment(content, description.name, 0xC1, lambda each: each[::-1])
    assert found == (description, ENTRIES)
    with pytest.raises(ArchiveMismatch, match="--identity FILE"):
        decode_segment(content, description.name, 0xC1)
