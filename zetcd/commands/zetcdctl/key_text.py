"""Reads a range of keys from arguments, and words the results of writes, for the fast path and the regular client."""

from __future__ import annotations

lazy from collections.abc import Sequence

from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.common.prefixes import FROM_KEY, end_of_prefix


def key_range(
    arguments: Sequence[bytes], usage: str, *, is_prefix: bool, is_from_key: bool
) -> tuple[bytes, bytes]:
    """Return the requested key and range_end. An empty key means the start of the key space."""
    if is_prefix and is_from_key:
        raise bad_arguments(
            "`--prefix` and `--from-key` cannot be set at the same time, choose one"
        )
    if not 1 <= len(arguments) <= 2:
        raise bad_arguments(usage)
    key = arguments[0]
    if len(arguments) == 2:
        if is_prefix or is_from_key:
            raise bad_arguments(
                "too many arguments, only accept one argument when `--prefix` or `--from-key` is set"
            )
        return key, arguments[1]
    if is_prefix:
        return key or b"\0", end_of_prefix(key)
    if is_from_key:
        return key or b"\0", FROM_KEY
    return key, b""


def put_lines(previous: Sequence[bytes] = ()) -> list[bytes]:
    """Return the simple output of ``put``. ``previous`` holds the lines of the replaced pair, if requested."""
    return [b"OK", *previous]


def delete_lines(count: int, previous: Sequence[bytes] = ()) -> list[bytes]:
    """Return the simple output of ``del``. ``previous`` holds the lines of the deleted pairs, if requested."""
    return [b"%d" % count, *previous]
