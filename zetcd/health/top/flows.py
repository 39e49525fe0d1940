"""Aggregates traffic into flows by client and prefix.

Small flows are merged to limit the number of flows without changing the totals.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from heapq import nlargest
from typing import Final

from zetcd.messages.top import Flow, Usage

#: The user, address and prefix that identify a `Flow`.
Source = tuple[str | None, str | None, bytes]

#: Maximum length of a key prefix in bytes, and its maximum number of levels.
PREFIX_BYTES_MAX: Final = 128
_LEVELS_MAX: Final = 6
#: The number of transferred bytes that counts as one call when calculating load. Received bytes are weighted more
#: heavily, because every member has to write most of them.
_RECEIVED_BYTES_PER_CALL: Final = 1024
_SENT_BYTES_PER_CALL: Final = 16 * 1024

# Prefixes exclude NUL and newline, so that they can be passed as shell arguments.
_LEVELS: Final = re.compile(rb"/?(?:[^/\0\n]+/+){1,%d}" % _LEVELS_MAX)
_FIRST_WORD: Final = re.compile(rb"/?[^\0\n:_.\d-]*[:_.-]?")


def prefix_of(key: bytes) -> bytes:
    """Return the part of a key up to its last slash, or its first word if it contains no slash.

    >>> [prefix_of(key) for key in (b"/a/b/c", b"/a/", b"job-17", b"key17", b"17")]
    [b'/a/b/', b'/a/', b'job-', b'key', b'']
    """
    key = key[:PREFIX_BYTES_MAX]
    found = _LEVELS.match(key) or _FIRST_WORD.match(key)
    return found[0] if found else b""


def parent_of(prefix: bytes) -> bytes:
    """Return a prefix without its last level. The parent of a top-level prefix is empty."""
    found = _LEVELS.match(prefix.rstrip(b"/"))
    return found[0] if found else b""


def load_of(usage: Usage) -> float:
    """Return the load score used to rank users, addresses and prefixes. One unit is equivalent to one call."""
    sent_bytes = usage.sent_bytes + usage.backlog_bytes
    weighed = usage.received_bytes / _RECEIVED_BYTES_PER_CALL + sent_bytes / _SENT_BYTES_PER_CALL
    return usage.calls + usage.watchers + weighed


def add_usage(one: Usage, other: Usage) -> Usage:
    """Return the sum of two `Usage` values."""
    return Usage(
        calls=one.calls + other.calls,
        received_bytes=one.received_bytes + other.received_bytes,
        sent_bytes=one.sent_bytes + other.sent_bytes,
        watchers=one.watchers + other.watchers,
        backlog_bytes=one.backlog_bytes + other.backlog_bytes,
        revisions_behind=max(one.revisions_behind, other.revisions_behind),
        is_estimated=one.is_estimated or other.is_estimated,
        writes=one.writes + other.writes,
        reads=one.reads + other.reads,
    )


def add[K](table: dict[K, Usage], key: K, usage: Usage) -> None:
    """Add ``usage`` to the table row for ``key``."""
    known = table.get(key)
    table[key] = usage if known is None else add_usage(known, usage)


def sum_by_key[K](rows: Iterable[tuple[K, Usage]]) -> dict[K, Usage]:
    """Return the total usage for each key."""
    table: dict[K, Usage] = {}
    for key, usage in rows:
        add(table, key, usage)
    return table


def total_of(flows: Iterable[Flow]) -> Usage:
    """Return the total usage."""
    return sum_by_key((0, each.usage) for each in flows).get(0, Usage())


def top_writers[K](table: dict[K, Usage], count: int) -> list[K]:
    """Return up to ``count`` keys that have writes, those with the most first."""
    writers = [key for key, usage in table.items() if usage.writes]
    return nlargest(count, writers, key=lambda each: table[each].writes)


def merge_flows(table: dict[Source, Usage], flows_max: int) -> dict[Source, Usage]:
    """Merge flows until at most ``flows_max`` remain, without changing the totals.

    The heaviest flows, and those with the most writes, are left unchanged. The others are generalized by dropping one
    prefix level at a time, then the address, and finally the user. As a result, a client that spreads its load over
    many prefixes shows up as a single heavy flow.
    """
    while len(table) > flows_max:
        kept = set(nlargest(flows_max // 2, table, key=lambda each: load_of(table[each])))
        kept.update(top_writers(table, flows_max // 8))
        light = [each for each in table if each not in kept]
        depth = max(map(_depth, light))
        table = sum_by_key(
            (key if key in kept or _depth(key) < depth else _wider(key), usage)
            for key, usage in table.items()
        )
    return table


def _depth(source: Source) -> int:
    """Return how specific a source is. The most specific sources are merged first."""
    user, address, prefix = source
    if prefix:
        return 3 + min(prefix.count(b"/"), _LEVELS_MAX + 1)
    return (user is not None) + (address is not None)


def _wider(source: Source) -> Source:
    user, address, prefix = source
    if prefix:
        return user, address, parent_of(prefix)
    return (None if address is None else user), None, b""
