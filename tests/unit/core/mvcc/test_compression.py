"""Tests for records with compressed values."""

import subprocess
import sys
from random import Random

import pytest
import zstandard

from zetcd.core.mvcc.compression import (
    RATIO_MAX,
    compress_record,
    compress_records,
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


SHORTAGE = """
import os, resource, zstandard
from zetcd.core.mvcc.compression import compress_record, decompress_record
from zetcd.core.mvcc.record import pack_header

record = pack_header(2, 1, 0, 0, 0) + os.urandom(1 << 18).hex().encode()
hard, causes = resource.getrlimit(resource.RLIMIT_AS)[1], set()
for room in range(0, 1 << 22, 1 << 16):
    used = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (used + room, hard))
    try:
        assert decompress_record(compress_record(record)) == record
    except MemoryError as error:
        causes.add(type(error.__cause__))
    resource.setrlimit(resource.RLIMIT_AS, (hard, hard))
assert zstandard.ZstdError in causes
"""


def test_a_failed_allocation_in_zstd_is_a_lack_of_memory():
    # With a fixed threshold, the allocator maps each large block anew, so that the limit applies to it.
    command = ["env", "MALLOC_MMAP_THRESHOLD_=16384", sys.executable, "-c", SHORTAGE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("has_batches", [True, False])
def test_a_batch_is_compressed_like_each_of_its_large_records(monkeypatch, has_batches):
    if not has_batches:
        monkeypatch.setattr(zstandard, "backend_features", set())
    bare = pack_header(2, 1, 0, 0, 3_000) + b"k" * 3_000
    records = [RECORD, RECORD[:1_500], bare, HEAD + Random(1).randbytes(3_000), HEAD + bytes(9_000)]
    rows = [(b"%d" % number, each) for number, each in enumerate(records)]
    first = compress_record(RECORD) if has_batches else RECORD
    assert compress_records(rows.copy(), 1_500) == [(b"0", first), *rows[1:]]
    assert compress_records([(b"0", bare)], 1_500) == [(b"0", bare)]
