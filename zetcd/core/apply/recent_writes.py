"""Tracks recent write ids, so that a fence response can list which writes were executed.

The ids are kept in memory and can differ between members. They affect the response to a fence request, but never the
stored state.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.common.scalars import RequestID, Revision
from zetcd.messages.fence import WRITE_ID, WRITE_ID_BYTES, Fence

#: Size of one chunk of write ids.
CHUNK_BYTES: Final = 64 * 1024
#: Maximum number of chunks. Together they hold about 170,000 write ids.
CHUNKS_MAX: Final = 64
#: Maximum number of write ids to visit when processing the fences in a single log entry.
_ENTRY_WORK_MAX: Final = 16_384
#: The fixed cost of searching one chunk, expressed as an equivalent number of write ids visited.
_CHUNK_WORK: Final = 64


class RecentWrites:
    """The ids of recently executed writes, stored in chunks."""

    def __init__(self, revision: Revision, *, is_first: bool) -> None:
        """Start tracking writes at ``revision``.

        ``is_first`` indicates that nothing has been executed on this store before.
        """
        self._current = bytearray()
        #: The chunks, oldest first, each paired with its starting revision. A search runs backward and stops at the
        #: first chunk that was started before the write was sent.
        self._chunks: deque[tuple[Revision, bytearray]] = deque(maxlen=CHUNKS_MAX)
        self._chunks.append((-1 if is_first else revision, self._current))
        self._work_left = _ENTRY_WORK_MAX

    def add(self, write_ids: bytes, revision: Revision) -> None:
        """Record the ids of writes that were just executed. ``revision`` is the resulting store revision."""
        self._current += write_ids
        if len(self._current) >= CHUNK_BYTES:
            self._current = bytearray()
            self._chunks.append((revision, self._current))

    def begin_entry(self) -> None:
        """Reset the search budget for the next log entry."""
        self._work_left = _ENTRY_WORK_MAX

    def executed(self, fence: Fence) -> tuple[RequestID, ...] | None:
        """Return the sorted ids of the executed writes covered by ``fence``, or None if they are unknown."""
        if not fence.first_id or fence.revision <= self._chunks[0][0]:
            return None
        found: list[RequestID] = []
        for revision, chunk in reversed(self._chunks):
            self._search(chunk, fence, found)
            if self._work_left <= 0:
                return None
            if revision < fence.revision:
                break
        return tuple(sorted(found))

    def _search(self, chunk: bytearray, fence: Fence, found: list[RequestID]) -> None:
        self._work_left -= _CHUNK_WORK
        session = fence.session.to_bytes(8, "big")
        at = -1
        while self._work_left > 0 and (at := chunk.find(session, at + 1)) >= 0:
            self._work_left -= 1
            if at % WRITE_ID_BYTES == 0:
                request_id = WRITE_ID.unpack_from(chunk, at)[2]
                if fence.first_id <= request_id <= fence.last_id:
                    found.append(request_id)


def without(write_ids: bytes, positions: list[int]) -> bytes:
    """Return ``write_ids`` with the ids at ``positions`` removed.

    ``positions`` must be in ascending order.
    """
    parts: list[bytes] = []
    start = 0
    for position in positions:
        parts.append(write_ids[start : position * WRITE_ID_BYTES])
        start = (position + 1) * WRITE_ID_BYTES
    return b"".join([*parts, write_ids[start:]])
