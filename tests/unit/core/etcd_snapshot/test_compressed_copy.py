"""Tests that a compressed copy expands to the exported file, needs less room, and reports damage."""

import io
from random import Random

import pytest

from tests.unit.core.etcd_snapshot.stores import History, exported, sample
from zetcd.core.etcd_snapshot import Export
from zetcd.core.etcd_snapshot.compressed_copy import CompressedCopy
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.compression import compress_record
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest


def pod(rng):
    field = b'{"f:image":{"uid":"%s","operation":"Update","apiVersion":"v1"}},'
    return b"".join(field % rng.randbytes(8).hex().encode() for _ in range(rng.randint(19, 92)))


VALUES = {
    "pods": (700, pod),
    "random": (300, lambda rng: rng.randbytes(rng.randint(1, 9_000))),
    "tiny": (5_000, lambda rng: rng.randbytes(rng.randint(0, 3))),
    "large": (4, lambda rng: rng.randbytes(400_000).hex().encode()),
    "none": (0, None),
}


def filled(kind):
    count, value = VALUES[kind]
    history, rng = History(), Random(1)
    history.do(LeaseGrantRequest(60, -5))
    history.do(*(PutRequest(b"k%d" % n, value(rng), lease=-5 * (n % 2)) for n in range(count)))
    return history


def copied(history, stored_form=compress_record):
    """Return the copy, the size of its file, and the bytes that it stores."""
    stored = io.BytesIO()
    copy = CompressedCopy(
        lambda content, _: stored.write(content),
        lambda size, offset: bytes(stored.getbuffer()[offset : offset + size]),
        LookupError,
    )
    with history.backend.read() as transaction:
        rows = transaction.table(Table.REV).scan(b"", None)
        slices = ([(key, stored_form(record))] for key, record in rows)
        export = Export(transaction, copy.pwrite, None, slices, copy.gaps)
        while (size := export.step()) is None:
            pass
    return copy, size, stored


@pytest.mark.parametrize("kind", VALUES)
def test_it_expands_to_the_exported_file_and_needs_less_room(kind):
    history = filled(kind)
    copy, size, stored = copied(history)
    assert copy.pread(size, 0) == exported(history)
    assert stored.tell() <= (size // 3 if kind == "pods" else size)


def test_any_range_can_be_read_in_any_order():
    history, rng = sample(), Random(2)
    history.do(*(PutRequest(b"pod", pod(rng)) for _ in range(200)))
    (copy, size, _), file = copied(history), exported(history)
    for _ in range(100):
        start, end = sorted(rng.sample(range(size + 1), 2))
        assert copy.pread(end - start, start) == file[start:end]


def test_no_flipped_bit_or_lost_end_changes_the_file_in_silence():
    history, rng = sample(), Random(3)
    history.do(PutRequest(b"pod", pod(rng)))
    (copy, size, stored), file = copied(history), exported(history)
    noticed = 0
    for position in range(stored.tell()):
        bit = 1 << rng.randrange(8)
        stored.getbuffer()[position] ^= bit
        try:
            assert copy.pread(size, 0) == file
        except OSError:
            noticed += 1
        stored.getbuffer()[position] ^= bit
    assert noticed > 0.9 * stored.tell()
    stored.truncate(stored.tell() - 1)
    with pytest.raises(OSError, match="damaged"):
        copy.pread(size, 0)


def test_a_record_that_was_stored_wrongly_is_blamed_on_the_store():
    def with_wrong_checksum(record):
        packed = compress_record(record)
        return packed if packed == record else packed[:1] + bytes(4) + packed[5:]

    copy, size, _ = copied(filled("pods"), with_wrong_checksum)
    with pytest.raises(LookupError):
        copy.pread(size, 0)
