"""Page limits and request validation for listing key names, changes, leases and sizes.

A page is cut short if it would otherwise exceed a limit or the caller's budget. The response indicates where the next
page starts.
"""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.index_key import LONG_BYTES
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.core.mvcc.validation import INT64_MAX, check_lease_id
from zetcd.errors import EmptyKey, InvalidArgument
from zetcd.messages.browse import (
    ChildrenRequest,
    HistoryRequest,
    PageRequest,
    SearchRequest,
    SizesRequest,
)

ITEMS_DEFAULT: Final = 100
ITEMS_MAX: Final = 500
#: Maximum number of keys to count per prefix or lease.
COUNT_MAX: Final = 100
#: Work budget per step, in the units defined by `zetcd.core.mvcc.reading`.
STEP_WORK: Final = 1_000
#: Work budget for an entire page.
PAGE_WORK_MAX: Final = 4_000
#: Maximum page size. This keeps the JSON response under 50 KB, including base64 encoding and field names.
_PAGE_BYTES_MAX: Final = 32_000
_SEPARATOR_BYTES_MAX: Final = 8
_CONTAINS_BYTES_MAX: Final = 1_024

#: The (start, end) ranges that the caller may read, in ascending order. An end of None means no upper bound.
type Readable = list[tuple[bytes, bytes | None]]


class Page:
    """Tracks the remaining capacity of a page."""

    def __init__(self, limit: int, meter: Meter) -> None:
        """Create an empty page with room for at most ``limit`` items."""
        self._meter = meter
        self._items_max = limit or ITEMS_DEFAULT
        self._bytes_max = min(_PAGE_BYTES_MAX, meter.budget.response_bytes or _PAGE_BYTES_MAX)
        self._items = 0

    @property
    def bytes_left(self) -> int:
        """The number of bytes still available for items."""
        return self._bytes_max - self._meter.response_bytes

    def add(self, size: int) -> bool:
        """Reserve space for an item of the given size. Return False if the page is full.

        Raises:
            LimitReached: the first item alone exceeds the caller's budget.
        """
        if self._items and (self._items >= self._items_max or size > self.bytes_left):
            return False
        self._meter.charge_response(size)
        self._items += 1
        return True

    def visit(self) -> bool:
        """Count one scanned key against the caller's budget. Return False if the budget is used up."""
        if 0 < self._meter.budget.keys <= self._meter.keys:
            return False
        self._meter.charge_keys(1)
        return True


def check_page(request: PageRequest) -> None:
    """Validate the arguments of a page request.

    Raises:
        InvalidArgument: a number or a length is out of range.
        EmptyKey: a history request has no key.
    """
    if isinstance(request, SizesRequest):
        _check_number("length of separator", len(request.separator), _SEPARATOR_BYTES_MAX)
        _check_number("larger_than", request.larger_than, INT64_MAX)
        _check_start(request.start)
        return
    _check_number("limit", request.limit, ITEMS_MAX)
    if isinstance(request, SearchRequest):
        _check_number("revision", request.revision, INT64_MAX)
        _check_number("length of contains", len(request.contains), _CONTAINS_BYTES_MAX)
        _check_start(request.start)
    elif isinstance(request, ChildrenRequest):
        _check_number("revision", request.revision, INT64_MAX)
        _check_number("length of separator", len(request.separator), _SEPARATOR_BYTES_MAX)
    elif isinstance(request, HistoryRequest):
        _check_number("before", request.before, INT64_MAX)
        if not request.key:
            raise EmptyKey
    else:
        check_lease_id(request.start)
        _check_number("keys", request.keys, COUNT_MAX)


def _check_start(start: bytes) -> None:
    """Check that ``start`` is a well-formed ``next`` cursor, which is an index key followed by an index entry."""
    if start and not 0 < len(start) - ENTRY_BYTES <= LONG_BYTES:
        limit = f"0 or in {ENTRY_BYTES + 1}..{ENTRY_BYTES + LONG_BYTES}; use the 'next' value from the previous page"
        raise InvalidArgument(field="length of start", value=len(start), limit=limit)


def _check_number(field: str, value: int, highest: int) -> None:
    if not 0 <= value <= highest:
        raise InvalidArgument(field=field, value=value, limit=f"in 0..{highest}")
