"""Finds the items whose registered prefix matches a key.

A search takes one lookup per distinct prefix length, regardless of the number of prefixes.
"""

from __future__ import annotations

from collections.abc import Mapping


class PrefixMap[Item]:
    """An immutable map from key prefixes to items. Create a new map when the items change.

    >>> items = PrefixMap({b"/a/": 1, b"/a/b/": 2, b"/c/": 3})
    >>> items.matching(b"/a/b/1")
    [1, 2]
    """

    __slots__ = ("_by_prefix", "_lengths")

    def __init__(self, by_prefix: Mapping[bytes, Item]) -> None:
        self._by_prefix = dict(by_prefix)
        self._lengths = sorted({len(prefix) for prefix in by_prefix})

    def values(self) -> list[Item]:
        return list(self._by_prefix.values())

    def matching(self, key: bytes) -> list[Item]:
        """Return the items whose prefix matches ``key``, shortest prefix first."""
        found: list[Item] = []
        for length in self._lengths:
            if length > len(key):
                break
            item = self._by_prefix.get(key[:length])
            if item is not None:
                found.append(item)
        return found
