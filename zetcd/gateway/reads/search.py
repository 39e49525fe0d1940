"""Searches key names for a substring, one page at a time. Only the index is read, not the values."""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.reading import SCANNED_KEYS_PER_WORK
from zetcd.core.mvcc.revision import TOMBSTONE, decode_entry, entry_bound
from zetcd.core.mvcc.view import IndexHit
from zetcd.gateway.reads.pages import Page, Readable
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.gateway.reads.walk import STEP_WORK, IndexScan
from zetcd.messages.browse import FoundKey, SearchRequest, SearchResponse

#: Number of bytes that each match adds to the page size, in addition to its key.
_MATCH_OVERHEAD_BYTES: Final = 48


def search_keys(
    iteration: ReadIteration, request: SearchRequest, meter: Meter, readable: Readable
) -> Slices:
    """Return one page of search results."""
    iteration.view.resolve_revision(request.revision)
    walk = IndexScan(iteration, request.prefix, request.start, meter, readable)
    search = _Search(iteration, request, Page(request.limit, meter))
    yield from walk.steps(search.visit, has_history=False)
    # The requested revision may have been compacted during the scan.
    iteration.view.resolve_revision(request.revision)
    response = SearchResponse(
        iteration.header(), tuple(search.found), meter.keys, walk.next, walk.keys_left()
    )
    yield Slice(STEP_WORK, response, is_last=True)


class _Search:
    """Builds one page of search results."""

    def __init__(self, context: ReadIteration, request: SearchRequest, page: Page) -> None:
        self._context = context
        self._request = request
        self._page = page
        self.found: list[FoundKey] = []

    def visit(self, entries: list[IndexHit], _is_continued: bool) -> tuple[int, int]:
        """Add the matching keys to the page until it is full."""
        text, start = self._request.contains, len(self._request.prefix)
        matches = [at for at, (key, _) in enumerate(entries) if key.find(text, start) >= 0]
        work = len(entries) // SCANNED_KEYS_PER_WORK + len(matches)
        for at in matches:
            if (found := self._visible_state(*entries[at])) is not None:
                if not self._page.add(len(found.key) + _MATCH_OVERHEAD_BYTES):
                    return at, work
                self.found.append(found)
        return len(entries), work

    def _visible_state(self, key: bytes, newest: bytes) -> FoundKey | None:
        """Return a key's state at the requested revision, or None if the key should be omitted."""
        request, view = self._request, self._context.view
        entry: bytes | None = newest
        if request.revision and newest < entry_bound(request.revision):
            entry = view.index.seek_value(index_key(key), entry_bound(request.revision))
        if entry is None:
            return None
        revision, _, _, _, flags = decode_entry(entry)
        if not flags & TOMBSTONE:
            return FoundKey(key, revision)
        is_wanted = request.deleted and revision >= view.state.compact_revision
        return FoundKey(key, revision, is_deleted=True) if is_wanted else None
