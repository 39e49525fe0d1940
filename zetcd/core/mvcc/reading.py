"""Defines the state shared by the steps of a read: the current view, work done and memory usage."""

from __future__ import annotations

from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.view import View

#: Number of bytes that count as one unit of work. A unit is the cost of reading one key-value pair, about 2 µs.
BYTES_PER_WORK: Final = 1_024
#: Number of index keys that can be scanned per unit of work.
SCANNED_KEYS_PER_WORK: Final = 4
#: The default memory limit for a sort.
SORT_BYTES_MAX: Final = 256 * 1024 * 1024


class ReadContext:
    """The state of a multi-step read. Each step may use a different transaction."""

    __slots__ = ("held_bytes", "is_sizing", "revision", "sort_bytes_max", "view", "work")

    def __init__(self, sort_bytes_max: int = SORT_BYTES_MAX) -> None:
        """Initialize the read. The caller must set ``view`` before each step."""
        self.view: View
        #: The revision to read, or None to read the latest state, including any changes in an open write transaction.
        self.revision: Revision | None = None
        #: Units of work done in the current step.
        self.work = 0
        #: The amount of memory retained between steps for sorting.
        self.held_bytes = 0
        #: Whether the caller needs only the sizes of the encoded keys, whose values may then be blank.
        self.is_sizing = False
        self.sort_bytes_max = sort_bytes_max
