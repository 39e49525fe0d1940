"""Relays watch requests and responses between clients and the watch actor. See the package docstring.

Invariants
    - Responses are delivered only for watchers that have been authorized since the most recent permission change.
    - Each incarnation of the watch actor receives a stream's requests exactly once and in order.
    - A stream never has more than `OUTSTANDING_MAX` outstanding requests, so the watch actor never has to drop a stream
      for having too many.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from zetcd.common.scalars import Revision, WatchID
from zetcd.core.mvcc.validation import INT64_MAX
from zetcd.errors import (
    LimitReached,
    RequestTooManyRequests,
    Stopped,
    TooManyWatches,
    Unhealthy,
    ZetcdError,
)
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.request_pipeline import RequestPipeline
from zetcd.gateway.watches.body import NO_EVENTS, decode_body
from zetcd.gateway.watches.position import Watcher
from zetcd.gateway.watches.session import QueuedRequest, Request, Stream, WatchSession, bytes_of
from zetcd.gateway.watches.unread import UnreadResponses
from zetcd.health.serving import Requirement
from zetcd.messages.auth import Caller
from zetcd.messages.codec import encode
from zetcd.messages.damage import Part
from zetcd.messages.node import WatchDelivery, WatchForward, WatchRegister, WatchSessionClosed
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCloseRequest,
    WatchCreateRequest,
    WatchCredit,
)
from zetcd.messages.watch_feed import WatchPositions, WatchRead

ToWatch = WatchForward | WatchRegister | WatchSessionClosed | WatchRead

#: Maximum number of requests handled per event loop iteration. This amounts to a few milliseconds of work.
REQUESTS_PER_ITERATION_MAX: Final = 128
#: Maximum number of requests to process from one stream before moving on to the next.
_REQUESTS_AT_ONCE: Final = 32
#: Maximum number of messages sent to the watch actor per event loop iteration.
MESSAGES_PER_ITERATION_MAX: Final = 512
#: Maximum number of outstanding create and cancel requests per stream. Additional requests remain queued.
OUTSTANDING_MAX: Final = 1_024
#: Maximum size of queued requests across all streams. If the limit is exceeded, the session with the most queued bytes
#: is terminated.
HELD_BYTES_MAX: Final = 256 * 1024 * 1024
#: Maximum number of watchers to reauthorize per event loop iteration after a permission change. Watchers that have
#: events to deliver are reauthorized immediately and do not count toward this limit.
AUTHORIZED_WATCHERS_MAX: Final = 256
#: How many election timeouts to wait for a read index. This leaves time for a failed election to be retried.
_ELECTION_TIMEOUTS: Final = 3
#: When a stream creates watchers in quick succession, at most this many of them wait for a read index.
RUN_CONFIRMED_MAX: Final = 3


class SharedReadIndex:
    """Determines the start revision for watchers that do not specify one, using a single shared read index.

    A follower may not yet have applied a write that another member has already acknowledged to the client. A watcher
    that started at the follower's revision would report that write as a new event. To prevent this, the watcher waits
    for a read index, just as a linearizable read does. That index must be requested after the watch request arrives. A
    member without a quorum cannot obtain a read index, so its watchers start at the local revision.

    etcd's Go client creates watchers one at a time and waits for each response, so its watchers cannot share a read
    index. A sequence of such watchers is called a *run*. A run ends when a watcher is canceled or after a pause of one
    election timeout. Only the first few watchers in a run wait for a read index. The rest start at the member's current
    revision, as in etcd.
    """

    def __init__(
        self,
        service: RequestPipeline,
        election_timeout_seconds: float,
        wake: Callable[[Stream], None],
    ) -> None:
        """Initialize with no waiting streams. ``wake`` is called for each stream when it can proceed."""
        self._service = service
        self._wait_seconds = _ELECTION_TIMEOUTS * election_timeout_seconds
        self._pause_seconds = election_timeout_seconds
        self._wake = wake
        #: Streams for which no read index has been requested yet.
        self.collected: list[Stream] = []
        #: The highest revision at which a watcher has been accepted. This remains valid even if the store is rebuilt.
        self.revision: Revision = 0

    def can_skip(self, stream: Stream, now: float) -> bool:
        """Return whether a stream has created enough watchers in a row for the next one to skip the read index."""
        is_long = stream.run_count >= RUN_CONFIRMED_MAX and now < stream.run_until
        return is_long and len(stream.batch) == 1 and stream.session.can_skip_read_index()

    def count_consecutive(self, stream: Stream, request: Request, now: float) -> None:
        """Update a stream's count of consecutively created watchers to account for ``request``."""
        if now >= stream.run_until or isinstance(request, WatchCancelRequest):
            stream.run_count = 0
        if _is_from_now(request):
            stream.run_count += 1
            stream.run_until = now + self._pause_seconds

    def add(self, stream: Stream) -> None:
        """Make a stream wait for the next read index."""
        stream.is_undecided = True
        self.collected.append(stream)

    def request(self, now: float) -> None:
        """Include the waiting streams in the next read index request."""
        then = partial(self._on_response, self.collected)
        self.collected = []
        self._service.gate.confirm(now, now + self._wait_seconds, then, awaits_leader=True)

    def record_revision(self) -> None:
        """Ensure that future watchers start no earlier than the store's current revision."""
        self.revision = max(self.revision, self._service.header().revision)

    def _on_response(self, streams: list[Stream], is_confirmed: bool) -> None:
        if not is_confirmed and self._service.has_leader and self._service.waits_for_apply:
            # The read index has arrived, but this member has not applied the log up to it yet.
            self.collected += [stream for stream in streams if stream.is_open]
            return
        self.record_revision()
        for stream in streams:
            stream.is_confirmed = True
            stream.is_undecided = False
            self._wake(stream)


class Watches:
    """Manages all watch streams on a gateway."""

    def __init__(
        self,
        service: RequestPipeline,
        options: GatewayOptions,
        move: Callable[[WatchSession], None],
    ) -> None:
        """``move`` is called for a session that should start its watches at another member."""
        self._service = service
        self._move = move
        self._positions = WatchPositions(0, 0, ())
        self._limits = options.limits
        self._index = SharedReadIndex(service, options.election_timeout_seconds, self.wake)
        self._last_session = options.incarnation << 32
        self._sessions: dict[int, WatchSession] = {}
        #: The queue of sessions in which at least one stream has a request ready to process.
        self._due: OrderedDict[WatchSession, None] = OrderedDict()
        self._held_bytes = 0
        self._to_watch: deque[ToWatch] = deque()
        #: Streams with credit that has not been forwarded to the watch actor yet.
        self._granting: dict[Stream, None] = {}
        #: A counter that is incremented whenever permissions change.
        self._auth_version = 0
        #: An iterator that reauthorizes one watcher per step, or None if no reauthorization is in progress.
        self._authorizing: Iterator[None] | None = None
        self._now = 0.0
        #: Whether the pipe to the watch actor can accept more messages. The gateway actor updates this before each
        #: event loop iteration.
        self.has_capacity = True
        self.watchers_count = 0
        self.delivered_count = 0
        #: The number of watchers rejected or streams terminated by each limit.
        self.refusals: Counter[str] = Counter()
        self.unread = UnreadResponses(options.watch_budget_bytes, self.refusals)

    # --- sessions and streams ---------------------------------------------------------------------

    def new_session_id(self) -> int:
        """Return a session id that has never been used on this node."""
        self._last_session += 1
        return self._last_session

    def open_stream(self, session: WatchSession, stream_id: int) -> Stream:
        """Open a stream and register its session. The session remains registered until `close` is called."""
        self._sessions[session.session_id] = session
        stream = session.streams[stream_id] = Stream(session, stream_id)
        return stream

    def close_stream(self, stream: Stream) -> None:
        """Close a stream, cancel its watchers and discard its queued requests."""
        if stream.is_open:
            self._forget(stream)
            del stream.session.streams[stream.stream_id]
            if stream.is_known:
                request = WatchCloseRequest(stream.stream_id)
                self._to_watch.append(WatchForward(stream.session.session_id, request))

    def close(self, session: WatchSession) -> None:
        """Close all of a session's streams."""
        if self._sessions.pop(session.session_id, None) is None:
            return
        for stream in session.streams.values():
            self._forget(stream)
        session.streams.clear()
        self._due.pop(session, None)
        self.unread.remove(session.session_id)
        self._to_watch.append(WatchSessionClosed(session.session_id))

    def _forget(self, stream: Stream) -> None:
        stream.is_open = False
        stream.session.due.pop(stream, None)
        self._granting.pop(stream, None)
        # Free the stream's contents now, because a pending read index request may still reference the stream.
        stream.watchers = {}
        stream.batch = []
        stream.arrived = []
        stream.refusal = None
        self._count_watchers(stream, -stream.watchers_count)
        self._count_held(stream, -stream.held_bytes)

    def _count_watchers(self, stream: Stream, count: int) -> None:
        stream.watchers_count += count
        stream.session.watchers_count += count
        self.watchers_count += count

    def _count_held(self, stream: Stream, size: int) -> None:
        stream.held_bytes += size
        stream.session.held_bytes += size
        self._held_bytes += size

    def sessions(self) -> list[WatchSession]:
        return list(self._sessions.values())

    def users_and_keys(self) -> Iterator[tuple[str, bytes]]:
        """Yield the user and the start key of each watcher."""
        for session in self._sessions.values():
            for stream in session.streams.values():
                for watcher in stream.all_watchers():
                    yield watcher.caller.user, watcher.request.key

    # --- client → watch ---------------------------------------------------------------------------

    def request(self, stream: Stream, request: QueuedRequest) -> None:
        """Queue a request on its stream."""
        stream.arrived.append(request)
        self._count_held(stream, bytes_of(request))
        self.wake(stream)
        if self._held_bytes > HELD_BYTES_MAX:
            session = max(self._sessions.values(), key=lambda each: each.held_bytes)
            error = RequestTooManyRequests(
                f"more than {HELD_BYTES_MAX} bytes of watch requests are queued"
            )
            self.refusals["watch-requests"] += 1
            session.fail(error)

    def replace(self, stream: Stream, request: WatchCreateRequest) -> Stream:
        """Replace a single-watcher stream with a new stream for ``request``. This does not count as a new watcher."""
        (old,) = stream.all_watchers()
        self.close_stream(stream)
        stream = self.open_stream(stream.session, request.stream_id)
        is_guarded = self._service.identity.is_enabled
        self._begin(stream, Watcher(request, old.caller, -1 if is_guarded else self._auth_version))
        return stream

    def grant(self, stream: Stream, messages: int, size: int) -> None:
        """Grant credit immediately, bypassing the request queue, because queued requests may need that credit."""
        stream.credit_messages = min(stream.credit_messages + messages, INT64_MAX)
        stream.credit_bytes = min(stream.credit_bytes + size, INT64_MAX)
        stream.granted_messages = min(stream.granted_messages + messages, INT64_MAX)
        stream.granted_bytes = min(stream.granted_bytes + size, INT64_MAX)
        if stream.is_known:
            self._granting[stream] = None

    def wake(self, stream: Stream) -> None:
        """Resume a stream if it is no longer blocked."""
        session, refusal = stream.session, stream.refusal
        if refusal is not None and not stream.outstanding and session.refuse(stream, refusal):
            stream.refusal = None
            stream.is_undecided = False
        if (stream.batch or stream.arrived) and _can_continue(stream):
            session.due[stream] = None
            self._due[session] = None

    def _take_requests(self) -> None:
        count = 0
        while self._due and count < REQUESTS_PER_ITERATION_MAX:
            session = next(iter(self._due))
            del self._due[session]
            count += 1
            if not session.due:
                continue
            stream = next(iter(session.due))
            try:
                count += self._process_stream(stream)
            except Exception as error:
                session.fail(self._service.defects.contain("a watch request", error))
            session.due.pop(stream, None)
            if session.due:
                self._due[session] = None
            if stream.is_open:
                self.wake(stream)

    def _process_stream(self, stream: Stream) -> int:
        """Process a limited number of requests from a stream, and return how many were processed."""
        session, count = stream.session, 0
        while count < _REQUESTS_AT_ONCE and _can_continue(stream):
            held = stream.next_request()
            if held is None:
                break
            request = session.decode(held) if isinstance(held, bytes) else held
            if not session.watchers_count and self._is_ahead_of_stall(request):
                self._move(session)
            if not stream.is_open:
                break
            if _is_from_now(request) and not stream.is_confirmed:
                if not self._index.can_skip(stream, self._now):
                    self._index.add(stream)
                    break
                self._index.record_revision()
            stream.batch.pop()
            self._count_held(stream, -bytes_of(held))
            count += 1
            if request is not None:
                self._index.count_consecutive(stream, request, self._now)
                self._take(stream, request)
        session.requests_taken(stream)
        return count

    def _is_ahead_of_stall(self, request: Request | None) -> bool:
        """Return whether this member has stepped aside, and a new watcher starts at a revision that it lacks.

        A watcher that resumes where this member stopped is accepted, because its client has found no other member.
        """
        if not self._service.serving_state.aside_reason or not isinstance(
            request, WatchCreateRequest
        ):
            return False
        if self._service.serving_state.sends_away(Requirement.WATCH):
            return True
        revision = max(self._positions.revision, self._service.header().revision)
        return not 0 < request.start_revision <= revision + 1

    def _take(self, stream: Stream, request: Request) -> None:
        if isinstance(request, WatchCreateRequest):
            self._create(stream, request)
        elif stream.cancel(request) if isinstance(request, WatchCancelRequest) else stream.is_known:
            self._forward(stream, request)

    def _create(self, stream: Stream, request: WatchCreateRequest) -> None:
        stream.is_undecided = True
        session = stream.session
        self._service.traffic.record_watch_create(session.call, session.credentials, request.key)
        gate = self._service.gate
        if gate.is_clear:
            self._admit(stream, request)
        else:
            gate.admit(Requirement.WATCH, self._now, partial(self._on_admitted, stream, request))

    def _on_admitted(
        self, stream: Stream, request: WatchCreateRequest, refusal: ZetcdError | None
    ) -> None:
        if refusal is not None:
            self._on_authorization(stream, request, refusal)
        elif stream.is_open:
            self._index.record_revision()
            self._admit(stream, request)

    def _admit(self, stream: Stream, request: WatchCreateRequest) -> None:
        """Check that a new watcher is within the limits and is authorized."""
        session = stream.session
        refusal = self._refusal_by_count(session)
        if refusal is not None:
            self.refusals["watches"] += 1
            self._on_authorization(stream, request, refusal)
            return
        then = partial(self._on_authorization, stream, request)
        self._service.auth_interceptor.authorize(
            session.credentials,
            request,
            self._now,
            then,
            call=session.call,
            connection=session.connection,
        )

    def _refusal_by_count(self, session: WatchSession) -> ZetcdError | None:
        if session.watchers_count >= self._limits.session_watches_max:
            return TooManyWatches(
                f"this session already has {session.watchers_count} open watches, the maximum allowed by "
                "[gateway] session-watches-max"
            )
        if self.watchers_count >= self._limits.watches_max:
            return LimitReached(
                f"this gateway already has {self.watchers_count} open watches, the maximum allowed by [gateway] "
                "watches-max"
            )
        return None

    def _on_authorization(
        self, stream: Stream, request: WatchCreateRequest, verdict: Caller | ZetcdError
    ) -> None:
        if not stream.is_open:
            return
        if isinstance(verdict, (Stopped, Unhealthy)):
            # Fail the whole session, because clients resume a failed session on another member but never retry a
            # rejected watcher.
            stream.session.fail(verdict)
        elif isinstance(verdict, ZetcdError):
            stream.refusal = verdict
        else:
            stream.is_undecided = False
            self._begin(stream, Watcher(request, verdict, self._auth_version))
        self.wake(stream)

    def _begin(self, stream: Stream, watcher: Watcher) -> None:
        stream.outstanding.append(watcher)
        self._count_watchers(stream, 1)
        self._forward(stream, watcher.request)
        stream.is_known = True
        if stream.granted_messages or stream.granted_bytes:
            self._granting[stream] = None

    def _forward(self, stream: Stream, request: Request) -> None:
        revision = max(self._index.revision, stream.revision)
        self._to_watch.append(
            WatchForward(stream.session.session_id, request, revision, stream.joins_fragments)
        )

    # --- watch → client ---------------------------------------------------------------------------

    def deliver(self, delivery: WatchDelivery, now: float) -> None:
        """Forward responses to their clients, discarding any that belong to closed streams."""
        session = self._sessions.get(delivery.session_id)
        if session is None:
            return
        self._now = now
        if self.unread.budget.bytes_max:
            self.unread.add(session, sum([len(body) for _, body in delivery.bodies]), now)
        # Reload the permissions, because the events may be newer than the cached copy.
        if self._service.identity.is_enabled:
            self._service.authorizer.reload()
        self._follow_permissions()
        try:
            session.begin_delivery()
            self._deliver(session, delivery.bodies)
        except Exception as error:
            session.fail(self._service.defects.contain("a watch response", error))

    def _deliver(self, session: WatchSession, bodies: tuple[tuple[int, bytes], ...]) -> None:
        size, traffic = 0, self._service.traffic
        for stream_id, encoded in bodies:
            stream = session.streams.get(stream_id)
            if stream is None:
                continue
            body = decode_body(encoded)
            length = len(encoded)
            size += length
            watcher = stream.delivered(body, length)
            if watcher is None:
                session.send(stream, body, encoded)
                continue
            traffic.others.left -= length
            if traffic.others.left < 0:
                user, key = watcher.caller.user, watcher.request.key
                traffic.sample_events(session.call, session.credentials, user, key, length)
            if body.canceled:
                self._count_watchers(stream, -1)
            elif watcher.auth_version != self._auth_version and not body.created:
                obstacle = self._service.serving_state.obstacle(Requirement.READING)
                if obstacle is not None and body.events != NO_EVENTS and not watcher.is_revoked:
                    # This member cannot authorize the watcher right now. The client will resume later or on another
                    # member.
                    session.fail(self._service.serving_state.refusal(obstacle))
                    break
                self._authorize(stream, body.watch_id, watcher)
            if not watcher.is_revoked:
                session.send(stream, body, encoded)
            if body.created and not body.canceled:
                # Check authorization after sending the response, because the client must receive the watcher's id
                # before any cancellation.
                self._authorize(stream, body.watch_id, watcher)
            if (body.created or body.canceled) and stream.is_open:
                self.wake(stream)
        self.delivered_count += len(bodies)
        session.delivered(len(bodies), size)

    def store_revision(self) -> Revision:
        return self._service.header().revision

    def record_positions(self, positions: WatchPositions) -> None:
        """Record the watch actor's report. It applies to a stream only if all earlier responses have arrived."""
        self._positions = positions
        for session_id, stream_id, sequence in positions.streams:
            session = self._sessions.get(session_id)
            stream = None if session is None else session.streams.get(stream_id)
            if stream is not None and stream.sequence == sequence:
                stream.record_progress(positions.revision)

    def can_move_unnoticed(self, session: WatchSession) -> bool:
        """Return whether a session can resume at another member without a response that it did not ask for."""
        revision = self._positions.revision
        return not any(each.has_quiet_watcher(revision) for each in session.streams.values())

    def send_positions(self, session: WatchSession) -> None:
        """Tell a session's quiet watchers where to resume."""
        info = self._service.serving_state.info
        if info.contradiction:
            # The same revisions hold other events on the other members.
            return
        compact_revision = self._positions.compact_revision
        for stream in session.streams.values():
            if self._service.serving_state.repaired_part == Part.STORE:
                # A damaged store may have missed an event, so another member must replay the remaining history.
                stream.limit_progress(compact_revision)
            for response in stream.final_notifications(compact_revision, info.term):
                encoded = encode(response)
                session.send(stream, decode_body(encoded), encoded)

    # --- permissions ------------------------------------------------------------------------------

    def _follow_permissions(self) -> None:
        """Start reauthorizing all watchers if permissions have changed."""
        if self._service.authorizer.take_change() and self._service.identity.is_enabled:
            self._auth_version += 1
            self._authorizing = self._authorize_all()

    def _authorize_all(self) -> Iterator[None]:
        for session in list(self._sessions.values()):
            for stream in list(session.streams.values()):
                for watch_id in list(stream.watchers):
                    watcher = stream.watchers.get(watch_id)
                    if watcher is not None:
                        self._authorize(stream, watch_id, watcher)
                    yield None

    def _authorize_some(self, steps: Iterator[None]) -> None:
        for count, _ in enumerate(steps, 1):
            if count == AUTHORIZED_WATCHERS_MAX:
                return
        self._authorizing = None

    def _authorize(self, stream: Stream, watch_id: WatchID, watcher: Watcher) -> None:
        """Reauthorize a watcher, and cancel it if it no longer has permission."""
        if watcher.auth_version == self._auth_version or watcher.is_revoked or not stream.is_open:
            return
        if self._service.serving_state.obstacle(Requirement.READING) is not None:
            # A stale store may be missing a permission. `RequestPipeline` reauthorizes all watchers once the store has
            # caught up.
            return
        watcher.auth_version = self._auth_version
        session = stream.session
        refusal = self._service.authorizer.reauthorize(
            watcher.caller, session.credentials, watcher.request, self._now
        )
        if refusal is None:
            return
        watcher.is_revoked = True
        # Put the cancellation ahead of the queued requests, because one of them may reuse the watcher's id.
        cancel = WatchCancelRequest(stream.stream_id, watch_id)
        stream.batch.append(cancel)
        self._count_held(stream, bytes_of(cancel))
        self.wake(stream)
        session.revoke(stream, watch_id, refusal)

    # --- interface to the node --------------------------------------------------------------------

    def watch_restarted(self) -> None:
        """Restore all streams after the watch actor restarts.

        Clients that have received only part of a revision must resume their watches themselves.
        """
        sessions = list(self._sessions.values())
        for session in sessions:
            if not all(stream.can_resume for stream in session.streams.values()):
                session.interrupt()
        self._to_watch.clear()
        self._granting.clear()
        if bytes_max := self.unread.budget.bytes_max:
            self.unread = UnreadResponses(bytes_max, self.refusals)
            self._to_watch.append(WatchRead(bytes_max))
        for session in self._sessions.values():
            for stream in session.streams.values():
                if stream.is_known:
                    stream.granted_messages = stream.granted_bytes = 0
                    self._to_watch.extend(stream.resume(session.session_id, self._index.revision))

    def advance(self, now: float) -> None:
        """Reauthorize watchers and process queued requests, up to the limits for one event loop iteration."""
        self._now = now
        self._follow_permissions()
        if self._authorizing is not None:
            self._authorize_some(self._authorizing)
        if self._due and self.has_capacity and len(self._to_watch) < MESSAGES_PER_ITERATION_MAX:
            self._take_requests()
        if self._index.collected:
            self._index.request(now)
        if now >= self.check_at() and (read := self.unread.check(now)).sessions:
            self._to_watch.append(read)

    def check_at(self) -> float:
        """Return the time at which `advance` should next check what clients have read."""
        return self.unread.due_at() if self.has_capacity else float("inf")

    def take(self) -> list[ToWatch]:
        """Return the next batch of messages to send to the watch actor, in order."""
        waiting = self._to_watch
        if not (waiting or self._granting) or not self.has_capacity:
            return []
        if len(waiting) < MESSAGES_PER_ITERATION_MAX:
            granting, self._granting = self._granting, {}
            for stream in granting:
                credit = WatchCredit(
                    stream.stream_id, stream.granted_messages, stream.granted_bytes
                )
                stream.granted_messages = stream.granted_bytes = 0
                waiting.append(WatchForward(stream.session.session_id, credit))
        return [waiting.popleft() for _ in range(min(len(waiting), MESSAGES_PER_ITERATION_MAX))]

    @property
    def has_work(self) -> bool:
        """Whether `advance` or `take` has pending work."""
        if (self._due or self._to_watch or self._granting) and self.has_capacity:
            return True
        return self._authorizing is not None or bool(self._index.collected)

    def check(self) -> None:
        sessions = self._sessions.values()
        assert self.watchers_count == sum(each.watchers_count for each in sessions)
        assert self._held_bytes == sum(each.held_bytes for each in sessions)
        for session in sessions:
            streams = session.streams.values()
            assert session.watchers_count == sum(len(each.all_watchers()) for each in streams)
            for stream in streams:
                assert len(stream.outstanding) + stream.canceling_count <= OUTSTANDING_MAX
                assert stream.held_bytes == sum(map(bytes_of, stream.batch + stream.arrived))
                is_due = stream in session.due and session in self._due
                assert is_due or not (stream.held_bytes and _can_continue(stream))


def _can_continue(stream: Stream) -> bool:
    unanswered_count = len(stream.outstanding) + stream.canceling_count
    return stream.is_open and not stream.is_undecided and unanswered_count < OUTSTANDING_MAX


def _is_from_now(request: Request | None) -> bool:
    return isinstance(request, WatchCreateRequest) and request.start_revision == 0
