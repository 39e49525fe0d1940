"""Tests for records with compressed values."""

from random import Random

import pytest
import zstandard

from zetcd.core.mvcc.compression import (
    RATIO_MAX,
    compress_record,
    decompress_record,
    head_of,
    plain_checksum,
    plain_size,
)
from zetcd.core.mvcc.record import pack_header

HEAD = pack_header(2, 1, 0, 0, 3) + b"key"
RECORD = HEAD + Random(1).randbytes(1_000).hex().encode()


def test_key_size_and_checksum_are_known_without_decompressing():
    small = compress_record(RECORD)
    assert len(small) < 0.6 * len(RECORD)
    assert (head_of(small), plain_size(small)) == (HEAD, len(RECORD))
    assert plain_checksum(small) == plain_checksum(RECORD)
    assert compress_record(small) == small
    assert decompress_record(small) == decompress_record(RECORD) == RECORD


@pytest.mark.parametrize(
    "value", [b"", Random(1).randbytes(3_000), bytes(100 * RATIO_MAX)], ids=len
)
def test_a_value_that_shrinks_too_little_or_too_much_stays_plain(value):
    assert compress_record(HEAD + value) == HEAD + value


def test_nothing_grows_beyond_the_ratio_when_it_is_decompressed():
    zeros = bytes(100 * RATIO_MAX)
    prefix = b"\xc2" + plain_checksum(HEAD + zeros).to_bytes(4)
    assert decompress_record(prefix + HEAD + zstandard.compress(zeros)) is None


def test_damage_never_gives_another_record():
    small = compress_record(RECORD)
    for at in range(1, len(small)):
        assert decompress_record(small[:at]) is None
        assert decompress_record(small[:at] + bytes([small[at] ^ 1]) + small[at + 1 :]) in (
            None,
            RECORD,
        )
