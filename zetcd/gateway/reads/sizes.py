"""Computes key counts and byte totals for each child of a prefix, one page at a time.

Each child's keys are contiguous, so only the child currently being counted needs to be tracked in memory.
`zetcd.api.sizes` combines the results from multiple pages.
"""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.reading import BYTES_PER_WORK
from zetcd.core.mvcc.record import HEADER_BYTES
from zetcd.core.mvcc.revision import ENTRY_FLAGS, TOMBSTONE
from zetcd.core.mvcc.view import IndexHit
from zetcd.gateway.reads.children import prefix_of
from zetcd.gateway.reads.pages import ITEMS_MAX, Page, Readable
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.gateway.reads.walk import STEP_WORK, IndexScan
from zetcd.messages.browse import ChildSize, SizesRequest, SizesResponse

#: Number of bytes that each child adds to the page size, in addition to its key.
_CHILD_BYTES: Final = 96


def measure_children(
    iteration: ReadIteration, request: SizesRequest, meter: Meter, readable: Readable
) -> Slices:
    """Return one page of size statistics for the children of a prefix."""
    walk = IndexScan(iteration, request.prefix, request.start, meter, readable)
    sums = _Sums(iteration, request, Page(ITEMS_MAX, meter))
    yield from walk.steps(sums.visit, has_history=True)
    sums.close(is_last=True)
    keys, live_bytes, old_revisions, history_bytes = sums.total
    total = ChildSize(
        request.prefix,
        is_prefix=True,
        keys=keys,
        live_bytes=live_bytes,
        old_revisions=old_revisions,
        history_bytes=history_bytes,
    )
    response = SizesResponse(
        header=iteration.header(),
        total=total,
        children=tuple(sums.children),
        child_count=sums.child_count,
        next=walk.next,
        keys_left=walk.keys_left(),
    )
    yield Slice(STEP_WORK, response, is_last=True)


class _Sums:
    """Accumulates the children's sizes for one page."""

    def __init__(self, context: ReadIteration, request: SizesRequest, page: Page) -> None:
        self._context = context
        self._request = request
        self._page = page
        self.children: list[ChildSize] = []
        self.child_count = 0
        #: Running totals of (keys, live bytes, old revisions, history bytes). ``_before`` excludes the current child.
        self.total = self._before = (0, 0, 0, 0)
        #: The name of the child that is being counted, or empty if there is none.
        self._name = b""
        self._is_prefix = False
        self._is_full = False

    def visit(self, entries: list[IndexHit], is_continued: bool) -> tuple[int, int]:
        """Count entries until either the step's work budget is used up or the page has no room for another child."""
        record_of = self._context.view.record
        keys, live_bytes, old_revisions, history_bytes = self.total
        previous = entries[0][0] if is_continued else b""
        taken = work = 0
        for key, entry in entries:
            if not (key.startswith(self._name) if self._is_prefix else key == self._name):
                self.total = keys, live_bytes, old_revisions, history_bytes
                if not self._open(key):
                    break
            size = len(record_of(key, entry)) - HEADER_BYTES
            if key == previous or entry[ENTRY_FLAGS] & TOMBSTONE:
                old_revisions += 1
                history_bytes += size
            else:
                keys += 1
                live_bytes += size
            previous = key
            taken += 1
            work += 1 + size // BYTES_PER_WORK
            if work >= STEP_WORK:
                break
        self.total = keys, live_bytes, old_revisions, history_bytes
        return taken, work

    def _open(self, key: bytes) -> bool:
        """Start counting the child that contains ``key``, unless the page is full."""
        self.close()
        request = self._request
        if len(key) <= PLAIN_BYTES_MAX:
            prefix = prefix_of(key, request.prefix, request.separator)
        else:
            # The index is only sorted on this many leading bytes of each key, so longer names are truncated.
            head = key[: max(PLAIN_BYTES_MAX, len(request.prefix))]
            prefix = prefix_of(head, request.prefix, request.separator) or head
        name = prefix or key
        if self._is_full or (self.children and len(name) + _CHILD_BYTES > self._page.bytes_left):
            self._is_full = True
            return False
        self._name = name
        self._is_prefix = bool(prefix)
        self._before = self.total
        self.child_count += 1
        return True

    def close(self, *, is_last: bool = False) -> None:
        """Finish counting the current child.

        A page always lists its first and last child, because their keys may continue on adjacent pages.
        """
        if not self._name:
            return
        total, before = self.total, self._before
        size = total[1] - before[1] + total[3] - before[3]
        if is_last or not self.children or size > self._request.larger_than:
            self._page.add(len(self._name) + _CHILD_BYTES)
            numbers = [now - then for now, then in zip(total, before, strict=True)]
            self.children.append(ChildSize(self._name, self._is_prefix, *numbers))
        self._name = b""
        self._is_prefix = False
