"""Tests for parsing and formatting human-readable times."""

from __future__ import annotations

import pytest

from zetcd.core.archive.times import parse_time, time_text
from zetcd.errors import InvalidArgument


def test_a_time_has_its_zone() -> None:
    assert parse_time("1970-01-01T00:00:01Z", "--to-time") == 1000
    assert parse_time("1970-01-01T01:00:01.5+01:00", "--to-time") == 1500
    assert time_text(1500) == "1970-01-01T00:00:01Z"


@pytest.mark.parametrize("text", ["2026-12-22T10:00:00", "2026-12-22", "10:00", "yesterday", ""])
def test_without_a_zone_it_is_refused_with_the_way_to_write_it(text: str) -> None:
    with pytest.raises(InvalidArgument, match="--to-time") as raised:
        parse_time(text, "--to-time")
    assert "2026-12-22T10:00:00Z" in str(raised.value)
