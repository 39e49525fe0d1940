"""Parses Go-style durations, as used by etcdctl and by etcd's flags and settings."""

from __future__ import annotations

import re
from typing import Final

UNIT_SECONDS: Final = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_PART: Final = re.compile(r"(\d+(?:\.\d*)?|\.\d+)(ns|us|ms|s|m|h)")


def parse_duration(text: str) -> float:
    """Convert a duration such as ``100ms``, ``5m`` or ``1h30m`` to seconds. The unit is optional for ``0``.

    Raises:
        ValueError: the text is not a valid duration.
    """
    # Go accepts both the micro sign and the Greek letter mu.
    rest = text.replace("µ", "u").replace("μ", "u")
    seconds, position = 0.0, 0
    while part := _PART.match(rest, position):
        seconds += float(part[1]) * UNIT_SECONDS[part[2]]
        position = part.end()
    if text != "0" and (not text or position < len(text)):
        raise ValueError(f"{text!r} is not a valid duration")
    return seconds
