"""Tells whether a page of the store is free, without reading the whole free list after each commit.

A free page often holds an earlier version of a page in use, which would pass every other check.

LMDB keeps one list of free pages for each commit, and changes the sequence of lists only at its ends. A commit appends
the pages that it has freed. It takes new pages from the oldest lists, and writes the rest of those back under their
keys. To follow a commit, it is therefore enough to read from each end up to the first list that is unchanged.

Invariant: a page is reported as free only after all lists have been read again, so that an intact store is never called
damaged because of what was remembered.
"""

from __future__ import annotations

from collections import deque

from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.pages import free_lists, last_page


class FreeSet:
    """The free pages of a file. It takes one byte for each page, and a copy of the free list."""

    __slots__ = ("_counts", "_descriptor", "_lists", "_meta", "_page_bytes")

    def __init__(self, descriptor: int, page_bytes: int) -> None:
        self._descriptor = descriptor
        self._page_bytes = page_bytes
        #: The meta page that the other fields belong to, or b"" if they are not valid.
        self._meta = b""
        #: The key and the page numbers of each list, oldest first.
        self._lists: deque[tuple[int, bytes]] = deque()
        #: The number of those lists that name each page.
        self._counts = bytearray()

    def contains(self, meta: bytes, number: int) -> bool:
        """Return whether a page is free in the state that ``meta`` describes, which an open transaction must hold.

        Raises:
            lmdb.CorruptedError: the free list is damaged.
        """
        if not self.is_listed(meta, number):
            return False
        self._meta = b""
        return self.is_listed(meta, number)

    def is_listed(self, meta: bytes, number: int) -> bool:
        """Like `contains`, but read only the lists that have changed since the last call."""
        if meta != self._meta:
            if not self._meta:
                self._lists.clear()
                self._counts.clear()
            self._meta = b""
            self._counts.extend(bytes(max(0, last_page(meta) + 1 - len(self._counts))))
            if self._follow_oldest(meta):
                self._follow_newest(meta)
            self._meta = meta
        return number < len(self._counts) and self._counts[number] != 0

    def _follow_oldest(self, meta: bytes) -> bool:
        """Update the lists before the first unchanged one, and return whether there is such a list."""
        lists = self._lists
        changed: list[tuple[int, bytes]] = []
        for key, numbers in free_lists(self._descriptor, meta, self._page_bytes, is_reversed=False):
            while lists and lists[0][0] < key:
                self._count(lists.popleft()[1], -1)
            is_known = bool(lists) and lists[0][0] == key
            if is_known and lists[0][1] == numbers:
                lists.extendleft(reversed(changed))
                return True
            self._replace(lists.popleft()[1] if is_known else b"", numbers)
            changed.append((key, numbers))
        while lists:
            self._count(lists.pop()[1], -1)
        lists.extend(changed)
        return False

    def _follow_newest(self, meta: bytes) -> None:
        """Update the lists after the last unchanged one."""
        lists = self._lists
        changed: list[tuple[int, bytes]] = []
        for key, numbers in free_lists(self._descriptor, meta, self._page_bytes, is_reversed=True):
            while lists and lists[-1][0] > key:
                self._count(lists.pop()[1], -1)
            is_known = bool(lists) and lists[-1][0] == key
            if is_known and lists[-1][1] == numbers:
                break
            self._replace(lists.pop()[1] if is_known else b"", numbers)
            changed.append((key, numbers))
        lists.extend(reversed(changed))

    def _replace(self, old: bytes, new: bytes) -> None:
        # LMDB usually takes pages from the end of a list.
        if old.startswith(new):
            self._count(old[len(new) :], -1)
        else:
            self._count(old, -1)
            self._count(new, 1)

    def _count(self, numbers: bytes, change: int) -> None:
        counts = self._counts
        try:
            for number in memoryview(numbers).cast("Q"):
                counts[number] += change
        except IndexError, ValueError:
            raise damage("the free list names a page too often, or one beyond the file") from None
