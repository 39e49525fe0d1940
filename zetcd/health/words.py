"""Helpers that format names, numbers and times for use in health verdicts."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Final

from zetcd.health.verdict import MemberHealth
from zetcd.messages.request_text import printable

#: The last second of the year 9999. Certificates can legitimately use this as their expiry time.
_TIME_MAX: Final = 253_402_300_799


def label(member: MemberHealth) -> str:
    """Return a member's display name, falling back to its id."""
    return printable(member.name) or member.id


def join_names(members: Iterable[MemberHealth]) -> str:
    """Join the members' names in the form ``a, b and c``."""
    *first, last = map(label, members)
    return f"{', '.join(first)} and {last}" if first else last


def argument(member: MemberHealth, members: Sequence[MemberHealth]) -> str:
    """Return a member's name for use on a command line, or its id if the name is ambiguous."""
    name = member.name
    is_unique = sum(name in (each.name, each.id) for each in members) == 1
    is_usable = name and name.isprintable() and not name.startswith("-")
    return shlex.quote(name) if is_unique and is_usable else member.id


def pluralize(number: int, one: str, several: str) -> str:
    """Format a count followed by the appropriate singular or plural phrase."""
    return f"{number:,} {one if number == 1 else several}"


def timestamp(seconds: int) -> str:
    """Format a Unix time in seconds as an RFC 3339 timestamp."""
    moment = datetime.fromtimestamp(min(max(seconds, 0), _TIME_MAX), UTC)
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")


def milliseconds(number: float) -> str:
    """Format a duration in milliseconds, with one decimal place below 10 ms."""
    return f"{number:.1f} ms" if number < 10 else f"{number:,.0f} ms"


def mebibytes(size: float) -> str:
    """Format a byte count in MiB."""
    return f"{size / 2**20:,.1f} MiB"
