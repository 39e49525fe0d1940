"""Tracks the position of each watcher on a stream, so that a restarted watch actor can resume from there.

Invariants
    - A watcher's ``next_revision``, adjusted for the stream's progress notifications, is the first revision that the
      client may not have fully received.
    - The recorded credit always equals the credit granted by the client minus the credit used so far.
    - ``unanswered`` either is empty or starts with a create request.
"""

from __future__ import annotations

from typing import Final

from zetcd.common.scalars import Revision, Term, WatchID
from zetcd.gateway.auth.identity import ANONYMOUS
from zetcd.gateway.watches.body import WatchBody
from zetcd.messages.auth import Caller
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import WatchForward, WatchRegister, WatchResume
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchResponse
from zetcd.messages.watch_feed import JoinsFragments

#: The watch id used in responses that apply to the entire stream.
WHOLE_STREAM: Final = -1


class Watcher:
    """The gateway's record of a watcher that it has requested from the watch actor."""

    __slots__ = (
        "auth_version",
        "caller",
        "first_live_revision",
        "is_canceling",
        "is_mid_revision",
        "is_revoked",
        "next_revision",
        "progress_count",
        "request",
    )

    def __init__(
        self, request: WatchCreateRequest, caller: Caller = ANONYMOUS, auth_version: int = 0
    ) -> None:
        """Create a watcher. Its start revision is unknown until the watch actor responds to ``request``."""
        self.request = request
        self.caller = caller
        #: The value of the permission change counter when the watcher was last authorized.
        self.auth_version = auth_version
        #: The revisions before this one are history, whose responses can have a header far beyond their last event.
        self.first_live_revision: Revision = 0
        self.next_revision: Revision = 0
        #: The stream's ``progress_count`` when the watcher was created. Only later progress notifications apply to it.
        self.progress_count = 0
        #: Whether some, but not all, fragments of ``next_revision`` have been sent.
        self.is_mid_revision = False
        #: Whether a request to cancel this watcher is waiting for a response from the watch actor.
        self.is_canceling = False
        #: Whether the client has been notified that this watcher was canceled. No further responses are delivered for
        #: it.
        self.is_revoked = False


class StreamPosition:
    """Tracks the requests and responses that one stream exchanges with the watch actor."""

    __slots__ = (
        "canceling_count",
        "credit_bytes",
        "credit_messages",
        "joins_fragments",
        "notified_revision",
        "outstanding",
        "progress_count",
        "progress_revision",
        "revision",
        "sequence",
        "stream_id",
        "watchers",
    )

    def __init__(self, stream_id: int) -> None:
        self.stream_id = stream_id
        self.joins_fragments = JoinsFragments.YES
        #: The sequence number of the most recent response.
        self.sequence = 0
        #: The highest revision seen in a response header so far.
        self.revision: Revision = 0
        self.credit_messages = WATCH_CREDIT_INITIAL[0]
        self.credit_bytes = WATCH_CREDIT_INITIAL[1]
        self.watchers: dict[WatchID, Watcher] = {}
        #: Outstanding create requests and any cancel requests sent after them, oldest first.
        self.outstanding: list[Watcher | WatchCancelRequest] = []
        self.canceling_count = 0
        #: The number of stream-wide progress notifications and position reports received so far.
        self.progress_count = 0
        #: The revision of the most recent one.
        self.progress_revision: Revision = 0
        #: The revision of the most recent stream-wide progress notification, which the client has received too.
        self.notified_revision: Revision = 0

    def all_watchers(self) -> list[Watcher]:
        """Return all watchers, including those that are being created."""
        creating = [each for each in self.outstanding if isinstance(each, Watcher)]
        return [*self.watchers.values(), *creating]

    def cancel(self, request: WatchCancelRequest) -> bool:
        """Record a cancel request. Return False if the watcher does not exist or is already being canceled."""
        if not self.outstanding:
            return self._cancel_known(request.watch_id)
        # The watcher to cancel cannot be identified until the earlier create requests have completed.
        self.outstanding.append(request)
        return True

    def _cancel_known(self, watch_id: WatchID) -> bool:
        watcher = self.watchers.get(watch_id)
        if watcher is None or watcher.is_canceling:
            return False
        watcher.is_canceling = True
        self.canceling_count += 1
        return True

    def delivered(self, body: WatchBody, body_bytes: int) -> Watcher | None:
        """Record a response and return its watcher. If the response has ``canceled`` set, the watcher is removed."""
        self.sequence = body.sequence
        self.credit_messages -= 1
        self.credit_bytes -= body_bytes
        revision = body.header.revision
        if revision > self.revision:  # noqa: PLR1730 - `max` costs more, for every event
            self.revision = revision
        if body.created:
            return self._on_created(body)
        if body.canceled:
            ended = self.watchers.pop(body.watch_id, None)
            if ended is not None and ended.is_canceling:
                self.canceling_count -= 1
            return ended
        watcher = self.watchers.get(body.watch_id)
        if watcher is not None:
            watcher.is_mid_revision = body.fragment
            if not body.fragment and revision >= watcher.next_revision:
                watcher.next_revision = revision + 1
        elif body.watch_id == WHOLE_STREAM:
            self.record_progress(revision)
            self.notified_revision = revision
        return watcher

    def record_progress(self, revision: Revision) -> None:
        """Record that the current watchers have been sent all events up to ``revision``."""
        self.progress_count += 1
        self.progress_revision = revision

    def limit_progress(self, revision: Revision) -> None:
        """Forget the progress beyond ``revision``, unless the client has already been told of it."""
        self.progress_revision = min(self.progress_revision, max(revision, self.notified_revision))

    def has_quiet_watcher(self, revision: Revision) -> bool:
        """Return whether a watcher has neither asked for progress nor received an event at ``revision`` or later.

        Such a watcher would resume at an old revision, which another member may have compacted.
        """
        revision = max(revision, self.revision)
        return not self.notified_revision and any(
            not each.request.progress_notify
            and each.next_revision <= max(revision, each.first_live_revision)
            for each in self.watchers.values()
        )

    def final_notifications(self, compact_revision: Revision, term: Term) -> list[WatchResponse]:
        """Return the progress notifications to send before the stream is closed.

        Some applications expect an event in every response. A client that has never asked for progress is therefore
        notified only if it would resume at or before ``compact_revision``.
        """
        if not self.can_resume:
            return []
        header = ResponseHeader(self.progress_revision, term)
        is_asking = self.notified_revision > 0
        ids = [
            watch_id
            for watch_id, each in self.watchers.items()
            if self._next_revision(each) > each.next_revision
            and not each.is_revoked
            and (
                is_asking
                or each.request.progress_notify
                or (compact_revision > 0 and each.next_revision <= compact_revision + 1)
            )
        ]
        if is_asking and ids and len(ids) == len(self.watchers):
            # Clients that ask by themselves keep this form from their application.
            ids = [WHOLE_STREAM]
        return [WatchResponse(header, self.sequence + at, each) for at, each in enumerate(ids, 1)]

    def _on_created(self, body: WatchBody) -> Watcher | None:
        unanswered = self.outstanding
        if not unanswered:
            return None
        watcher = unanswered.pop(0)
        assert isinstance(watcher, Watcher)
        if not body.canceled:
            watcher.next_revision = watcher.request.start_revision or body.header.revision + 1
            watcher.first_live_revision = max(watcher.next_revision, body.header.revision + 1)
            watcher.progress_count = self.progress_count
            self.watchers[body.watch_id] = watcher
        while unanswered and isinstance(first := unanswered[0], WatchCancelRequest):
            del unanswered[0]
            self._cancel_known(first.watch_id)
        return watcher

    @property
    def can_resume(self) -> bool:
        """Whether a restarted watch actor can resume this stream exactly where the previous one left off."""
        return not any(watcher.is_mid_revision for watcher in self.watchers.values())

    def resume(self, session_id: int, revision: Revision = 0) -> list[WatchRegister | WatchForward]:
        """Return the messages that restore this stream in a new watch actor. For ``revision``, see `WatchForward`."""
        watchers = self.watchers
        register = WatchRegister(
            session_id=session_id,
            stream_id=self.stream_id,
            next_sequence=self.sequence + 1,
            credit_messages=self.credit_messages,
            credit_bytes=self.credit_bytes,
            watchers=tuple(
                WatchResume(watcher.request, watch_id, self._next_revision(watcher))
                for watch_id, watcher in watchers.items()
            ),
            joins_fragments=self.joins_fragments,
        )
        requests: list[WatchCreateRequest | WatchCancelRequest] = [
            WatchCancelRequest(self.stream_id, watch_id)
            for watch_id, watcher in watchers.items()
            if watcher.is_canceling
        ]
        requests += [
            each.request if isinstance(each, Watcher) else each for each in self.outstanding
        ]
        revision = max(revision, self.revision)
        return [register, *(WatchForward(session_id, each, revision) for each in requests)]

    def _next_revision(self, watcher: Watcher) -> Revision:
        if watcher.progress_count == self.progress_count:
            return watcher.next_revision
        return max(watcher.next_revision, self.progress_revision + 1)
