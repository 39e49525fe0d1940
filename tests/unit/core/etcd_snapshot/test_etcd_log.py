"""Tests for finding changes that are in etcd's log but not yet in its store."""

from __future__ import annotations

from io import BytesIO

import pytest

from zetcd.common.varint import bytes_field, number_field
from zetcd.core.etcd_snapshot.etcd_log import files_after, unapplied


def frame(kind: int, content: bytes) -> bytes:
    record = number_field(1, kind) + bytes_field(3, content)
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return length.to_bytes(8, "little") + record + bytes(padding)


def entry(index: int, field: int = 4) -> bytes:
    """Return an entry with a request in ``field``, where 4 is a put and 11 is a lease checkpoint."""
    return frame(2, number_field(3, index) + bytes_field(4, bytes_field(field, b"request")))


@pytest.mark.parametrize(
    ("log", "changes", "is_behind_snapshot"),
    [
        (entry(5) + entry(6) + entry(7) + bytes(64), 2, False),
        (entry(6, 11) + frame(2, number_field(3, 7)), 0, False),
        (entry(6) + entry(7) + entry(6, 11), 0, False),
        (entry(6) + entry(7)[:-9], 1, False),
        (entry(6) + b"\xff" * 30, 1, False),
        (frame(5, number_field(1, 5)), 0, False),
        (frame(5, number_field(1, 9)), 0, True),
    ],
    ids=["puts", "no data", "replaced", "torn", "garbage", "old snapshot", "new snapshot"],
)
def test_what_counts_as_unapplied(log: bytes, changes: int, is_behind_snapshot: bool) -> None:
    assert unapplied([BytesIO(log).read], 5)[:2] == (changes, is_behind_snapshot)


def test_only_files_that_may_have_later_entries_are_read() -> None:
    names = [f"{number:016x}-{first:016x}.wal" for number, first in enumerate((0, 10, 20))]
    assert files_after([*names, "0.tmp"], 15) == names[1:]
    assert files_after(names[1:], 5) == names[1:]
