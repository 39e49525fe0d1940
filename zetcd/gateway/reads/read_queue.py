"""Schedules reads round-robin, first across connections and then within each connection.

The scheduler also limits the total memory used by reads. Memory is considered *short* once half of
`read-memory-bytes-max` is in use. At that point, only the largest read may allocate more, and the others must wait for
it.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Final

from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.turn import Slices
from zetcd.messages.kv import RangeResponse

#: Delay before retrying a blocked read.
RETRY_SECONDS: Final = 0.01
#: Reads that use less memory than this never have to wait for memory.
_SMALL_BYTES: Final = 32 * 1024


class RunningRead:
    """The state of a read that is being executed incrementally."""

    def __init__(self, pending: Pending, connection: int) -> None:
        self.pending = pending
        self.connection = connection
        #: The read's remaining steps, or None if the read must be started or restarted.
        self.slices: Slices | None = None
        #: A partial response that the client was not ready to receive.
        self.part: RangeResponse | None = None
        self.has_sent = False
        self.starts_count = 0
        self.held_bytes = 0
        #: Whether the read has used a lot of memory before and is therefore expected to do so again.
        self.is_large = False
        #: The time at which the read will be retried, or 0 if the read is not waiting.
        self.retry_at = 0.0
        #: The number of bytes that the client had consumed when this read was last paused, and when it last changed.
        self.consumed_bytes = -1
        self.consumed_at = 0.0
        #: The auth revision at which the read was authorized.
        self.auth_revision = 0


class ReadQueue:
    """A gateway's queue of unfinished reads.

    Invariant: each key in ``_lanes`` appears exactly once in ``_order``, and no lane is empty.
    """

    def __init__(self, memory_bytes_max: int) -> None:
        """Create an empty queue. ``memory_bytes_max`` limits the total memory used by all reads except the largest."""
        self._memory_bytes_max = memory_bytes_max
        self._lanes: dict[int, deque[RunningRead]] = {}
        self._order: deque[int] = deque()
        #: Reads waiting to be retried, sorted by `RunningRead.retry_at`.
        self._waiting: OrderedDict[Pending, RunningRead] = OrderedDict()
        self._holders: dict[RunningRead, None] = {}
        self._largest: RunningRead | None = None
        self.held_bytes = 0

    def add(self, response: RunningRead) -> None:
        """Queue a read for its next step."""
        response.retry_at = 0.0
        lane = self._lanes.get(response.connection)
        if lane is None:
            lane = self._lanes[response.connection] = deque()
            self._order.append(response.connection)
        lane.append(response)

    def retry_later(self, response: RunningRead, now: float) -> None:
        """Queue a read to be retried after a short delay."""
        response.retry_at = now + RETRY_SECONDS
        self._waiting[response.pending] = response

    def resume(self, pending: Pending) -> None:
        """Requeue a waiting read before its retry is due."""
        if pending in self._waiting:
            self.add(self._waiting.pop(pending))

    def wake(self, now: float, answers_max: int) -> None:
        """Requeue the reads that are due for a retry."""
        while self._waiting and answers_max and self._retry_at() <= now:
            self.add(self._waiting.popitem(last=False)[1])
            answers_max -= 1

    def take(self) -> RunningRead | None:
        """Dequeue the next read. The caller must either requeue it or finish it."""
        if not self._order:
            return None
        connection = self._order.popleft()
        lane = self._lanes[connection]
        response = lane.popleft()
        if lane:
            self._order.append(connection)
        else:
            del self._lanes[connection]
        return response

    def wake_at(self) -> float:
        """Return the time at which the next read can run, or infinity if no reads are queued."""
        return 0.0 if self._order else self._retry_at()

    def _retry_at(self) -> float:
        return next(iter(self._waiting.values())).retry_at if self._waiting else float("inf")

    # --- memory -----------------------------------------------------------------------------------

    def hold(self, response: RunningRead, size: int) -> None:
        """Record a read's current memory usage. Pass 0 when the read finishes."""
        before, response.held_bytes = response.held_bytes, size
        self.held_bytes += size - before
        if size > _SMALL_BYTES:
            self._holders[response] = None
            response.is_large = True
            if self._largest is None or size > self._largest.held_bytes:
                self._largest = response
        elif before > _SMALL_BYTES:
            del self._holders[response]
            if response is self._largest:
                self._largest = max(self._holders, key=_held_by) if self._holders else None

    @property
    def is_memory_low(self) -> bool:
        """Whether memory is running low, in which case reads should flush their results early."""
        return self.held_bytes > self._memory_bytes_max // 2

    def must_wait(self, response: RunningRead, unsent_bytes: int) -> bool:
        """Return whether a read must wait before it uses more memory.

        ``unsent_bytes`` is the size of the finished responses that have not been sent yet.
        """
        if response.held_bytes <= _SMALL_BYTES:
            return False
        if unsent_bytes > self._memory_bytes_max // 2:
            return True
        return self.is_memory_low and response is not self._largest

    @property
    def is_largest_advancing(self) -> bool:
        """Whether the largest read is making progress, rather than waiting for its client."""
        return self._largest is not None and not self._largest.retry_at

    def is_over_limit(self, response: RunningRead) -> bool:
        """Whether a read must release its memory and wait, because too many reads have started at once."""
        others_bytes = self.held_bytes - (0 if self._largest is None else self._largest.held_bytes)
        is_too_much = others_bytes > self._memory_bytes_max
        return is_too_much and response.held_bytes > _SMALL_BYTES and response is not self._largest

    def needs_memory(self, response: RunningRead) -> bool:
        """Whether a large read must wait for memory to become available before it can start."""
        others_bytes = self.held_bytes - (0 if self._largest is None else self._largest.held_bytes)
        is_empty = response.held_bytes <= _SMALL_BYTES
        return response.is_large and is_empty and others_bytes > self._memory_bytes_max // 2


def _held_by(response: RunningRead) -> int:
    return response.held_bytes
