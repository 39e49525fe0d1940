"""Tests for parsing user-supplied times and durations."""

from __future__ import annotations

import time

import pytest

from zetcd.backup.typed_times import parse_user_duration, parse_user_time
from zetcd.core.archive.times import exact_time_text
from zetcd.errors import InvalidArgument

#: 2026-12-25T14:13:00.7Z
NOW = 1_798_207_980.7


@pytest.mark.parametrize(
    "text",
    [
        "10 minutes ago", "10m ago", "9 min 60 s ago", "@1798207380", "2026-12-25 14:03 UTC", "2026-12-25 14:03utc",
        "2026-12-25T14:03:00Z", "2026-12-25 15:03 +01:00", "2026-12-25 09:03:00 -0500", " 2026-12-25 14:03 GMT ",
    ],
)  # fmt: skip
def test_spellings_of_one_moment(text: str) -> None:
    assert exact_time_text(parse_user_time(text, "--to-time", NOW)) == "2026-12-25T14:03:00Z"


def test_a_named_zone_counts_unless_its_clocks_were_changed_then() -> None:
    zoneinfo = pytest.importorskip("zoneinfo")
    if "Europe/Berlin" not in zoneinfo.available_timezones():
        pytest.skip("this system has no time zones")
    found = parse_user_time("2026-12-25 15:03:00.25 Europe/Berlin", "--to-time", NOW)
    assert exact_time_text(found) == "2026-12-25T14:03:00.250Z"
    with pytest.raises(InvalidArgument, match=r"02:30:00\+02:00 or 2026-10-25T02:30:00\+01:00"):
        parse_user_time("2026-10-25 02:30 Europe/Berlin", "--to-time", NOW)


def test_without_a_zone_both_meanings_are_offered() -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "EST5")
        time.tzset()
        with pytest.raises(InvalidArgument) as raised:
            parse_user_time("2026-12-25 14:03", "--to-time", NOW)
    time.tzset()
    assert "2026-12-25T14:03:00Z for UTC, or 2026-12-25T14:03:00-05:00" in str(raised.value)


@pytest.mark.parametrize(
    "text",
    [
        "", "ago", "yesterday", "14:03", "10 months ago", "-5m ago", "@1798207380000", "@nan", "999999 weeks ago",
        "2026-12-25 14:03 CET", "2026-12-25 14:03 Mars/Base", "2026-13-25 14:03 UTC", "0001-01-01 00:00",
    ],
)  # fmt: skip
def test_anything_else_is_refused_with_examples(text: str) -> None:
    with pytest.raises(InvalidArgument, match=r"--to-time.*2026-12-22T10:00:00Z|no time zone"):
        parse_user_time(text, "--to-time", NOW)


def test_durations_have_days_and_weeks() -> None:
    typed = ("7d", "168h", "1w", "6d24h", "1 week", "604800s")
    assert {parse_user_duration(each, "--keep") for each in typed} == {604_800}
    for text in ("7", "", "-1d", "1y", "7d!"):
        with pytest.raises(InvalidArgument, match=r"--keep.*7d"):
            parse_user_duration(text, "--keep")
