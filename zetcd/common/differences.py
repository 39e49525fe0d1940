"""Compares the keys that a store should have with those that it has, by merging two sorted streams.

The merge holds one key of each stream at a time, and has no side effects.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import IntEnum
from typing import Protocol


class StoredKey(Protocol):
    """The part of a key that the comparison reads."""

    @property
    def key(self) -> bytes: ...

    @property
    def value(self) -> bytes: ...

    @property
    def lease(self) -> int: ...


class Difference(IntEnum):
    """What it takes to make a key what it should be. A key with a lease belongs to the lease's owner."""

    #: The key is right, or its presence and value are up to its owner.
    NONE = 0
    CREATE = 1
    CHANGE = 2
    DELETE = 3
    #: The key differs, but should have a lease, so it would be written without an owner.
    WANTS_LEASE = 4
    #: The key should be permanent, but has a lease. Even with the right value, it will vanish.
    HAS_LEASE = 5


def paired[T: StoredKey](
    wanted: Iterable[T], present: Iterable[T]
) -> Iterator[tuple[bytes, T | None, T | None]]:
    """Yield each key of either stream in order, with its wanted and its present state.

    Raises:
        ValueError: a stream is not strictly ascending. The pairs before the error may be wrong.
    """
    lefts, rights = iter(wanted), iter(present)
    left, right = next(lefts, None), next(rights, None)
    while True:
        if left is not None and (right is None or left.key < right.key):
            yield left.key, left, None
            left = _after(left, lefts)
        elif right is None:
            return
        elif left is None or right.key < left.key:
            yield right.key, None, right
            right = _after(right, rights)
        else:
            yield left.key, left, right
            left, right = _after(left, lefts), _after(right, rights)


def _after[T: StoredKey](last: T, stream: Iterator[T]) -> T | None:
    following = next(stream, None)
    if following is not None and following.key <= last.key:
        raise ValueError(f"the key {following.key!r} follows {last.key!r}")
    return following


def difference_of(wanted: StoredKey | None, present: StoredKey | None) -> Difference:
    """Classify one of the pairs that `paired` yields."""
    if wanted is None:
        return Difference.NONE if present is None or present.lease else Difference.DELETE
    if present is None:
        return Difference.WANTS_LEASE if wanted.lease else Difference.CREATE
    if present.lease:
        return Difference.NONE if wanted.lease else Difference.HAS_LEASE
    if wanted.lease:
        return Difference.WANTS_LEASE
    return Difference.NONE if wanted.value == present.value else Difference.CHANGE
