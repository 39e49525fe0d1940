"""Tests for finding changes that are in etcd's log but not yet in its store."""

from __future__ import annotations

from io import BytesIO

import pytest

from tests.unit.core.etcd_snapshot.etcd_records import frame, v2_entry
from zetcd.common.varint import bytes_field, number_field
from zetcd.core.etcd_snapshot.etcd_log import files_after, unapplied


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


@pytest.mark.parametrize("method", [b"PUT", b"POST", b"DELETE"])
def test_a_v2_write_is_not_missing_from_the_store(method: bytes) -> None:
    assert not unapplied([BytesIO(v2_entry(6, method, b"/1/a")).read], 5).changes
