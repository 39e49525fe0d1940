"""Parses and formats times for storage and display, using RFC 3339 with a mandatory time zone."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from zetcd.errors import InvalidArgument

_LIMIT: Final = (
    "a timestamp with a time zone, such as 2026-12-22T10:00:00Z or 2026-12-22T11:00:00+01:00"
)


def parse_time(text: str, field: str) -> int:
    """Parse an RFC 3339 time into milliseconds since 1970.

    Raises:
        InvalidArgument: the text is not a valid timestamp or has no time zone.
    """
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        raise InvalidArgument(field=field, value=text, limit=_LIMIT) from None
    if parsed.tzinfo is None:
        raise InvalidArgument(field=field, value=text, limit=_LIMIT)
    return round(parsed.timestamp() * 1000)


def time_text(wall_ms: int) -> str:
    """Format a time in UTC, truncated to whole seconds, in a form that `parse_time` accepts."""
    shown = datetime.fromtimestamp(wall_ms // 1000, UTC).replace(tzinfo=None)
    return f"{shown.isoformat()}Z"


def exact_time_text(wall_ms: int) -> str:
    """Like `time_text`, but include the milliseconds if they are nonzero."""
    text = time_text(wall_ms)
    return f"{text[:-1]}.{wall_ms % 1000:03}Z" if wall_ms % 1000 else text
