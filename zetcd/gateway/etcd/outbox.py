"""Holds outgoing messages until they are encoded and the client is ready for them. Their order is preserved.

The transport rejects a message if the stream's queue is full. A message that is slow to encode is queued as a *job*.
Jobs run in short steps, interleaved with the jobs of other calls, and only make progress while the client is reading.

Each producer of messages limits its own call's queue. Watches use flow-control credit, and range reads check for space
before sending. To limit the total across all calls, the outbox terminates the calls whose clients have gone the longest
without reading. Below that limit, a large response ends only if `CallTransport.consumed_bytes` stands still for
`Outbox.pause_seconds_max`. A read that waits for its client follows the same rule.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import Final

from zetcd.errors import ClientTooSlow, ZetcdError
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.transport.grpc import OK, GrpcStatus, SendResult
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX

#: An incremental task. Each step yields either bytes to send or its approximate cost in microseconds.
Job = Iterator[bytes | int]

#: Total work budget for all jobs per event loop iteration.
ITERATION_WORK_MAX: Final = 5_000
#: Maximum number of queued bytes across all streams.
STREAM_BYTES_MAX: Final = 256 * 1024 * 1024
#: If queued large responses exceed this total size, responses to stalled clients are dropped.
RESPONSE_BYTES_MAX: Final = 128 * 1024 * 1024
#: At that limit, a client is considered stalled if its queue has not moved for this long.
STALL_SECONDS: Final = 3.0
#: How often the outbox checks that the clients of large responses are reading.
_CHECK_SECONDS: Final = 1.0
#: The memory overhead of each queued job, in bytes.
_JOB_BYTES: Final = 512


class _QueuedOutput:
    """The output queued for a single call."""

    def __init__(self, now: float, *, are_parts: bool, is_response: bool) -> None:
        #: Queued messages and jobs, each paired with its size in bytes.
        self.items: deque[tuple[bytes | Job, int]] = deque()
        self.size = 0
        #: Whether the items are parts of a single message whose length prefix has already been sent.
        self.are_parts = are_parts
        #: Whether the items make up one large response.
        self.is_response = is_response
        #: The final status to send after the queued items, or None if the call remains open.
        self.status: GrpcStatus | None = None
        #: The last time that output was sent or a job made progress.
        self.progress_at = now
        #: The latest value of `CallTransport.consumed_bytes`, and when it was first seen.
        self.consumed_bytes = -1
        self.consumed_at = now


def _raise(_token: int, error: Exception) -> None:
    raise error


class Outbox:
    """Sends stream messages, queuing them when the transport's buffer is full.

    Invariants:
        - The output of each call is sent in order.
        - ``_due`` contains the calls that have a job at the front of their queue.
    """

    def __init__(
        self,
        transport: CallTransport,
        stream_bytes_max: int = STREAM_BYTES_MAX,
        *,
        dead_after_seconds: float = 0.0,
        on_defect: Callable[[int, Exception], None] = _raise,
        on_overflow: Callable[[int, ZetcdError], None] = _raise,
    ) -> None:
        """Create an empty outbox. Both callbacks must terminate the given call and remove it from the outbox."""
        self.transport = transport
        self._stream_bytes_max = stream_bytes_max
        #: A large response is dropped if its client has not read anything for this long.
        self.pause_seconds_max = max(dead_after_seconds, PAUSE_SECONDS_MAX)
        self._waiting: dict[int, _QueuedOutput] = {}
        self._due: dict[int, _QueuedOutput] = {}
        #: The calls in ``_waiting`` whose output is one message in parts.
        self._large: dict[int, _QueuedOutput] = {}
        self._check_at = 0.0
        self._now = 0.0
        self.stream_bytes = 0
        self.response_bytes = 0
        self.on_defect = on_defect
        self._on_overflow = on_overflow

    def is_full(self, token: int) -> bool:
        """Whether this call has queued output."""
        return token in self._waiting

    def bytes_of(self, token: int) -> int:
        """Return the size of this call's queued output."""
        waiting = self._waiting.get(token)
        return 0 if waiting is None else waiting.size

    def send(self, token: int, message: bytes) -> None:
        """Send a message, or queue it if the transport's buffer is full."""
        if token in self._waiting or self.transport.send(token, message) is SendResult.FULL:
            self._enqueue(
                self._waiting_of(token, are_parts=False, is_answer=False), message, len(message)
            )

    def send_part(self, token: int, part: bytes) -> None:
        """Send the next part of the current message, or queue it if the transport's buffer is full."""
        if token in self._waiting or self.transport.send_part(token, part) is SendResult.FULL:
            self._enqueue(self._waiting_of(token, are_parts=True, is_answer=False), part, len(part))

    def send_whole(self, token: int, parts: list[bytes]) -> None:
        """Send all parts of the current message and finish the call, which fails if its client stops reading."""
        for part in parts:
            self.send_part(token, part)
        self.finish(token)

    def send_later(self, token: int, job: Job, size: int) -> None:
        """Queue a job that produces messages. ``size`` is the job's memory usage."""
        self._enqueue_job(
            token, self._waiting_of(token, are_parts=False, is_answer=False), job, size
        )

    def respond_later(self, token: int, job: Job, size: int) -> None:
        """Queue a job that sends a unary response in parts and then finishes the call."""
        self._enqueue_job(token, self._waiting_of(token, are_parts=True, is_answer=True), job, size)

    def _waiting_of(self, token: int, are_parts: bool, is_answer: bool) -> _QueuedOutput:
        waiting = self._waiting.get(token)
        if waiting is None:
            waiting = _QueuedOutput(self._now, are_parts=are_parts, is_response=is_answer)
            self._waiting[token] = waiting
            if are_parts:
                self._large[token] = waiting
        return waiting

    def _enqueue_job(self, token: int, waiting: _QueuedOutput, job: Job, size: int) -> None:
        if not waiting.items:
            self._due[token] = waiting
        self._enqueue(waiting, job, size + _JOB_BYTES)

    def _enqueue(self, waiting: _QueuedOutput, item: bytes | Job, size: int) -> None:
        waiting.items.append((item, size))
        self._count(waiting, size)

    def _count(self, waiting: _QueuedOutput, size: int) -> None:
        waiting.size += size
        if waiting.is_response:
            self.response_bytes += size
        else:
            self.stream_bytes += size

    def finish(self, token: int, status: GrpcStatus = OK) -> None:
        """Finish a call once its queued output has been sent."""
        waiting = self._waiting.get(token)
        if waiting is None:
            self.transport.finish(token, status)
        elif waiting.status is None:
            waiting.status = status

    def send_waiting(self, token: int) -> bool:
        """Send as much queued output as the transport will accept, and return whether the queue is now empty."""
        waiting = self._waiting.get(token)
        if waiting is None:
            return True
        send = self.transport.send_part if waiting.are_parts else self.transport.send
        while waiting.items:
            item, size = waiting.items[0]
            if not isinstance(item, bytes):
                self._due[token] = waiting
                return False
            if send(token, item) is SendResult.FULL:
                return False
            waiting.progress_at = self._now
            waiting.items.popleft()
            self._count(waiting, -size)
        del self._waiting[token]
        self._large.pop(token, None)
        if waiting.status is not None:
            self.transport.finish(token, waiting.status)
        return True

    def forget(self, token: int) -> None:
        """Drop the queued output of a call that has ended."""
        waiting = self._waiting.pop(token, None)
        if waiting is not None:
            self._count(waiting, -waiting.size)
            self._due.pop(token, None)
            self._large.pop(token, None)

    # --- once per event loop iteration ------------------------------------------------------------

    def advance(self, now: float) -> list[int]:
        """Run jobs for one event loop iteration, and return the calls whose queues have been emptied."""
        self._now = now
        emptied: list[int] = []
        work = 0
        while self._due and work < ITERATION_WORK_MAX:
            token = next(iter(self._due))
            try:
                work += self._step(self._due.pop(token))
                if self.send_waiting(token):
                    emptied.append(token)
            except Exception as error:
                self.on_defect(token, error)
        if self.stream_bytes > self._stream_bytes_max or self.response_bytes > RESPONSE_BYTES_MAX:
            self._shed(now)
        if self._large and now >= self._check_at:
            self._end_stalled(now)
        return emptied

    def _end_stalled(self, now: float) -> None:
        self._check_at = now + _CHECK_SECONDS
        for token, waiting in list(self._large.items()):
            consumed_bytes = self.transport.consumed_bytes(token)
            if consumed_bytes != waiting.consumed_bytes:
                waiting.consumed_bytes = consumed_bytes
                waiting.consumed_at = now
            elif now - max(waiting.consumed_at, waiting.progress_at) > self.pause_seconds_max:
                detail = f"the client has read nothing for {self.pause_seconds_max:g} s"
                self._on_overflow(token, ClientTooSlow(detail))

    def _step(self, waiting: _QueuedOutput) -> int:
        """Run one step of a call's first job, and return the cost of that step."""
        job, size = waiting.items[0]
        assert not isinstance(job, bytes)
        result = next(job, None)
        waiting.progress_at = self._now
        if result is None:
            waiting.items.popleft()
            self._count(waiting, -size)
        elif isinstance(result, bytes):
            waiting.items.appendleft((result, len(result)))
            self._count(waiting, len(result))
            return 2 + len(result) // 1_000
        else:
            return 1 + result
        return 1

    def _shed(self, now: float) -> None:
        """Terminate calls, longest stalled first, until a quarter of the outbox's capacity is free."""
        is_over = self.stream_bytes > self._stream_bytes_max
        for moved_at, token in sorted([(each.progress_at, t) for t, each in self._waiting.items()]):
            waiting = self._waiting.get(token)
            if waiting is None:
                continue
            if waiting.is_response:
                limit = RESPONSE_BYTES_MAX
                must_end = self.response_bytes > limit and now - moved_at > STALL_SECONDS
            else:
                limit = self._stream_bytes_max
                must_end = is_over and self.stream_bytes > limit * 3 // 4
            if must_end:
                detail = f"{waiting.size} bytes are queued for this call; the combined limit for all calls is {limit}"
                self._on_overflow(token, ClientTooSlow(detail))

    @property
    def has_jobs(self) -> bool:
        """Whether any jobs are ready for `advance` to run."""
        return bool(self._due)

    @property
    def waiting_count(self) -> int:
        """The number of calls with queued output."""
        return len(self._waiting)
