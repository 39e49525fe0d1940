"""Tracks a watch's position, sequence numbers, credit and unread responses across reconnects.

Each watch has its own stream, so a stalled consumer does not delay other watches.

Invariants
    - ``next_revision`` is the first revision that may not have been received in full. A new stream resumes from that
      revision, so no events are lost or duplicated.
    - Fragmented responses are reassembled before the caller sees them.
    - Credit is granted only for responses that the caller has read, so a stream's backlog never exceeds its initial
      credit.
"""

from __future__ import annotations

from collections import deque
from typing import Final

import msgspec

from zetcd.common.scalars import Revision
from zetcd.errors import BY_TEXT, Compacted, WatchCanceled, ZetcdError
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.kv import Event
from zetcd.messages.watch import WatchCreateRequest, WatchCredit, WatchResponse

#: A stream's flow-control credit is replenished once half of the initial amount has been consumed.
CREDIT_MESSAGES_STEP: Final = WATCH_CREDIT_INITIAL[0] // 2
CREDIT_BYTES_STEP: Final = WATCH_CREDIT_INITIAL[1] // 2
#: The watch id that the server uses when it responds to a progress request.
_WHOLE_STREAM: Final = -1
_GRPC_STATUS: Final = " desc = "
#: The prefix of zetcd's own error messages. When such an error is sent over the etcd API, its detail is appended to the
#: message.
_OWN: Final = "zetcd: "


class WatchCompacted(Compacted):
    """Raised when a watch cannot continue because the revisions it needs have been compacted."""

    def __init__(self, compact_revision: Revision) -> None:
        super().__init__(f"the oldest revision that can be watched is {compact_revision}")
        self.number = Compacted.number
        #: The oldest revision from which a new watch can start.
        self.compact_revision = compact_revision


def error_of_cancel(response: WatchResponse) -> ZetcdError:
    """Return an error that describes why the server canceled a watch."""
    if response.compact_revision:
        return WatchCompacted(response.compact_revision)
    reason = response.cancel_reason.rpartition(_GRPC_STATUS)[2]
    known, detail = BY_TEXT.get(reason), ""
    if known is None and reason.startswith(_OWN):
        name, _, detail = reason.removeprefix(_OWN).partition(": ")
        known = BY_TEXT.get(_OWN + name)
    return known(detail) if known is not None else WatchCanceled(reason)


class WatchStream:
    """The client-side state of a watch. See the module docstring for its invariants."""

    __slots__ = (
        "_consumed_bytes",
        "_consumed_messages",
        "_expected_sequence",
        "_fragment_bytes",
        "_fragment_messages",
        "_fragments",
        "_has_internal_request",
        "_is_idle",
        "_queue",
        "created_revision",
        "error",
        "is_closed",
        "is_created",
        "is_progress_wanted",
        "last_error",
        "next_revision",
        "progress_requests_count",
        "refusals",
        "request",
        "stream_id",
        "waiter",
    )

    def __init__(self, request: WatchCreateRequest) -> None:
        """Create a watch that is not yet open. The stream id in ``request`` is ignored."""
        self.request = request
        #: The stream id, or 0 if the watch is not open on the current connection.
        self.stream_id = 0
        self.is_created = False
        self.is_closed = False
        #: The store's revision when the watch was first created.
        self.created_revision: Revision = 0
        self.next_revision: Revision = max(request.start_revision, 0)
        #: The error to raise once all earlier responses have been read.
        self.error: ZetcdError | None = None
        #: The error that interrupted the watch. It is kept until the server confirms a new stream.
        self.last_error: ZetcdError | None = None
        #: How many times the watch has been rejected for an outdated token since it was last open.
        self.refusals = 0
        #: Whether a progress request should be sent once the stream opens.
        self.is_progress_wanted = False
        #: The number of progress requests from the application that are still awaiting a response.
        self.progress_requests_count = 0
        #: True if nothing has been received since the last call to `is_progress_due`.
        self._is_idle = True
        #: Whether the watch has ever requested a progress notification automatically.
        self._has_internal_request = False
        #: The unread responses, as tuples of (stream id, messages, bytes, previous ``next_revision``, response).
        self._queue: deque[tuple[int, int, int, Revision, WatchResponse]] = deque()
        self._expected_sequence = 1
        self._fragments: list[Event] = []
        self._fragment_messages = 0
        self._fragment_bytes = 0
        self._consumed_messages = 0
        self._consumed_bytes = 0
        #: The object that the client uses to wake the reader when data is available.
        self.waiter: object = None

    # --- connections ------------------------------------------------------------------------------

    def open(self, stream_id: int) -> WatchCreateRequest:
        """Open a stream on a new connection, and return the request to send."""
        self.stream_id = stream_id
        self._expected_sequence = 1
        self._consumed_messages = self._consumed_bytes = 0
        request = self.request
        # Until the watch has been created, a start revision of 0 still means "start from now".
        start = self.next_revision if self.is_created else request.start_revision
        return msgspec.structs.replace(request, stream_id=stream_id, start_revision=start)

    def suspend(self, error: ZetcdError | None) -> None:
        """Record that the connection was lost. The server will resend any partially received response."""
        self.stream_id = 0
        self.last_error = error
        self._fragments = []
        self._fragment_messages = self._fragment_bytes = 0

    @property
    def can_open(self) -> bool:
        """Whether a new stream should be opened for this watch.

        This is true if the watch needs a stream and its backlog of unread responses is small enough.
        """
        is_wanted = not self.stream_id and not self.is_closed and self.error is None
        return is_wanted and len(self._queue) <= CREDIT_MESSAGES_STEP

    # --- server → queue ---------------------------------------------------------------------------

    def receive(self, response: WatchResponse, size: int) -> bool:
        """Process a response of ``size`` bytes. Return False if an earlier response was lost."""
        if response.sequence != self._expected_sequence:
            return False
        self._expected_sequence += 1
        if response.canceled:
            self.error = error_of_cancel(response)
        elif response.created:
            self._on_created(response)
            self._consume(1, size)
        else:
            self._on_delivered(response, size)
        return True

    def _on_created(self, response: WatchResponse) -> None:
        self.refusals = 0
        self.last_error = None
        if self.is_created:
            return
        self.is_created = True
        self.created_revision = response.header.revision
        if self.next_revision <= 0:
            self.next_revision = response.header.revision + 1

    def _on_delivered(self, response: WatchResponse, size: int) -> None:
        if response.fragment:
            self._fragments.extend(response.events)
            self._fragment_messages += 1
            self._fragment_bytes += size
            return
        messages = 1 + self._fragment_messages
        size += self._fragment_bytes
        if self._fragments:
            events = (*self._fragments, *response.events)
            response = msgspec.structs.replace(response, events=events)
            self._fragments = []
        self._fragment_messages = self._fragment_bytes = 0
        # Each response reports the revision up to which all events have been sent.
        before = self.next_revision
        self.next_revision = max(before, response.header.revision + 1)
        if response.watch_id == _WHOLE_STREAM and not response.events:
            if self._has_internal_request and not self.progress_requests_count:
                self._consume(messages, size)
                return
            self.progress_requests_count = max(self.progress_requests_count - 1, 0)
        self._is_idle = False
        self._queue.append((self.stream_id, messages, size, before, response))

    def is_progress_due(self) -> bool:
        """Return whether a progress request is due, meaning that the watch has been idle since the last call."""
        is_due = self._is_idle and self.is_created and not self._queue
        self._is_idle = True
        self._has_internal_request = self._has_internal_request or is_due
        return is_due

    # --- queue → application ------------------------------------------------------------------------

    def take(self) -> WatchResponse | None:
        """Return the next response, or None if there is none yet.

        Raises:
            ZetcdError: the watch has terminated and all of its responses have been read.
        """
        if not self._queue:
            if self.error is not None:
                raise self.error
            return None
        stream_id, messages, size, _, response = self._queue.popleft()
        if stream_id == self.stream_id:
            self._consume(messages, size)
        return response

    @property
    def is_readable(self) -> bool:
        """Whether a response is ready to be read or the watch has terminated."""
        return bool(self._queue) or self.error is not None or self.is_closed

    @property
    def unread_revision(self) -> Revision:
        """The first revision whose events have not all been returned by `take`."""
        return self._queue[0][3] if self._queue else self.next_revision

    def _consume(self, messages: int, size: int) -> None:
        self._consumed_messages += messages
        self._consumed_bytes += size

    def credit(self) -> WatchCredit | None:
        """Return the flow-control credit to grant, or None if no grant is needed yet."""
        messages, size = self._consumed_messages, self._consumed_bytes
        if not self.stream_id or self.error is not None:
            return None
        if messages < CREDIT_MESSAGES_STEP and size < CREDIT_BYTES_STEP:
            return None
        self._consumed_messages = self._consumed_bytes = 0
        return WatchCredit(self.stream_id, messages, size)
