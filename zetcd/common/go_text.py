r"""Go-compatible formatting and parsing of strings, numbers, durations, sizes and errors.

>>> quote(b"a\n\xff\x00"), unquote('"a\\n\\xff\\x00"')
('"a\\n\\xff\\x00"', b'a\n\xff\x00')
"""

from __future__ import annotations

import os
import re
from typing import Final

from zetcd.common import durations

_SHORT: Final = {
    "\a": r"\a",
    "\b": r"\b",
    "\f": r"\f",
    "\n": r"\n",
    "\r": r"\r",
    "\t": r"\t",
    "\v": r"\v",
    "\\": r"\\",
    '"': r"\"",
}
_LETTERS: Final = {
    "a": 7,
    "b": 8,
    "f": 12,
    "n": 10,
    "r": 13,
    "t": 9,
    "v": 11,
    "\\": 92,
    "'": 39,
    '"': 34,
}
_ESCAPE: Final = re.compile(
    r"""\\(?:(?P<letter>[abfnrtv\\'"])|x(?P<hex>[0-9A-Fa-f]{2})|(?P<octal>[0-7]{3})"""
    r"""|u(?P<short>[0-9A-Fa-f]{4})|U(?P<long>[0-9A-Fa-f]{8}))"""
)
#: The syntax of an integer in each base. With base 0, a prefix selects the base. A leading zero alone does not.
_NUMBER: Final = {
    0: r"(?ai)[+-]?(0x(_?[0-9a-f])+|0b(_?[01])+|0o(_?[0-7])+|[0-9](_?[0-9])*)",
    10: r"[+-]?[0-9]+",
    16: r"[+-]?[0-9A-Fa-f]+",
}
#: The maximum number of characters in a numeric string, including leading zeros.
_DIGITS_MAX: Final = 100
_SIZES: Final = ("B", "kB", "MB", "GB", "TB", "PB", "EB")


def text_bytes(text: str) -> bytes:
    """Convert text from the command line or stdin back to the original bytes."""
    return text.encode("utf-8", "surrogateescape")


def quote(value: bytes | str) -> str:
    """Quote ``value`` the way Go's ``%q`` verb does."""
    text = value if isinstance(value, str) else value.decode("utf-8", "surrogateescape")
    return '"' + "".join(map(_quote_character, text)) + '"'


def _quote_character(character: str) -> str:
    short = _SHORT.get(character)
    if short is not None:
        return short
    if character.isprintable():
        return character
    code = ord(character)
    if 0xDC80 <= code <= 0xDCFF:  # A byte that is not valid UTF-8.
        return f"\\x{code - 0xDC00:02x}"
    if code < 0x80:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def unquote(text: str) -> bytes:
    """Parse a Go string literal enclosed in double quotes or backquotes.

    Raises:
        ValueError: the text is not a valid quoted string.
    """
    if len(text) < 2 or text[0] != text[-1] or text[0] not in '"`':
        raise ValueError(f"not a quoted string: {text}")
    inner = text[1:-1]
    if text[0] == "`":
        if "`" in inner:
            raise ValueError(f"not a quoted string: {text}")
        return text_bytes(inner)
    value = bytearray()
    position = 0
    while position < len(inner):
        character = inner[position]
        if character == "\\":
            match = _ESCAPE.match(inner, position)
            if match is None:
                raise ValueError(f"unknown escape sequence in {text}")
            value += _unescape(match)
            position = match.end()
            continue
        if character in '"\n':
            raise ValueError(f"not a quoted string: {text}")
        value += text_bytes(character)
        position += 1
    return bytes(value)


def _unescape(match: re.Match[str]) -> bytes:
    if match["letter"]:
        return bytes((_LETTERS[match["letter"]],))
    if match["hex"]:
        return bytes((int(match["hex"], 16),))
    if match["octal"]:
        value = int(match["octal"], 8)
        if value > 255:
            raise ValueError(f"octal escape {match[0]} is out of range for a byte")
        return bytes((value,))
    code = int(match["short"] or match["long"], 16)
    if code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
        raise ValueError(f"{match[0]} is not a valid Unicode character")
    return chr(code).encode()


def parse_int(text: str, base: int = 10) -> int:
    """Parse a signed 64-bit integer.

    Raises:
        ValueError: the text is not a valid integer. The message matches the one from Go's ``strconv.ParseInt``.
    """
    return _parse_integer("ParseInt", text, base, low=-(1 << 63), high=(1 << 63) - 1)


def parse_uint(text: str, base: int = 10) -> int:
    """Parse an unsigned 64-bit integer, raising the same errors as `parse_int`."""
    return _parse_integer("ParseUint", text, base, low=0, high=(1 << 64) - 1)


def _parse_integer(function: str, text: str, base: int, *, low: int, high: int) -> int:
    # Check the syntax first, because int() also accepts whitespace, underscores and non-ASCII digits.
    reason = "invalid syntax"
    if re.fullmatch(_NUMBER[base], text) and not (low == 0 and text[0] in "+-"):
        base = base or (0 if re.search("[A-Za-z]", text) else 10)
        # Treat overlong numbers as out of range. Given thousands of digits, int() would fail with a different error
        # message.
        number = int(text, base) if len(text) <= _DIGITS_MAX else high + 1
        if low <= number <= high:
            return number
        reason = "value out of range"
    raise ValueError(f"strconv.{function}: parsing {quote(text)}: {reason}")


def parse_duration(text: str) -> float:
    """Convert a Go duration such as ``1m30s`` to seconds.

    Raises:
        ValueError: the text is not a valid duration.
    """
    try:
        return durations.parse_duration(text)
    except ValueError:
        raise ValueError(f"invalid duration {quote(text)}") from None


def duration_text(seconds: float) -> str:
    """Format a duration the way Go does, for example ``1.5ms`` or ``2m3.5s``."""
    nanoseconds = round(seconds * 1e9)
    if nanoseconds < 1_000_000_000:
        for unit, size in (("ms", 1_000_000), ("µs", 1_000), ("ns", 1)):
            if nanoseconds >= size:
                return f"{_format_decimal(nanoseconds / size)}{unit}"
        return "0s"
    minutes, rest = divmod(nanoseconds, 60_000_000_000)
    hours, minutes = divmod(minutes, 60)
    text = f"{_format_decimal(rest / 1e9)}s"
    if hours:
        return f"{hours}h{minutes}m{text}"
    return f"{minutes}m{text}" if minutes else text


def _format_decimal(number: float) -> str:
    text = f"{number:.9f}".rstrip("0").rstrip(".")
    return text or "0"


def size_text(size: int) -> str:
    """Format a byte count the way etcdctl does, for example ``20 kB``."""
    if size < 10:
        return f"{size} B"
    value, power = float(size), 0
    while value >= 1000 and power < len(_SIZES) - 1:
        value /= 1000
        power += 1
    value = int(value * 10 + 0.5) / 10
    return f"{value:.0f} {_SIZES[power]}" if value >= 10 else f"{value:.1f} {_SIZES[power]}"


def os_error_text(error: OSError, call: str = "") -> str:
    """Format an OS error as Go does, for example ``open x: no such file or directory``.

    Args:
        error: The error to format. Its file name, if any, is included in the result.
        call: The name of the system call that failed, or an empty string if unknown.
    """
    if error.strerror is None:
        return str(error)
    file = error.filename
    name = os.fsdecode(file) if isinstance(file, str | bytes | os.PathLike) else ""
    what = " ".join(filter(None, (call, name)))
    reason = error.strerror.lower()
    return f"{what}: {reason}" if what else reason
