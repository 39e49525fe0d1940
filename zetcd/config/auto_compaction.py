"""Parses ``auto-compaction-retention`` according to the compaction mode."""

from __future__ import annotations

from typing import Final

from zetcd.config.rules import parse_time

REVISION: Final = "revision"
_SECONDS_PER_HOUR: Final = 3600.0
#: The length of a 64-bit integer.
_DIGITS_MAX: Final = 19


def parse_retention(mode: str, text: str) -> float:
    """Return the retention in seconds (periodic mode) or revisions (revision mode).

    Return 0 if automatic compaction is disabled.

    As in etcd, a plain integer is interpreted as hours in periodic mode. A duration must include units.

    Raises:
        ValueError: the text is neither a number nor a valid duration.
    """
    if text.isascii() and text.isdigit() and len(text) <= _DIGITS_MAX:
        return float(text) if mode == REVISION else float(text) * _SECONDS_PER_HOUR
    if mode == REVISION:
        raise ValueError(f"expected a number of revisions, but got {text!r}")
    return parse_time(text)
