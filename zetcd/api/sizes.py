"""Aggregates the paginated results of a `SizesRequest`, keeping only the largest children."""

from __future__ import annotations

from msgspec.structs import replace

from zetcd.messages.browse import ChildSize, SizesRequest, SizesResponse


def size_of(child: ChildSize) -> int:
    """Return a child's total size in bytes, including its history."""
    return child.live_bytes + child.history_bytes


def _add_sizes(one: ChildSize, other: ChildSize) -> ChildSize:
    return replace(
        one,
        keys=one.keys + other.keys,
        live_bytes=one.live_bytes + other.live_bytes,
        old_revisions=one.old_revisions + other.old_revisions,
        history_bytes=one.history_bytes + other.history_bytes,
    )


class LargestChildren:
    """Finds the largest children of a prefix.

    The caller repeatedly sends `request` and passes the response to `add`, until `request` is None.
    """

    def __init__(self, request: SizesRequest, limit: int) -> None:
        """Start at the first page and track the ``limit`` largest children. ``limit`` must be at least 1."""
        self.request: SizesRequest | None = request
        #: The totals across all children, including those that were discarded.
        self.total = ChildSize(request.prefix, is_prefix=True)
        self.child_count = 0
        self._limit = limit
        self._complete: list[ChildSize] = []
        #: The most recent child, if any. Its keys may continue on the next page.
        self._last: list[ChildSize] = []

    @property
    def children(self) -> list[ChildSize]:
        """The largest children seen so far, in descending order of size. Ties are sorted by key."""
        return self._largest(self._complete + self._last)

    def add(self, page: SizesResponse) -> None:
        """Add the page that the server returned for `request`."""
        assert self.request is not None
        self.total = _add_sizes(self.total, page.total)
        self.child_count += page.child_count
        children = [*self._last, *page.children]
        if self._last and page.children:
            last, first = children[:2]
            if (last.key, last.is_prefix) == (first.key, first.is_prefix):
                children[:2] = [_add_sizes(last, first)]
                self.child_count -= 1
        self._last = children[-1:]
        self._complete = self._largest(self._complete + children[:-1])
        smallest = size_of(self._complete[-1]) if len(self._complete) == self._limit else 0
        following = replace(self.request, start=page.next, larger_than=smallest)
        self.request = following if page.next else None

    def _largest(self, children: list[ChildSize]) -> list[ChildSize]:
        return sorted(children, key=size_of, reverse=True)[: self._limit]
