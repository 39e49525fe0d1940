"""Parses flag values using Go syntax.

Error messages match those of Go and etcd. This module performs no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final
from urllib.parse import urlsplit

from zetcd.commands.etcd.flags import LISTS, Flag, FlagType
from zetcd.common import go_text
from zetcd.config.urls import CLIENT_SCHEMES

#: The value of a flag: a string, a number, a boolean, a duration in seconds, or a list.
Value = str | bool | int | float | tuple[str, ...]

PEER_SCHEMES: Final = (*CLIENT_SCHEMES, "tcp")
_TRUE: Final = ("1", "t", "T", "TRUE", "true", "True")
_FALSE: Final = ("0", "f", "F", "FALSE", "false", "False")
_NANOSECONDS: Final = 1e-9
_INTEGER: Final = re.compile(r"[+-]?(0[xX][0-9a-fA-F_]+|0[oO]?[0-7_]*|0[bB][01_]+|[1-9][0-9_]*)")
_INT_MAX: Final = 2**63 - 1
_UINT_MAX: Final = 2**64 - 1
_UINT32_MAX: Final = 2**32 - 1


def parse(flag: Flag, text: str) -> Value:
    """Parse ``text`` as the value of a flag.

    Raises:
        ValueError: the value is invalid. The message matches the one from Go's flag package.
    """
    value = _PARSERS[flag.kind](text)
    if flag.choices and value not in flag.choices:
        raise ValueError(f'invalid value "{text}"')
    return value


def default_of(flag: Flag) -> Value:
    """Return etcd's default value for a flag."""
    if flag.kind in LISTS and not flag.default:
        return ()
    return parse(flag, flag.default)


def parse_bool(text: str) -> bool:
    """Parse a boolean as Go does."""
    if text in _TRUE:
        return True
    if text in _FALSE:
        return False
    raise ValueError("parse error")


def parse_duration(text: str) -> float:
    """Parse a Go duration string with an optional sign, and return the number of seconds."""
    is_negative = text.startswith("-")
    try:
        seconds = go_text.parse_duration(text[1:] if text.startswith(("+", "-")) else text)
    except ValueError:
        raise ValueError("parse error") from None
    return -seconds if is_negative else seconds


def seconds_of_nanoseconds(count: int) -> float:
    """Convert a YAML duration from nanoseconds to seconds."""
    return count * _NANOSECONDS


def _parse_integer(text: str, low: int, high: int) -> int:
    if not _INTEGER.fullmatch(text) or (low == 0 and text[:1] in "+-"):
        raise ValueError("parse error")
    try:
        # Go treats a number with a leading zero as octal, whereas Python requires a 0o prefix.
        is_octal = re.fullmatch(r"[+-]?0[0-7_]+", text) is not None
        value = int(text, 8 if is_octal else 0)
    except ValueError:
        raise ValueError("parse error") from None
    if not low <= value <= high:
        raise ValueError("value out of range")
    return value


def _parse_strings(text: str) -> tuple[str, ...]:
    return tuple(text.split(",")) if text else ()


def parse_urls(text: str, schemes: Sequence[str] = CLIENT_SCHEMES) -> tuple[str, ...]:
    """Parse comma-separated URLs, sorting and deduplicating them as etcd does.

    Raises:
        ValueError: a URL is invalid. The message matches etcd's.
    """
    if not text:
        return ()
    urls = [each.strip() for each in text.split(",")]
    for url in urls:
        check_url(url, schemes)
    return tuple(sorted(dict.fromkeys(urls)))


def check_url(url: str, schemes: Sequence[str] = CLIENT_SCHEMES) -> None:
    """Check that a URL either has the form ``scheme://host:port`` or refers to a Unix socket."""
    scheme, separator, rest = url.partition("://")
    if not separator or scheme not in schemes:
        raise ValueError(f"URL scheme must be http, https, unix, or unixs: {url}")
    if scheme in ("unix", "unixs"):
        if not rest:
            raise ValueError(f'URL address does not have the form "host:port": {url}')
        return
    parts = urlsplit(url)
    try:
        port = parts.port
    except ValueError:
        port = None
    if port is None or ":" not in parts.netloc:
        raise ValueError(f'URL address does not have the form "host:port": {url}')
    if parts.path not in ("", "/"):
        raise ValueError(f"URL must not contain a path: {url}")


_PARSERS: Final[dict[FlagType, Callable[[str], Value]]] = {
    FlagType.STRING: str,
    FlagType.BOOL: parse_bool,
    FlagType.INT: lambda text: _parse_integer(text, -_INT_MAX - 1, _INT_MAX),
    FlagType.UINT: lambda text: _parse_integer(text, 0, _UINT_MAX),
    FlagType.UINT32: lambda text: _parse_integer(text, 0, _UINT32_MAX),
    FlagType.DURATION: parse_duration,
    FlagType.URLS: parse_urls,
    FlagType.PEER_URLS: lambda text: parse_urls(text, PEER_SCHEMES),
    FlagType.STRINGS: _parse_strings,
}
