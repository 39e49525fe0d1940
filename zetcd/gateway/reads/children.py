"""Lists one level of the key hierarchy.

The keys under each child prefix are counted up to a limit, and the rest are skipped.
"""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX, TO_END
from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.reading import SCANNED_KEYS_PER_WORK, ReadContext
from zetcd.core.watch.interval import prefix_end
from zetcd.gateway.reads.pages import COUNT_MAX, PAGE_WORK_MAX, STEP_WORK, Page, Readable
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.messages.browse import Child, ChildrenRequest, ChildrenResponse

#: Number of bytes that each child adds to the page size, in addition to its key.
_CHILD_BYTES: Final = 32


def prefix_of(key: bytes, parent: bytes, separator: bytes) -> bytes:
    """Return the child prefix of ``parent`` that contains ``key``, or b"" if the key is a direct child.

    >>> prefix_of(b"a/b/c", b"a/", b"/"), prefix_of(b"a/b", b"a/", b"/"), prefix_of(b"/registry/pods", b"", b"/")
    (b'a/b/', b'', b'/registry/')
    """
    if not separator:
        return b""
    start = len(parent)
    while not parent and key.startswith(separator, start):
        # Leading separators are treated as part of the first path component.
        start += len(separator)
    found = key.find(separator, start)
    return b"" if found < 0 else key[: found + len(separator)]


def list_children(
    iteration: ReadIteration, request: ChildrenRequest, meter: Meter, readable: Readable
) -> Slices:
    """List one page of a prefix's children. All steps read the same revision."""
    header = iteration.header()
    reading = ReadContext(iteration.memory_bytes_max)
    reading.revision = request.revision or header.revision
    listing = _Listing(request, Page(request.limit, meter), readable, reading)
    work = 0
    while True:
        iteration.view.resolve_revision(reading.revision)
        reading.view = iteration.view
        reading.work = 0
        while not listing.is_done and reading.work < STEP_WORK:
            listing.advance(may_stop=work + reading.work >= PAGE_WORK_MAX)
        if listing.is_done:
            response = ChildrenResponse(header, tuple(listing.children), listing.next)
            yield Slice(reading.work, response, is_last=True)
            return
        work += reading.work
        yield Slice(reading.work, held_bytes=reading.held_bytes)


class _Listing:
    """Builds one page of a prefix's children."""

    def __init__(
        self, request: ChildrenRequest, page: Page, readable: Readable, reading: ReadContext
    ) -> None:
        self._request = request
        self._page = page
        self._readable = readable
        self._reading = reading
        wanted = request.prefix + request.beginning
        self._end = prefix_end(wanted)
        self._first = max(wanted, request.start, b"\0")
        self.children: list[Child] = []
        self.next = b""
        #: The child prefix whose keys are being counted. It has not been added to the page yet.
        self._prefix = b""
        self._count = 0
        self._scan: KeyScan | None = None
        #: The lower and upper bounds of the key range being scanned.
        self._low = self._high = b""
        self._seek(self._first)

    @property
    def is_done(self) -> bool:
        return self._scan is None

    def advance(self, *, may_stop: bool) -> None:
        """Process the next batch of keys.

        If ``may_stop`` is set and the scan has made progress, finish the page instead.
        """
        scan = self._scan
        assert scan is not None
        if scan.is_done:
            self._seek(self._high, is_end=self._high == TO_END)
            return
        if may_stop and (place := self._position(scan)) > self._first:
            self._stop(place)
            return
        found = scan.take(COUNT_MAX + 1)
        self._reading.work += len(found) // SCANNED_KEYS_PER_WORK
        for key, _ in found:
            self._take(key)
            if self._scan is not scan:
                return

    def _position(self, scan: KeyScan) -> bytes:
        """Return the key from which a new scan could resume, or b"" if there is currently no such key."""
        place = scan.next_index_key
        if place is None:
            return b""
        if len(place) > PLAIN_BYTES_MAX + 1:
            # This index key is the hashed form of a long key. All keys with its prefix have already been scanned.
            place = prefix_end(place[:PLAIN_BYTES_MAX])
        return b"" if place == TO_END else max(place, self._low)

    def _take(self, key: bytes) -> None:
        if not self._page.visit():
            self._stop(key)
        elif self._prefix and key.startswith(self._prefix):
            if self._count < COUNT_MAX:
                self._count += 1
            else:
                behind = prefix_end(self._prefix)
                self._close(is_partial=True)
                self._seek(behind, is_end=behind == TO_END)
        else:
            self._close()
            prefix = prefix_of(key, self._request.prefix, self._request.separator)
            if not self._page.add(len(prefix or key) + _CHILD_BYTES):
                self._stop(key)
            elif prefix:
                self._prefix = prefix
                self._count = 1
            else:
                self.children.append(Child(key))

    def _close(self, *, is_partial: bool = False) -> None:
        if self._prefix:
            self.children.append(Child(self._prefix, self._count, is_partial))
            self._prefix = b""

    def _seek(self, key: bytes, *, is_end: bool = False) -> None:
        """Start scanning the first readable range at or after ``key``. If there is none, the listing is complete."""
        for low, high in () if is_end else self._readable:
            low = max(low, key)
            ends = [each for each in (high, self._end) if each is not None and each != TO_END]
            if not ends or low < min(ends):
                self._low = low
                self._high = min(ends, default=TO_END)
                self._scan = KeyScan(self._reading, low, self._high)
                return
        self._close()
        self._scan = None

    def _stop(self, key: bytes) -> None:
        """End the page before ``key``, without splitting a child prefix across two pages."""
        if self._prefix and key.startswith(self._prefix):
            behind = prefix_end(self._prefix)
            key = b"" if behind == TO_END else behind
            self._close(is_partial=True)
        self._close()
        self.next = key
        self._scan = None
