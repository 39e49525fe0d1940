"""Parses human-readable times and durations. Times without a time zone are rejected as ambiguous."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from zetcd.common.units import seconds_in
from zetcd.errors import InvalidArgument

_EPOCH: Final = re.compile(r"@(\d{1,11}(?:\.\d+)?)", re.ASCII)
_NAMED_ZONE: Final = re.compile(
    r"(.+?) *(UTC|GMT)|(.+) +([A-Za-z_]+/[\w/+-]+)", re.ASCII | re.IGNORECASE
)
_SPACED_OFFSET: Final = re.compile(r" +(?=[+-]\d\d(:?\d\d)?$|Z$)")
#: The start of the year 10000. Times from this point on cannot be formatted.
_SECONDS_MAX: Final = 253_402_300_800
_TIMES: Final = (
    'a time such as 2026-12-22T10:00:00Z, "2026-12-22 11:00 +01:00", "2026-12-22 10:00 UTC", '
    '"2026-12-22 11:00 Europe/Berlin", "10 minutes ago" or @1797933600'
)


def parse_user_duration(text: str, field: str) -> float:
    """Parse a duration such as ``90m``, ``7d``, ``1d12h`` or ``2 weeks`` into seconds.

    Raises:
        InvalidArgument: the text is not a valid duration.
    """
    seconds = seconds_in(text)
    if seconds is None:
        limit = "a duration such as 90m, 168h, 7d or 2w"
        raise InvalidArgument(field=field, value=text, limit=limit)
    return seconds


def parse_user_time(text: str, field: str, now: float) -> int:
    """Parse a time into milliseconds since the Unix epoch.

    ``now`` is given in seconds. Relative times are truncated to whole seconds.

    Raises:
        InvalidArgument: the time is invalid or ambiguous.
    """
    seconds = _relative(text.strip().lower(), now)
    if seconds is None:
        with suppress(ValueError, OverflowError, OSError, ZoneInfoNotFoundError):
            seconds = _absolute(text, field).timestamp()
    if seconds is None or not 0 <= seconds < _SECONDS_MAX:
        raise InvalidArgument(field=field, value=text, limit=_TIMES)
    return round(seconds * 1000)


def _relative(text: str, now: float) -> float | None:
    if text == "now":
        return int(now)
    if epoch := _EPOCH.fullmatch(text):
        return float(epoch[1])
    ago = seconds_in(text.removesuffix("ago")) if text.endswith("ago") else None
    return None if ago is None else int(now - ago)


def _absolute(text: str, field: str) -> datetime:
    named = _NAMED_ZONE.fullmatch(text.strip())
    moment = (named[1] or named[3]) if named else text.strip()
    parsed = datetime.fromisoformat(_SPACED_OFFSET.sub("", moment))
    if parsed.tzinfo is not None:
        return parsed
    if named is None:
        raise _without_zone(parsed, text, field)
    zone = UTC if named[2] else ZoneInfo(named[4])
    first, second = (parsed.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    if first.utcoffset() != second.utcoffset():
        raise InvalidArgument(
            f"{field} is {text!r}, which is ambiguous because of a clock change: use {first.isoformat()} or "
            f"{second.isoformat()}"
        )
    return first


def _without_zone(parsed: datetime, text: str, field: str) -> InvalidArgument:
    plain, local = parsed.isoformat(), parsed.astimezone()
    other = f"{local.isoformat()} for this machine's time zone"
    if not local.utcoffset():
        other = f"an explicit offset such as {plain}+01:00"
    return InvalidArgument(
        f"{field} is {text!r}, which has no time zone: use {plain}Z for UTC, or {other}"
    )
