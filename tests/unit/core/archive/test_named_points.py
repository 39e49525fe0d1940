"""Tests for named restore points, whose names are also used as file names."""

from __future__ import annotations

import pytest

from zetcd.core.archive.named_points import (
    NamedPoint,
    decode_point,
    encode_point,
    name_of,
    object_of,
)
from zetcd.errors import CorruptArchive, InvalidArgument


def test_names_and_points_come_back() -> None:
    point = NamedPoint(7, "2026-12-22T10:00:00Z")
    assert decode_point(encode_point(point), "x") == point
    assert name_of(object_of("before-upgrade.2")) == "before-upgrade.2"
    assert name_of("log/x.zlog") is None


@pytest.mark.parametrize("name", ["", "../x", ".x", "a/b", "a b", "é", "x" * 101])
def test_other_names_are_refused(name: str) -> None:
    with pytest.raises(InvalidArgument, match="before-upgrade"):
        object_of(name)


def test_a_damaged_one_is_named() -> None:
    with pytest.raises(CorruptArchive, match="mark x"):
        decode_point(b'{"revision": 7', "x")
