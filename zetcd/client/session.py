"""Implements the client's state machine for the native protocol.

Its inputs are received bytes and the current time, and its outputs are frames and call results.

`Client` and `AsyncClient` share this core, which never blocks, reads a clock or uses a socket. An adapter starts
operations with methods such as `submit` and `watch`, and reports events through `receive`, `lost` and `handle_timer`.
After each call, the adapter acts on the following attributes:

    connection   the endpoint to connect to, or None; a new connection number requires a new socket
    outbox       the frames to send on the connection, in order
    completed    the calls that have completed
    watches      ``watches.woken`` lists the watches that have data to read or have just opened
    search_at    when to take the next step of the search for a member that has a leader, and report it to `searched`

States
    IDLE ──call──> CONNECTING ──WELCOME──> READY <──token──> LOGGING_IN
      ^                │ ^                   │
      │         failed │ │ pause over        │ silence, GOAWAY, disconnect, gap, refused session
      │                v │                   │
      └─nothing wanted─ PAUSED <─────────────┘   (no pause if another endpoint is still untried)

Invariants
    - Requests are sent only after WELCOME, so a connection that fails during the handshake cannot have delivered any.
    - A request that is unsafe to repeat is sent only once, unless the server confirms that it had no effect.
    - If the outcome of a write is unknown, a fence is requested before the caller receives the error (see
      `zetcd.client.fence`).
    - If the session has a password, it logs in again when its token expires, and then resends the requests that were
      rejected because of the expired token.
    - ``wake_at`` is never later than the next time that `handle_timer` has work to do.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Final

from zetcd.client.arguments import validate_and_encode
from zetcd.client.call import Call, at_deadline, lost_in_flight, unknown_outcome
from zetcd.client.connection import (
    GREETING,
    Connection,
    SessionState,
    backoff_delay,
    hello_frame,
    pause_after_goaway,
)
from zetcd.client.explanations import explained
from zetcd.client.fence import Fence
from zetcd.client.log import logger
from zetcd.client.login import Login, is_auth_not_required
from zetcd.client.membership import ListRequests, Membership
from zetcd.client.options import ClientOptions, is_web
from zetcd.client.reconnects import Liveness, ReconnectPolicy
from zetcd.client.requests import Request, Response
from zetcd.client.responses import (
    DECODE_FAILURES,
    decode_goaway,
    decode_response,
    decode_watch,
    decode_welcome,
    error_in,
    join_parts,
)
from zetcd.client.session_watches import SessionWatches, has_ordered_progress
from zetcd.client.watch_stream import WatchStream
from zetcd.errors import (
    AuthFailed,
    BadFrame,
    Code,
    NoLeader,
    NotCapable,
    NotConnected,
    NotSupportedForLearner,
    RequestTooLarge,
    RetryClass,
    SessionExpired,
    Stopped,
    UnknownMessage,
    ZetcdError,
)
from zetcd.messages.auth import AuthenticateRequest, AuthenticateResponse
from zetcd.messages.client import (
    FENCE,
    HEADER_BYTES,
    REDIRECT,
    WATCH_CREDIT_INITIAL,
    FrameHeader,
    FrameType,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.cluster import MemberListRequest, MemberListResponse
from zetcd.messages.codec import encode
from zetcd.messages.kv import RangeResponse
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

# Use plain integers, because packing and comparing an IntEnum takes three times as long.
_REQ: Final = int(FrameType.REQ)
_RES: Final = int(FrameType.RES)
_CANCEL: Final = int(FrameType.CANCEL)
_PING: Final = int(FrameType.PING)
_PONG: Final = int(FrameType.PONG)
_GOAWAY: Final = int(FrameType.GOAWAY)

_NEVER: Final = float("inf")
#: How often idle watches request a progress notification.
_PROGRESS_SECONDS: Final = 4.0
#: How often a search for a member that has a leader checks its connection.
_SEARCH_STEP_SECONDS: Final = 0.02
#: The largest value that fits in a frame's deadline field.
_DEADLINE_MS_MAX: Final = 2**32 - 1


class ClientSession:
    """A client's protocol state machine. See the module docstring for a description of its states."""

    def __init__(self, options: ClientOptions, rng: Random) -> None:
        """Create an idle session that connects on the first call or watch."""
        self.options = options
        self._rng = rng
        self.state = SessionState.IDLE
        self.connection: Connection | None = None
        self.welcome: Welcome | None = None
        self.outbox: list[bytes] = []
        self.completed: list[Call] = []
        self.watches = SessionWatches(self.outbox, self._new_id)
        #: The error that caused the previous connection to fail or close.
        self.last_error: ZetcdError | None = None
        self._login = Login(options.user, options.password, options.token)
        self.fence = Fence()
        #: The revision reported in the latest response on this session.
        self._revision = 0
        self._progress_at = 0.0
        #: The number of connection attempts made so far.
        self.connections_count = 0
        self._reconnects = ReconnectPolicy(options, rng)
        self._lists = ListRequests()
        #: Whether the connection is to a learned or retired endpoint that has not passed its check yet.
        self._is_greeting = False
        self._liveness = Liveness(options.ping_interval)
        self._last_id = 0
        self._inflight: dict[int, Call] = {}
        #: The maximum number of requests in flight. This is 0 while the session drains its writes before disconnecting
        #: from a learner.
        self._inflight_max = 1
        #: The calls that are waiting for a connection or are held back by the server's concurrency limit, oldest first.
        self._waiting: deque[Call] = deque()
        #: Set while the session waits for its writes in flight before it leaves a member. New writes are held back.
        self._leaving: ZetcdError | None = None
        self._retry_serial = 0
        self._retries: list[tuple[float, int, Call]] = []
        self._last_iteration = 0.0
        #: The time at which the current state's timer fires.
        self._timer_at = _NEVER
        self.search_at = _NEVER
        #: A lower bound on the earliest deadline of any pending call.
        self._deadline_at = _NEVER
        self._handlers: dict[int, Callable[[FrameHeader, memoryview, float], None]] = {
            FrameType.WELCOME: self._on_welcome,
            FrameType.PARTIAL: self._on_partial,
            FrameType.ERR: self._on_error,
            FrameType.WATCH: self._on_watch,
            FrameType.PING: self._on_ping,
            FrameType.PONG: self._on_pong,
            FrameType.GOAWAY: self._on_goaway,
            FrameType.REDIRECT: self._on_redirect,
        }

    @property
    def members(self) -> Membership:
        return self._reconnects.members

    @members.setter
    def members(self, shared: Membership) -> None:
        self._reconnects.members = shared

    def frames_expected(self) -> int:
        """Return how many more responses the member can send without a new request, including watch responses."""
        return len(self._inflight) + WATCH_CREDIT_INITIAL[0] * len(self.watches.streams)

    def _new_id(self) -> int:
        self._last_id += 1
        return self._last_id

    # --- calls ------------------------------------------------------------------------------------

    def submit(self, call: Call, now: float) -> None:
        """Send ``call`` immediately, or queue it until the session is ready and has capacity."""
        self._deadline_at = min(self._deadline_at, call.deadline)
        self._liveness.record_call(call, now)
        if self.state is SessionState.READY and len(self._inflight) < self._inflight_max:
            self._send(call, now)
            return
        assert self.state is not SessionState.CLOSED, "the client is closed"
        self._waiting.append(call)
        if self.state is SessionState.IDLE:
            self._connect(now)

    def cancel(self, call: Call, now: float) -> None:
        """Cancel a call whose result is no longer needed.

        A call that has already been sent may still take effect until it is fenced.
        """
        if call.is_done:
            return
        call.is_done = True
        if self._inflight.get(call.request_id) is call:
            del self._inflight[call.request_id]
            self.outbox.append(pack_frame(_CANCEL, call.request_id))
            self._abandon(call, now)
            self._send_waiting(now)

    def _send(self, call: Call, now: float) -> None:
        assert self.welcome is not None
        if self.fence.call is not None:
            if call is self.fence.call:
                call.body = self.fence.body()
            elif call.waits_for_fence:
                self.fence.held.append(call)
                return
        elif self._leaving is not None and not call.is_idempotent:
            self.fence.held.append(call)
            return
        if len(call.body) > (limit := self.welcome.request_bytes_max):
            detail = f"the request is {len(call.body)} bytes, but the limit is {limit}"
            self._fail(call, RequestTooLarge(detail))
            return
        if call.feature and call.feature not in self.welcome.features:
            detail = f"the member is running a version that does not support {call.feature}"
            self._fail(call, NotCapable(detail))
            return
        self._last_id = call.request_id = self._last_id + 1
        call.is_sent = True
        call.sent_at = now
        call.revision_before = self._revision
        call.parts = None
        self._inflight[call.request_id] = call
        deadline_ms = int(min((call.deadline - now) * 1000 + 1, _DEADLINE_MS_MAX))
        self.outbox.append(pack_frame(_REQ, call.request_id, call.body, max(deadline_ms, 1)))

    def _send_waiting(self, now: float) -> None:
        if self._leaving is not None:
            self._fail_over(self._leaving, now)
        if self.state is not SessionState.READY:
            return
        if not self._inflight_max and not self._has_inflight_write():
            # Resend the rejected calls first, in their original order.
            self._waiting = deque(sorted(self._waiting, key=lambda call: call.request_id or _NEVER))
            self._end_connection(NotSupportedForLearner(), now)
        while self._waiting and len(self._inflight) < self._inflight_max:
            call = self._waiting.popleft()
            if not call.is_done:
                self._send(call, now)

    def _complete(self, call: Call) -> None:
        call.is_done = True
        if call is self.fence.call:
            self._fence_ended(call)
        else:
            self.completed.append(call)

    def _fail(self, call: Call, error: ZetcdError) -> None:
        call.error = self._explained(error, call.request)
        self._complete(call)

    def _explained(self, error: ZetcdError, request: object) -> ZetcdError:
        if not self.options._explains_errors:
            return error
        is_leaderless = self._liveness.is_leaderless(self._last_iteration)
        return explained(error, request, self._login.user, is_leaderless=is_leaderless)

    # --- fences -----------------------------------------------------------------------------------

    def _abandon(self, call: Call, now: float) -> bool:
        """Stop waiting for the response to a call that has been sent. Return whether the call will be fenced."""
        if call.is_idempotent or not self.fence.record_write(call):
            return False
        if self.fence.call is None:
            self._request_fence(now)
        return True

    def _fail_or_await_fence(self, write: Call, error: ZetcdError, now: float) -> None:
        """Fail a write whose outcome is unknown, unless a fence might determine the outcome before the deadline."""
        if self._abandon(write, now) and write.is_traceable and self.fence.is_available:
            write.last_error = error
            self.fence.unresolved.append(write)
        else:
            self._fail(write, error)

    def _request_fence(self, now: float) -> None:
        call = self.fence.new_call(now + self.options.timeout)
        self._deadline_at = min(self._deadline_at, call.deadline)
        self._waiting.appendleft(call)

    def _fence_ended(self, call: Call) -> None:
        if not self.fence.is_settled_by(call, self._last_iteration):
            self._request_fence(self._last_iteration)
            return
        to_send, failed = self.fence.clear(call)
        self._waiting.extendleft(reversed(to_send))
        for write, error in failed:
            self._fail(write, error)

    def _unsent(self) -> list[Call]:
        """Return the calls that are waiting for a session, a fence or a retry."""
        return [*self.fence.held, *self._waiting, *(entry[2] for entry in self._retries)]

    # --- watches ----------------------------------------------------------------------------------

    def watch(self, request: WatchCreateRequest, now: float) -> WatchStream:
        """Start a watch that remains active across reconnects until it is closed or fails.

        Raises:
            InvalidArgument: the request cannot be encoded.
        """
        assert self.state is not SessionState.CLOSED, "the client is closed"
        stream = WatchStream(validate_and_encode(request)[0])
        self.watches.active[stream] = None
        if self.state is SessionState.READY:
            self.watches.open(stream)
        elif self.state is SessionState.IDLE:
            self._connect(now)
        return stream

    def take(self, stream: WatchStream) -> WatchResponse | None:
        """Return a watch's next response and grant flow-control credit for it.

        Return None if no response is available yet.

        Raises:
            ZetcdError: the watch has terminated.
        """
        response = stream.take()
        if stream.can_open and self.state is SessionState.READY:
            self.watches.open(stream)
        self.watches.grant(stream)
        return response

    # --- frames from the server ---------------------------------------------------------------------

    def receive(self, frame: bytes, now: float) -> None:
        """Handle a frame received on the current connection.

        Close the connection if the frame violates the protocol.
        """
        if self.connection is None:
            return
        self._liveness.last_received = self._last_iteration = now
        try:
            header = unpack_header(frame)
            body = memoryview(frame)[HEADER_BYTES:]
            if header.type == _RES:
                self._on_response(header, body, now)
            else:
                handler = self._handlers.get(header.type)
                # Ignore frame types that were introduced in a later minor version.
                if handler is not None:
                    handler(header, body, now)
        except DECODE_FAILURES as error:
            self._end_connection(BadFrame(f"received from the server: {error}"), now)

    def _on_welcome(self, header: FrameHeader, body: memoryview, now: float) -> None:
        if self.state is not SessionState.CONNECTING:
            return
        welcome = decode_welcome(body)
        if not self._admit(welcome, now):
            return
        self.welcome = welcome
        self._lists.begin_session(self._endpoint, welcome.cluster_id, now)
        self._inflight_max = max(welcome.requests_inflight_max, 1)
        self._liveness = Liveness.of_session(welcome, self.options, self._waiting, now)
        self._revision = 0
        asks = not is_web(self._endpoint) or has_ordered_progress(welcome.server_version)
        self._progress_at = now + _PROGRESS_SECONDS if asks else _NEVER
        self.fence.on_welcome(welcome)
        self._reconnects.refusals.clear()
        # With the etcd API, the transport has already logged in as part of connecting.
        if self._login.user and not self._login.token and not is_web(self._endpoint):
            self._log_in(now)
        else:
            self._serve(now)

    def _admit(self, welcome: Welcome, now: float) -> bool:
        """Return whether ``welcome`` opens the session.

        If the member belongs to another cluster, end the connection instead. If the first hello withheld the
        credentials until the cluster was known, send a second hello that presents them.
        """
        members, endpoint = self.members, self._endpoint
        if not members.admits(endpoint, welcome):
            ids = f"member {welcome.member_id:x} of the cluster {welcome.cluster_id:x}"
            reason = f"{endpoint}: {ids} is no member of the cluster {members.cluster_id:x}"
            self._end_connection(NotConnected(reason), now)
            return False
        members.cluster_id = welcome.cluster_id or members.cluster_id
        if self._is_greeting and (self._login.token or is_web(endpoint)):
            self._send_hello(now, is_greeting=False)
            return False
        return True

    def _serve(self, now: float) -> None:
        """Mark the session as ready, and send the queued calls and watch requests."""
        self.state = SessionState.READY
        self._login.unanswered_at = ""
        self._timer_at = now + self._liveness.check_interval
        self._ask_for_members(now)
        for stream in list(self.watches.active):
            if stream.can_open:
                self.watches.open(stream)
        self._send_waiting(now)

    def _on_response(self, header: FrameHeader, body: memoryview, now: float) -> None:
        call = self._inflight.pop(header.request_id, None)
        if call is None:
            if header.request_id in (0, self._login.request_id):  # The handshake's login has id 0.
                self._on_token(decode_response(body), now)
            elif header.request_id == self._lists.request_id:
                self._on_members(decode_response(body))
            return  # The call has since been canceled.
        try:
            result = decode_response(body)
        except DECODE_FAILURES:
            # Put the call back so that it is handled with the other in-flight calls when the connection closes.
            self._inflight[header.request_id] = call
            raise
        if call.parts is not None:
            result = join_parts(call.parts, result)
        self._liveness.record_response(call, now)
        self._reconnects.failures = 0
        if self._leaving is not None:
            self._resume_writes()
        self._revision = result.header.revision
        call.result = result
        self._complete(call)
        if self._waiting or not self._inflight_max:
            self._send_waiting(now)

    def _on_partial(self, header: FrameHeader, body: memoryview, now: float) -> None:
        self._liveness.last_response = now
        call = self._inflight.get(header.request_id)
        if call is None:
            return
        part = decode_response(body)
        if isinstance(part, RangeResponse):
            call.parts = [] if call.parts is None else call.parts
            call.parts.extend(part.kvs)

    def _on_error(self, header: FrameHeader, body: memoryview, now: float) -> None:
        error = error_in(body)
        stream = self.watches.streams.get(header.request_id)
        call = self._inflight.pop(header.request_id, None)
        if call is not None:
            self._on_refused(call, error, now)
            self._send_waiting(now)
        elif stream is not None:
            self._stream_refused(stream, error, now)
        elif self.state is SessionState.LOGGING_IN and header.request_id == self._login.request_id:
            self._login_refused(error, now)
        elif header.request_id == 0:
            self._session_refused(error, now)
        elif header.request_id == self._lists.request_id:
            self._members_refused(error, now)

    def _on_refused(self, call: Call, error: ZetcdError, now: float) -> None:
        """Retry a rejected call if it is safe to do so and there is enough time left. Otherwise, fail the call."""
        if self._login.should_retry(error, call.attempts):
            call.is_sent = False
            call.last_error = error
            call.attempts += 1
            self._waiting.appendleft(call)
            self._log_in_after(call.request_id, now)
            return
        if self._should_leave_learner(error):
            call.is_sent = False
            call.last_error = error
            self._waiting.append(call)
            self._inflight_max = 0
            return
        if isinstance(error, UnknownMessage):
            error = NotCapable("the member is running a version that does not support this request")
        is_safe = error.retry is RetryClass.SAFE and error.code is not Code.UNAUTHENTICATED
        is_safe = is_safe and not self._login.is_token_unusable(error, call.attempts)
        is_repeatable = error.retry is RetryClass.AMBIGUOUS and call.is_idempotent
        if call.is_retried and (is_safe or is_repeatable):
            call.is_sent = False
            call.last_error = error
            pause = backoff_delay(
                self._rng, self.options.retry_pause, self.options.retry_pause_max, call.attempts
            )
            call.attempts += 1
            if call.has_time_to_retry(now + pause):
                self._retry_serial += 1
                heappush(self._retries, (now + pause, self._retry_serial, call))
            else:
                self._fail(call, at_deadline(error))
        elif error.retry is RetryClass.AMBIGUOUS and not call.is_idempotent:
            unknown = unknown_outcome(error)
            self._fail_or_await_fence(
                call, at_deadline(unknown) if call.is_ending(now) else unknown, now
            )
        else:
            self._fail(call, error)
        is_urgent = self._liveness.endangers_lease(call, error, now)
        if is_urgent or self._liveness.record_refusal(error, now):
            self._fail_over(error, now, is_urgent=is_urgent)

    def _stream_refused(self, stream: WatchStream, error: ZetcdError, now: float) -> None:
        stream_id = stream.stream_id
        del self.watches.streams[stream_id]
        stream.suspend(error)
        if self._login.should_retry(error, stream.refusals):
            stream.refusals += 1
            stream.error = None
            self._log_in_after(stream_id, now)
            if self.state is SessionState.READY and stream.can_open:
                self.watches.open(stream)
            return
        if self._should_leave_learner(error):
            self._inflight_max = 0
            self._send_waiting(now)
            return
        self.watches.fail(stream, self._explained(error, stream.request))
        if isinstance(error, NoLeader):
            self._fail_over(error, now)

    def _session_refused(self, error: ZetcdError, now: float) -> None:
        """Handle an error indicating that the server has rejected or lost the session."""
        is_handshake = self.state is SessionState.CONNECTING
        if is_handshake and error.retry is RetryClass.NEVER and self.connection is not None:
            self._reconnects.refusals[self.connection.endpoint] = error
        # If the session expired only because it was idle, the client can reconnect to the same member.
        self._end_connection(error, now, moves=not isinstance(error, SessionExpired))

    def _fail_all_calls(self, error: ZetcdError) -> None:
        """Fail all calls immediately, because every endpoint has permanently rejected this client."""
        self._login.unanswered_at = ""
        self._reconnects.refusals.clear()
        unsent = self._unsent()
        self._waiting.clear()
        self._retries.clear()
        for call in unsent:
            if call is self.fence.call:
                self._waiting.append(call)  # The credentials may be accepted later.
            elif not call.is_done:
                self._fail(call, error)
        for stream in [each for each in self.watches.active if not each.stream_id]:
            self.watches.fail(stream, error)

    def _on_watch(self, header: FrameHeader, body: memoryview, now: float) -> None:
        stream = self.watches.streams.get(header.request_id)
        if stream is None:
            return  # The watch has since been closed.
        response = decode_watch(body)
        self._reconnects.failures = 0
        if not stream.receive(response, len(body)):
            reason = f"a watch response was lost before sequence number {response.sequence}"
            self._end_connection(NotConnected(reason), now, moves=False)
            return
        if stream.error is not None and self._login.should_retry(stream.error, stream.refusals):
            self._stream_refused(stream, stream.error, now)
            return
        if stream.error is not None:
            stream.error = self._explained(stream.error, stream.request)
        self.watches.received(stream, response)

    def _on_ping(self, header: FrameHeader, body: memoryview, now: float) -> None:
        self.outbox.append(pack_frame(_PONG, header.request_id))

    def _on_pong(self, header: FrameHeader, body: memoryview, now: float) -> None:
        """Handle a PONG frame.

        A PONG that arrives before WELCOME means that the etcd API is reachable and the login is in progress.
        """
        if self.state is SessionState.CONNECTING and self._login.user:
            self._login.unanswered_at = self._endpoint

    def _on_goaway(self, header: FrameHeader, body: memoryview, now: float) -> None:
        goaway = decode_goaway(body)
        pause = pause_after_goaway(self._rng, goaway, has_several=self.members.has_several)
        # Over the etcd API, a member without a leader ends the session in this way too.
        error = NoLeader() if goaway.reason == NoLeader.text else Stopped(goaway.reason)
        self._end_connection(error, now, pause=pause, first_unread_id=goaway.first_unread_id)

    def _on_redirect(self, header: FrameHeader, body: memoryview, now: float) -> None:
        self._liveness.leaderless_at = now
        if not header.request_id and self.members.has_several:
            self.search_at = min(self.search_at, now)

    def searched(self, better: str | None, now: float) -> None:
        """Record a step of the search: an endpoint that has a leader, "" if none has, or None if it goes on."""
        self.search_at = now + _SEARCH_STEP_SECONDS if better is None else _NEVER
        if better and not self._has_inflight_write():
            error = NotConnected(f"{self._endpoint}: {NoLeader.text}")
            self._reconnects.choose(better)
            self._end_connection(error, now, moves=False)

    # --- the members' URLs --------------------------------------------------------------------------

    def _ask_for_members(self, now: float) -> None:
        has_room = len(self._inflight) < self._inflight_max
        if now >= self._lists.due_at and self.options.lists_members and has_room:
            self._lists.record_request(self._send_own(MemberListRequest()), now)

    def _send_own(self, request: Request) -> int:
        """Send a request that belongs to no call, and return its id."""
        deadline_ms = int(min(max(self.options.timeout * 1000, 1), _DEADLINE_MS_MAX))
        self.outbox.append(pack_frame(_REQ, self._new_id(), encode(request), deadline_ms))
        return self._last_id

    def _on_members(self, response: Response | None) -> None:
        if isinstance(response, MemberListResponse) and self.welcome is not None:
            cluster_id, asked_at = self.welcome.cluster_id, self._lists.asked_at
            self.members.record_list(self._endpoint, cluster_id, response.members, asked_at)
            self._lists.record_answer()

    def _members_refused(self, error: ZetcdError, now: float) -> None:
        # The login that completes last decides the session's user, so it must not overlap with the application's.
        calls = (*self._inflight.values(), *self.completed)
        is_free = not any(type(each.request) is AuthenticateRequest for each in calls)
        if is_free and self._login.should_retry(error, self._lists.attempts):
            self._lists.repeat(now)
            self._log_in_after(self._lists.request_id, now)
        else:
            self._lists.give_up(now)

    # --- logging in ---------------------------------------------------------------------------------

    def adopt(self, user: str, password: str, token: str) -> None:
        """Use the credentials of the newly logged-in ``user`` for all subsequent requests."""
        self._login.user = user
        self._login.password = password
        self._login.token = token
        self._login.request_id = self._last_id

    def _log_in(self, now: float) -> None:
        """Request a token, and hold back all other requests until it arrives."""
        self.state = SessionState.LOGGING_IN
        self._login.unanswered_at = self._endpoint
        self._login.request_id = self._send_own(self._login.request())
        self._timer_at = now + self.options.timeout

    def _log_in_after(self, request_id: int, now: float) -> None:
        """Log in after a request is rejected, unless a login has already occurred since the request was sent."""
        if self.state is SessionState.READY and request_id > self._login.request_id:
            self._log_in(now)

    def _on_token(self, response: Response, now: float) -> None:
        if isinstance(response, AuthenticateResponse):
            self._login.token = response.token
        if self.state is SessionState.LOGGING_IN:
            self._liveness.last_response = now
            self._serve(now)

    def _login_refused(self, error: ZetcdError, now: float) -> None:
        self._login.token = ""
        if is_auth_not_required(error):
            self._serve(now)
        elif self._should_leave_learner(error):
            self._end_connection(error, now)
        elif isinstance(error, AuthFailed) or error.retry is RetryClass.NEVER:
            self._fail_all_calls(error)
            self._lists.give_up(now)
            self._serve(now)
        else:
            self._end_connection(error, now)

    # --- connections --------------------------------------------------------------------------------

    def _connect(self, now: float) -> None:
        self.connections_count += 1
        self.connection = Connection(self.connections_count, self._reconnects.next_endpoint())
        self.state = SessionState.CONNECTING
        self.outbox.clear()
        self._send_hello(now, is_greeting=not self.members.trusts(self.connection.endpoint))

    def _send_hello(self, now: float, *, is_greeting: bool) -> None:
        self._is_greeting = is_greeting
        features = (FENCE, REDIRECT, GREETING) if is_greeting else (FENCE, REDIRECT)
        token = "" if is_greeting else self._login.token
        self.outbox.append(hello_frame(self.options.client, features, token))
        self._timer_at = now + self.options.connect_timeout

    def lost(self, number: int, reason: str, now: float, *, has_other_keys: bool = False) -> None:
        """Record that the socket for connection ``number`` has disconnected."""
        if self.connection is None or self.connection.number != number:
            return
        # A spare gets one attempt in several rounds, so trying one key each time could outlast a lease.
        if has_other_keys and self.state is SessionState.CONNECTING and self._is_greeting:
            self._connect(now)
        else:
            self._end_connection(NotConnected(f"{self.connection.endpoint}: {reason}"), now)

    def interrupted(self, now: float) -> None:
        """Reconnect after an exception, since frames or the pending fence request may have been lost."""
        if self.fence.call is not None:
            self.fence.call.is_done = True
            self._request_fence(now)
        self._deadline_at = now
        self._reconnects.skip_backoff()
        self._end_connection(
            NotConnected("the client was interrupted by an exception"), now, moves=False
        )

    def _end_connection(
        self,
        error: ZetcdError,
        now: float,
        *,
        pause: float = 0.0,
        moves: bool = True,
        first_unread_id: int = 0,
    ) -> None:
        """Drop the connection, and try the next endpoint if any calls or watches are pending."""
        logger().info("connection ended: %s", error)
        endpoint, is_handshake = self._endpoint, self.state is SessionState.CONNECTING
        if not (is_handshake and self.last_error and self._reconnects.is_spare(endpoint)):
            self.last_error = error
        self.connection = None
        self.search_at = _NEVER
        self.outbox.clear()
        self._reconnects.ended(moves=moves)
        self._resume_writes()
        inflight, self._inflight = self._inflight, {}
        self.watches.suspend(error)
        repeated = []
        for call in inflight.values():
            if call.is_idempotent or 0 < first_unread_id <= call.request_id:
                call.is_sent = False
                call.last_error = error
                repeated.append(call)
            else:
                self._fail_or_await_fence(call, lost_in_flight(str(error)), now)
        self._waiting.extendleft(reversed(repeated))
        if is_handshake and (refusal := self._reconnects.final_refusal(endpoint)):
            self._fail_all_calls(refusal)
        if not (self._waiting or self._retries or self.watches.active):
            self.state = SessionState.IDLE
            self._timer_at = _NEVER
            return
        if self.state is not SessionState.CLOSED:
            pause = max(pause, self._reconnects.pause())
        if pause:
            self.state = SessionState.PAUSED
            self._timer_at = now + pause
        else:
            self._connect(now)

    def _fail_over(self, error: ZetcdError, now: float, *, is_urgent: bool = False) -> None:
        """Switch to another member if the current one is not serving requests.

        Unless a lease is at stake, wait for the writes in flight first, since the member may only be slow.
        """
        is_ready = self.state is SessionState.READY
        if not is_ready or not self.members.has_several or self._liveness.is_new(now):
            return
        if is_urgent or not self._has_inflight_write():
            self._end_connection(NotConnected(f"{self._endpoint}: {error}"), now)
        elif error.retry is RetryClass.AMBIGUOUS and not self.fence.is_available:
            self._leaving = error  # With a fence, new writes are already held back.

    def _resume_writes(self) -> None:
        self._leaving = None
        if self.fence.call is None:
            self._waiting.extendleft(reversed(self.fence.held))
            self.fence.held.clear()

    def _should_leave_learner(self, error: ZetcdError) -> bool:
        """Return whether the error came from a learner and there is another endpoint to try."""
        return isinstance(error, NotSupportedForLearner) and self.members.has_several

    def _has_inflight_write(self) -> bool:
        return not all(call.is_idempotent for call in self._inflight.values())

    def close(self) -> list[object]:
        """Close the session, and return the waiters for all unfinished calls and watches.

        Once the session is closed, only ``outbox`` may be used.
        """
        if self.state is SessionState.READY:
            self.outbox.append(pack_frame(_GOAWAY, 0))
        self.state = SessionState.CLOSED
        self._timer_at = self._deadline_at = self.search_at = _NEVER
        calls = [*self._inflight.values(), *self.fence.unresolved, *self._unsent()]
        waiters = [call.waiter for call in calls if not call.is_done]
        return waiters + [stream.waiter for stream in self.watches.active]

    # --- timers -------------------------------------------------------------------------------------

    @property
    def wake_at(self) -> float:
        """The monotonic time, in seconds, by which `handle_timer` must be called."""
        wake_at = min(self._timer_at, self._deadline_at, self.search_at)
        return min(wake_at, self._retries[0][0]) if self._retries else wake_at

    def wake(self, now: float, unread: Callable[[], list[bytes]] = list) -> None:
        """Check whether the session may have expired while the client was inactive.

        The server drops sessions that are inactive for too long. The client must detect a dropped session before
        sending a write, or the write's outcome will be unknown. ``unread`` returns the frames that have arrived
        meanwhile, because a client with one quick call in each session would otherwise never read a member list.
        """
        slept = now - self._last_iteration
        self._last_iteration = now
        if self.state is SessionState.READY and self._liveness.may_have_expired(slept):
            self._on_members(self._lists.find_answer(unread))
            error = NotConnected("no response since the client was last used")
            self._reconnects.skip_backoff()
            self._end_connection(error, now, moves=False)

    def handle_timer(self, now: float) -> None:
        """Process any deadlines, retries, pings and failovers that are due."""
        self._last_iteration = now
        if now >= self._deadline_at:
            self._expire(now)
        while self._retries and self._retries[0][0] <= now:
            call = heappop(self._retries)[2]
            if not call.is_done:
                self.submit(call, now)
        if now < self._timer_at:
            return
        if self.state is SessionState.READY:
            self._check_liveness(now)
        elif self.state in (SessionState.CONNECTING, SessionState.LOGGING_IN):
            is_new = self.state is SessionState.CONNECTING
            seconds = self.options.connect_timeout if is_new else self.options.timeout
            reason = f"{self._endpoint}: no response within {seconds:g} s"
            self._end_connection(NotConnected(reason), now)
        elif self.state is SessionState.PAUSED:
            self._connect(now)
        else:
            self._timer_at = _NEVER

    def _check_liveness(self, now: float) -> None:
        if now >= self._progress_at:
            self._progress_at = now + _PROGRESS_SECONDS
            self.watches.request_idle_progress()
        if self._liveness.is_dead(now):
            reason = f"unresponsive for {now - self._liveness.last_received:.1f} s"
            self._end_connection(NotConnected(f"{self._endpoint}: {reason}"), now)
            return
        self._ask_for_members(now)
        if self._liveness.needs_ping(now):
            self.outbox.append(pack_frame(_PING, 0))
        self._timer_at = self._liveness.next_check(now)

    def _expire(self, now: float) -> None:
        """Fail every call whose deadline has passed. This method rarely runs, because most calls complete in time."""
        self._deadline_at = _NEVER
        needs_move: ZetcdError | None = None
        is_urgent = False
        for call in (*self._inflight.values(), *self.fence.unresolved, *self._unsent()):
            if call.is_done:
                continue
            if call.deadline > now:
                self._deadline_at = min(self._deadline_at, call.deadline)
                continue
            is_inflight = self._inflight.get(call.request_id) is call
            if is_inflight:
                del self._inflight[call.request_id]
                self.outbox.append(pack_frame(_CANCEL, call.request_id))
                self._abandon(call, now)
            error = call.timeout_error(self._blocking_error())
            self._fail(call, at_deadline(error))
            is_urgent = is_urgent or self._liveness.endangers_lease(call, error, now)
            if is_urgent or (is_inflight and self._liveness.has_ignored(call)):
                needs_move = error
        self._waiting = deque(call for call in self._waiting if not call.is_done)
        self.fence.held = [call for call in self.fence.held if not call.is_done]
        if needs_move is not None:
            self._fail_over(needs_move, now, is_urgent=is_urgent)
        self._send_waiting(now)

    def _blocking_error(self) -> ZetcdError | None:
        """Return an error explaining why requests cannot currently be sent, or None if they can."""
        if self.state is SessionState.READY:
            return None if self.fence.call is None else self.fence.timeout_error()
        if self._login.unanswered_at:
            return self._login.timeout_error(self.last_error)
        return self.last_error or NotConnected(f"{self._endpoint}: no response yet")

    @property
    def _endpoint(self) -> str:
        return self.connection.endpoint if self.connection is not None else "no endpoint"

    def check(self) -> None:
        """Assert that the session's invariants hold."""
        for request_id, call in self._inflight.items():
            assert call.request_id == request_id
            assert call.is_sent
            assert not call.is_done
            assert self._deadline_at <= call.deadline
        for stream_id, stream in self.watches.streams.items():
            assert stream.stream_id == stream_id
            assert stream in self.watches.active
        if self.state is SessionState.READY:
            assert self.connection is not None
            assert not self._waiting or len(self._inflight) >= self._inflight_max
        if self.state is SessionState.IDLE:
            assert not self._waiting
            assert not self._retries
            assert not self.watches.active
