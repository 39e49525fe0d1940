"""Tests for the object names of archive segments and base backups."""

from __future__ import annotations

import pytest

from zetcd.core.archive.object_names import (
    BaseName,
    SegmentName,
    folder_of,
    parse_base,
    parse_folder,
    parse_segment_name,
    short_digest,
)

SEGMENT = SegmentName(256, 4095, short_digest(b"\x01" * 32), short_digest(b"\xab" * 32))
BASE = BaseName(16, 2, short_digest(b"\xcd" * 32))


def test_names_say_everything_and_are_read_back() -> None:
    assert str(SEGMENT) == (
        "log/0000000000000100-0000000000000fff-0101010101010101-abababababababab.zlog"
    )
    assert str(BASE) == "base/0000000000000010-0000000000000002-cdcdcdcdcdcdcdcd.checkpoint"
    assert parse_segment_name(str(SEGMENT)) == SEGMENT
    assert parse_base(str(BASE)) == BASE


@pytest.mark.parametrize(
    "name",
    [
        "",
        "log/",
        str(SEGMENT) + ".12.partial",
        str(SEGMENT).upper(),
        str(SEGMENT).replace("100", "xyz"),
    ],
)
def test_other_names_are_neither(name: str) -> None:
    assert parse_segment_name(name) is None
    assert parse_base(name) is None


def test_a_segment_has_entries() -> None:
    zero, one = "0" * 16, "0" * 15 + "1"
    assert parse_segment_name(f"log/{zero}-{one}-{zero}-{zero}.zlog") is None
    assert parse_segment_name(f"log/{one}-{zero}-{zero}-{zero}.zlog") is None


def test_a_cluster_has_a_folder() -> None:
    assert folder_of(0xC1) == "00000000000000c1/"
    assert parse_folder(folder_of(0xC1)[:-1]) == (0xC1, "")
    assert parse_folder(folder_of(0xC1, "a" * 16)[:-1]) == (0xC1, "a" * 16)
    assert parse_folder("lost+found") is None
