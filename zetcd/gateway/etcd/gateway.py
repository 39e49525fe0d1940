"""Dispatches etcd API calls and streams.

This module is the core of the etcd gateway and does no socket I/O. It consumes transport events and messages from other
actors. Responses are written to the `Transport`, and outgoing messages are returned by `ready`. As in the native
gateway, requests are processed by `zetcd.gateway.request_pipeline`.

Invariants
    - Client input never causes an unhandled exception. Even a call that triggers a bug finishes with a status.
    - Every open call has exactly one owner: a unary request, a watch stream, a keep-alive stream, a recipe or the
      health service.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple, cast

from google.protobuf.message import DecodeError

from zetcd.common.version import STORAGE_VERSION
from zetcd.errors import NoLeader, RequestTooManyRequests, Stopped, Unhealthy, ZetcdError
from zetcd.gateway.admission.checks import check_size
from zetcd.gateway.admission.gate import can_bypass_writes, can_redirect, redirection_need
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.etcd.admission import Admission, needs_leader
from zetcd.gateway.etcd.call_transport import CallSockets, SplitTransport
from zetcd.gateway.etcd.client_redirector import (
    HANDSHAKE_DELAY_SECONDS,
    UNDELAYED_SECONDS,
    ClientRedirector,
    keeps_retrying,
)
from zetcd.gateway.etcd.endpoints import Endpoints, endpoints
from zetcd.gateway.etcd.keep_alives import KeepAlives
from zetcd.gateway.etcd.key_messages import encoded_kv
from zetcd.gateway.etcd.large_responses import LargeResponses
from zetcd.gateway.etcd.local_answers import LOCAL_HANDLERS, LocalCall
from zetcd.gateway.etcd.methods import bindings, etcd_methods
from zetcd.gateway.etcd.metrics import ClientVersions, call_metrics, health_metrics
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.probed import ProbeTarget
from zetcd.gateway.etcd.ranges import RangeResponder, RangeStreamResponder
from zetcd.gateway.etcd.recipes import Recipes
from zetcd.gateway.etcd.replies import EtcdReplies, Recipient
from zetcd.gateway.etcd.requests import read_large_txn
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.statuses import malformed, status_of
from zetcd.gateway.etcd.unary import COUNTED_AS, RECIPES, UnaryMethod, unary_methods
from zetcd.gateway.etcd.waiting_calls import HUGE, LARGE, SMALL, WaitingCalls
from zetcd.gateway.etcd.watch_calls import WatchCall, WatchCalls
from zetcd.gateway.gateway import ProtocolGateway
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Credentials, Pending, as_safe_to_retry
from zetcd.gateway.routing.request_queues import ToApply, ToRaft
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.transport.grpc import (
    Call,
    Closed,
    HalfClosed,
    Head,
    Method,
    Opened,
    StreamMessage,
    Transport,
    TransportOptions,
    Writable,
    connection_of,
)
from zetcd.gateway.transport.grpc.head import is_own_client
from zetcd.gateway.transport.http import (
    HTTP_TOKENS,
    HttpEvent,
    HttpOptions,
    HttpRequest,
    HttpTransport,
)
from zetcd.gateway.watches.session import WatchSession
from zetcd.gateway.watches.watches import ToWatch
from zetcd.gateway.writes.batching import SMALL_REQUEST_BYTES
from zetcd.health.aside import CATCHING_UP
from zetcd.health.serving import Requirement
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.node import (
    ActorRole,
    ApplyBusy,
    LeaderInfo,
    MetricSample,
    MetricsRequest,
    MetricsResponse,
    Role,
    WatchDelivery,
)
from zetcd.telemetry.metrics import sample

_TXN_PATH: Final = "/etcdserverpb.KV/Txn"
_PUT_PATH: Final = "/etcdserverpb.KV/Put"
_SNAPSHOT_PATH: Final = "/etcdserverpb.Maintenance/Snapshot"
#: Size threshold for large calls. A smaller call cannot contain enough operations to be slow.
_LARGE_CALL_BYTES: Final = 16 * 1024
#: Maximum number of queued calls to start per event loop iteration.
_WAITING_CALLS_PER_ITERATION: Final = 512
#: Number of bytes by which a gRPC message may exceed the request size limit. Same as in etcd.
_MESSAGE_OVERHEAD_BYTES: Final = 512 * 1024


class EtcdReady(NamedTuple):
    """Messages queued for the node's other actors since the last call to `ready`, in order."""

    to_raft: list[ToRaft]
    to_apply: list[ToApply]
    to_watch: list[ToWatch]
    to_supervisor: list[MetricsRequest]


def transport_options(options: GatewayOptions) -> TransportOptions:
    """Derive the transport limits from the gateway options."""
    message_bytes = message_bytes_max(options)
    # The memory limit must allow for a few messages of the maximum size.
    memory_bytes = max(options.limits.request_memory_bytes_max, 4 * message_bytes)
    return TransportOptions(
        message_bytes_max=message_bytes,
        connections_max=options.limits.connections_max,
        process_streams_max=options.limits.streams_max,
        intake_bytes_max=memory_bytes // 64,
        process_intake_bytes_max=memory_bytes // 8,
        assembling_bytes_max=memory_bytes // 2,
        process_assembling_bytes_max=memory_bytes,
    )


def message_bytes_max(options: GatewayOptions) -> int:
    """Return the size of the largest message that a client may send."""
    return options.request_bytes_max + _MESSAGE_OVERHEAD_BYTES


class EtcdGateway(ProtocolGateway):
    """The core of a gateway that serves the etcd API."""

    def __init__(
        self,
        options: GatewayOptions,
        *,
        limits: TransportOptions | None = None,
        http: HttpOptions | None = None,
        handling_clock: Callable[[], float] | None = None,
    ) -> None:
        """Initialize the gateway with no store attached. If a clock is given, it is used to time calls."""
        self._options = options = replace(options, encode_key=encoded_kv)
        methods = etcd_methods(handling_clock)
        self.transport = Transport(methods.values(), limits or transport_options(options))
        http = http or HttpOptions(message_bytes_max=message_bytes_max(options))
        self.http = HttpTransport(
            bindings(methods), endpoints(has_debug=http.has_debug), http, options.defects
        )
        self._calls = SplitTransport(self.transport, self.http)
        self._waiting = WaitingCalls(self.transport, self.http)
        self._redirector = ClientRedirector(
            self.transport, self.http, options.request_timeout_seconds
        )
        self._pending_max = options.limits.pending_requests_max
        self._responses = ResponseEncoder(options.cluster_id, options.node_id)
        slow_requests = SlowRequests(options.slow_request_seconds)
        self._outbox = Outbox(
            self._calls,
            dead_after_seconds=options.dead_after_seconds,
            on_defect=self._fail_call,
            on_overflow=self._end_slow_call,
        )
        self._replies = EtcdReplies(
            self._outbox,
            slow_requests,
            options.audit,
            options.failures,
            call_of=self.call_of,
            connection_of=self._connection_of,
        )
        traffic = TrafficSampler(options.failures)
        super().__init__(options, self._replies, slow_requests, traffic, awaits_leader=True)
        self.serving_state = self.service.serving_state
        self.service.gate.send_to_primary = self._send_to_primary
        self._admission = Admission(self.service, self._calls, self._redirector)
        self._replies.try_repeat = self._try_repeat
        self._endpoints = self._http_endpoints(methods)
        transport, outbox = self._calls, self._outbox
        self._watch = WatchCalls(self.watches, transport, outbox, self._responses)
        self._watch.cancel = self.transport.cancel
        self._keep_alives = KeepAlives(
            transport, outbox, self._replies, self._responses, self._submit
        )
        self._recipes = Recipes(
            transport,
            outbox,
            self._replies,
            self.watches,
            self._submit_step,
            on_end=self.service.drop_snapshots,
        )
        self._ranges = RangeResponder(
            transport, outbox, self._responses, self._submit, traffic, free_bytes=options.free_bytes
        )
        self._unary = self._unary_by_method(methods)
        self._recipe_starters = {methods[path]: starter for path, starter in RECIPES.items()}
        self._counted_as = {methods[path]: COUNTED_AS[path] for path in RECIPES}
        self._local = {methods[path]: response for path, response in LOCAL_HANDLERS.items()}
        self._watch_method = methods["/etcdserverpb.Watch/Watch"]
        self._info = LeaderInfo(0, 0, Role.FOLLOWER)
        self._now = 0.0
        self._to_supervisor: list[MetricsRequest] = []
        #: These counters are reported in the gateway's status.
        self.calls_count = 0
        self._client_versions = ClientVersions()
        self._handlers = self._handlers_of_calls()

    def _http_endpoints(self, methods: Mapping[str, Method]) -> Endpoints:
        options, replies = self._options, self._replies
        member = ProbeTarget(
            options,
            self.service,
            replies,
            methods.values(),
            clock=lambda: self._now,
            send_query=self._query_supervisor,
        )
        return Endpoints(
            self.http,
            replies,
            member,
            server_version=options.server_version,
            storage_version=STORAGE_VERSION,
        )

    def _query_supervisor(self, request: MetricsRequest) -> None:
        self._to_supervisor.append(request)

    def _unary_by_method(self, methods: Mapping[str, Method]) -> dict[Method, UnaryMethod]:
        traffic = self.service.traffic
        range_streams = RangeStreamResponder(self._outbox, self._responses, traffic)
        large = LargeResponses(self._calls, self._outbox, self._responses)
        by_path = unary_methods(
            self._calls, self._responses, self._ranges, range_streams, large, traffic=traffic
        )
        return {methods[path]: unary for path, unary in by_path.items()}

    def _connection_of(self, token: int) -> int:
        """Return a number that identifies a call's connection on either transport, or 0 if it has none."""
        if token < HTTP_TOKENS:
            return connection_of(token)
        return -self.http.connection_of(token)

    def _is_connected(self, number: int) -> bool:
        return (
            self.transport.is_connected(number) if number > 0 else self.http.is_connected(-number)
        )

    def _handlers_of_calls(self) -> dict[type[HttpEvent], Callable[[HttpEvent], None]]:
        """Return the handler for each kind of transport event."""
        return {
            Call: lambda event: self._on_call(cast(Call, event)),
            Opened: lambda event: self._on_opened(cast(Opened, event)),
            StreamMessage: lambda event: self._on_message(cast(StreamMessage, event)),
            HalfClosed: lambda event: self._keep_alives.half_closed(event.token),
            Closed: lambda event: self._on_closed(event.token),
            Writable: lambda event: self._on_writable(event.token),
            HttpRequest: lambda event: self._endpoints.handle(cast(HttpRequest, event)),
        }

    # --- transport events -------------------------------------------------------------------------

    def step_calls(self, events: Sequence[HttpEvent], now: float) -> None:
        """Handle events from the transports."""
        self._now = now
        handlers = self._handlers
        for event in events:
            try:
                handlers[type(event)](event)
            except Exception as error:
                self._fail_call(event.token, error)

    def _fail_call(self, token: int, error: Exception) -> None:
        """Fail a call whose handler raised an unexpected exception."""
        self._end_call(token, self._options.defects.contain("a call", error))

    def _end_slow_call(self, token: int, error: ZetcdError) -> None:
        """Terminate a call whose client has stopped reading."""
        self.watches.refusals["slow-clients"] += 1
        self._end_call(token, error)

    def _end_call(self, token: int, error: ZetcdError) -> None:
        """Terminate any kind of call from the server side and discard its state."""
        self._on_closed(token)
        self._calls.finish(token, status_of(error))

    def _on_call(self, call: Call, *, has_waited: bool = False) -> None:
        """Start a fully received call, or queue it until the gateway has capacity."""
        has_capacity = self._replies.pending_count < self._pending_max
        may_wait = (
            not has_capacity or self._waiting.count or len(call.message) > SMALL_REQUEST_BYTES
        )
        if may_wait and not has_waited and self._defer_call(call, has_room=has_capacity):
            return
        self.calls_count += 1
        self._client_versions.count(call.head)
        method = call.head.method
        unary = self._unary.get(method)
        try:
            if unary is not None:
                self._begin_unary(call, unary)
            elif method in self._recipe_starters:
                need = Requirement.STATUS if method.path == _SNAPSHOT_PATH else Requirement.CURRENT
                if self._turn_away(call, need):
                    return
                if self.service.limits.is_active:
                    self._admit_recipe(call)
                recipe = self._recipe_starters[method](call.message, self._responses)
                connection = self._connection_of(call.token)
                self._recipes.start(call.token, recipe, call.head, call.deadline, connection)
            elif not self._turn_away(call, Requirement.STATUS):
                header = self.service.header()
                self._local[method](
                    LocalCall(self._calls, call.token, call.message, header, self._responses)
                )
        except DecodeError as error:
            self._calls.finish(call.token, malformed(error))
        except ZetcdError as error:
            self._calls.finish(call.token, status_of(as_safe_to_retry(error)))

    def _admit_recipe(self, call: Call) -> None:
        """Count a multi-step call against the limits, and raise an error if any limit is exceeded."""
        counted = self._counted_as[call.head.method](call.message)
        try:
            self.service.limits.charge_call(
                call.head, counted, self._now, self._connection_of(call.token)
            )
        except ZetcdError as error:
            if self.service.audit is not None:
                requested = (call.token, call.head, counted)
                self.service.audit.call_refused(requested, call.head.method.path, error)
            raise

    def _begin_unary(self, call: Call, unary: UnaryMethod) -> None:
        if len(call.message) > _LARGE_CALL_BYTES and call.head.method.path == _TXN_PATH:
            request = self._read_large_txn(call.message)
        else:
            request = unary.read(call.message)
        may_turn_away = self.is_aside or not self._info.leader
        if may_turn_away and self._turn_away(call, redirection_need(request)):
            return
        self._submit(
            call.token, request, unary.responder, call.head, len(call.message), call.deadline
        )

    def _turn_away(self, call: Call, need: Requirement) -> bool:
        return self._admission.turn_away(
            call.token, call.head, need, self._now, call.deadline, message=call.message
        )

    def _defer_call(self, call: Call, *, has_room: bool) -> bool:
        """Queue a call if it cannot start yet. Return False if it can start immediately."""
        if not self._waiting.must_wait(call, has_room=has_room, class_max=self._class_max()):
            return False
        if self._admission.lacks_leader(call.head, self._now):
            return False
        is_rejected = self.is_damaged or (self.is_aside and keeps_retrying(call.token, call.head))
        if (is_rejected and has_room) or self._can_bypass_writes(call):
            return False
        if not self._waiting.add(call):
            self.transport.refusals["request-memory"] += 1
            self._calls.finish(call.token, status_of(RequestTooManyRequests()))
        return True

    def _can_bypass_writes(self, call: Call) -> bool:
        """Return whether a call may bypass the queue. Reads may do so when the gateway is saturated with writes."""
        method = call.head.method
        if method.path == _PUT_PATH or len(call.message) > _LARGE_CALL_BYTES:
            return False
        if not self._has_reserve(self._replies.pending_count):
            return False
        if method.path == _TXN_PATH and not self.service.are_writes_stalled(self._now):
            # Unless writes are stalled, it is not worth decoding each transaction twice to find the read-only ones.
            return False
        unary = self._unary.get(method)
        try:
            return (
                method in self._local
                if unary is None
                else can_bypass_writes(unary.read(call.message))
            )
        except DecodeError, ZetcdError:
            return True

    def _class_max(self) -> int:
        """Return the largest size class of calls that can currently be started."""
        if self.is_damaged:
            return HUGE
        if self.service.is_backed_up:
            return SMALL
        return LARGE if self._now < self.service.huge_waits_until() else HUGE

    def _can_begin_waiting(self) -> bool:
        has_capacity = self._replies.pending_count < self._pending_max
        return has_capacity and self._waiting.has_next(self._class_max())

    def _begin_waiting(self) -> None:
        for _ in range(_WAITING_CALLS_PER_ITERATION):
            if not self._can_begin_waiting():
                return
            call = self._waiting.take(self._class_max())
            try:
                self._on_call(call, has_waited=True)
            except Exception as error:
                self._fail_call(call.token, error)

    def _read_large_txn(self, message: bytes) -> Message:
        """Parse a large transaction. It could contain a million operations, so stop at the first error."""
        check_size(len(message), self._options.request_bytes_max)
        return read_large_txn(message, self._options.txn_ops_max)

    def _submit_step(
        self, request_id: int, request: Message, responder: Recipient, credentials: Credentials
    ) -> None:
        """Submit a request that the gateway generated on behalf of a call. The usual limits apply."""
        self._submit(request_id, request, responder, credentials, len(encode(request)))

    def _submit(  # noqa: PLR0917 - called for every request
        self,
        request_id: int,
        request: Message,
        responder: Recipient,
        credentials: Credentials,
        body_bytes: int = 0,
        deadline: float | None = None,
    ) -> None:
        """Submit a request to the service. If it is rejected, the recipient is notified as for any other error."""
        timeout = self._options.request_timeout_seconds
        now = self._now
        pending = Pending(
            responder,
            request_id,
            request,
            started=now,
            deadline=now + timeout,
            body_bytes=body_bytes,
        )
        pending.credentials = credentials
        pending.client_deadline = deadline or self._recipes.deadline_of(request_id)
        self._replies.open(pending)
        try:
            self.service.submit(pending)
        except ZetcdError as error:
            self._replies.fail(pending, as_safe_to_retry(error))

    def call_of(self, request_id: int) -> int:
        """Return the token of the call that an open request belongs to, or 0 if it is unknown."""
        if request_id >= 0:
            return request_id
        return self._keep_alives.call_of(request_id) or self._recipes.call_of(request_id)

    def _on_opened(self, event: Opened) -> None:
        """Start handling a client-streaming call."""
        self.calls_count += 1
        self._client_versions.count(event.head)
        token, is_watch = event.token, event.head.method is self._watch_method
        if self.service.is_draining:
            self._calls.finish(token, status_of(Stopped()))
            return
        need = Requirement.WATCH if is_watch else Requirement.RENEWAL
        if self._admission.turn_away(token, event.head, need, self._now):
            return
        if is_watch:
            self._watch.open(token, event.head, self._connection_of(token), self._now)
            # A client treats its stream as established only once it receives the headers.
            self._calls.send_headers(token)
        else:
            self._keep_alives.open(token, event.head)

    def _on_message(self, event: StreamMessage) -> None:
        # The call belongs to one of these two handlers, unless the server has already closed it.
        self._watch.message(event.token, event.message)
        self._keep_alives.message(event.token, event.message)

    def _on_closed(self, token: int) -> None:
        """Clean up after a call that the client has closed. Writes that were already proposed are not undone."""
        pending = self._replies.find(token)
        if pending is not None:
            self._replies.close(pending)
        if self._waiting.count:
            self._waiting.forget(token)
        self._ranges.forget(token)
        self._watch.close(token)
        self._keep_alives.close(token)
        self._recipes.close(token)
        self._endpoints.close(token)
        self._outbox.forget(token)

    def _on_writable(self, token: int) -> None:
        if self._outbox.send_waiting(token):
            self._watch.writable(token)
            self._keep_alives.writable(token)
            self._recipes.writable(token)
            if (pending := self._replies.find(token)) is not None:
                self.service.resume_read(pending)

    # --- node events ------------------------------------------------------------------------------

    def step_node(self, message: Message, now: float) -> None:
        """Handle one message from another actor of this node."""
        self._now = self._replies.now = now
        if type(message) is WatchDelivery:
            self.watches.deliver(message, now)
            self.http.set_auth_enabled(is_guarded=self.service.identity.is_enabled)
        elif type(message) is MetricsResponse:
            self._endpoints.node_metrics(message)
        else:
            if type(message) is LeaderInfo:
                self._on_leader_info(message)
            self.service.step(message, now)
            if type(message) is ApplyBusy and message.is_busy:
                self._endpoints.apply_became_busy()

    def _on_leader_info(self, info: LeaderInfo) -> None:
        self._info = info
        if not info.leader and not self.service.leader_absence.is_leaderless:
            self._endpoints.leader_lost()

    def _close_leaderless_streams(self) -> None:
        """Close all streams that require a leader."""
        for token, head in self._streams().items():
            if head.method.server_streams and needs_leader(head):
                self._end_stream(token, NoLeader())

    def _send_waiting_calls_to_leader(self, now: float) -> None:
        """Send away the calls that began to wait while the lack of a leader could still be an ordinary election."""
        for pending in list(self._replies.waiting()):
            token, head = pending.request_id, pending.credentials
            if token > 0 and isinstance(head, Head) and can_redirect(pending):
                need, deadline = redirection_need(pending.request), pending.client_deadline
                if self._admission.try_send_to_leader(token, head, need, now, deadline):
                    self._on_closed(token)

    def _streams(self) -> dict[int, Head]:
        """Return the request headers of all long-lived calls, keyed by call token."""
        return self._watch.tokens() | self._keep_alives.tokens() | self._recipes.tokens()

    def _end_stream(self, token: int, error: ZetcdError) -> None:
        self._watch.end(token, status_of(error))
        self._keep_alives.end(token, status_of(error))
        self._recipes.end(token, error)

    def on_actor_started(self, neighbour: ActorRole, now: float) -> None:
        """Handle another actor starting or restarting."""
        self._now = now
        super().on_actor_started(neighbour, now)

    def attach_sockets(self, sockets: CallSockets) -> None:
        self._watch.sockets = sockets

    @property
    def waiting_bytes(self) -> int:
        """The number of bytes queued for clients."""
        return self._outbox.stream_bytes + self.transport.queued_bytes_total

    def drain(self, now: float, seconds: float) -> None:
        """Send GOAWAY. In-flight calls are still served, because etcd clients do not retry writes."""
        self.service.stop_awaiting_leader()
        self._redirector.send_all()
        # Some clients close their watches as soon as they receive GOAWAY.
        for session in self._watch.sessions():
            self.watches.send_positions(session)
        self.transport.drain(now, seconds)
        self.http.drain(now, seconds)
        # Keep-alive streams would prevent the gateway from ever becoming idle.
        for token in self._keep_alives.tokens():
            self._end_stream(token, Stopped())

    @property
    def is_idle(self) -> bool:
        """Whether all calls have completed and no new calls can arrive."""
        if self._replies.pending_count or self._waiting.count or self._outbox.has_jobs:
            return False
        return self.transport.is_drained and self.http.is_drained

    def close_clients(self) -> None:
        """Close all streams so that clients resume them on another member."""
        self._redirector.send_all()
        for token in self._streams():
            self._end_stream(token, Stopped())

    def update_redirection(self, now: float) -> None:
        """Start or stop redirecting clients to other members.

        While clients are being redirected, new handshakes are delayed so that load balancers prefer other members.
        """
        super().update_redirection(now)
        self._update_handshake_delay()
        if self.service.has_leader and not self.is_aside:
            self._redirector.send_all()

    def _update_handshake_delay(self) -> None:
        # A member that has just started needs this time to learn whether the others are serving.
        rebuilds = self.serving_state.is_rebuilding and self.service.has_other_voters()
        waits = self._now >= self._redirector.undelayed_until if self.is_aside else rebuilds
        self.transport.delay_handshakes(HANDSHAKE_DELAY_SECONDS if waits else 0.0)

    def _step_aside(self, now: float) -> None:
        self._now = self._replies.now = now
        self._redirector.send_all()
        catches_up = self.serving_state.aside_reason == CATCHING_UP and not self.is_damaged
        self._redirector.undelayed_until = now + UNDELAYED_SECONDS * catches_up
        error = Unhealthy(self.serving_state.step_aside_reason())
        writers: set[int] = set()
        for pending in list(self._replies.waiting()):
            token, head = pending.request_id, pending.credentials
            if token < 0 or not isinstance(head, Head):
                # The request is a probe's read, or part of a multi-step call that may already have written data.
                continue
            if pending.is_proposed:
                writers.add(self._connection_of(token))
            should_move = can_redirect(pending) and self._should_redirect(pending.request)
            # With no time left, the redirector rejects the call at once, instead of holding it.
            if should_move and self._admission.redirect(token, head, now, deadline=now):
                self._replies.fail(pending, error)
        for session in self._watch.sessions():
            self._move_watch_call(session, has_writes=session.connection in writers)
        for token, head in self._streams().items() if self.is_damaged else ():
            self._redirector.drain_connection(token, head, now)
            self._end_stream(token, Stopped())

    def _move_watches(self, session: WatchSession) -> None:
        if isinstance(session, WatchCall):
            self._move_watch_call(session, has_writes=False)

    def _move_watch_call(self, session: WatchCall, *, has_writes: bool) -> None:
        token, head = session.call, session.head
        is_own = is_own_client(head)
        # clientv3 hands every progress notification to its application, which may expect an event in each response.
        moves = keeps_retrying(token, head) and (is_own or self.watches.can_move_unnoticed(session))
        if moves or self.is_damaged:
            self.watches.send_positions(session)
        # The zetcd client would lose the results of its writes with the connection. It moves when they time out.
        if moves and not (is_own and has_writes):
            self._redirector.drain_connection(token, head, self._now)
            self._end_stream(token, Stopped())

    def _send_to_primary(self, pending: Pending, refusal: ZetcdError) -> None:
        token = self.call_of(pending.request_id)
        self._redirector.to_primary(
            token, pending, lambda: self._replies.fail(pending, refusal), self._now
        )

    def record_demotion(self, now: float) -> None:
        """Record that the cluster has just become a standby."""
        self._redirector.demoted_at = now

    def _try_repeat(self, pending: Pending, error: ZetcdError) -> bool:
        token = self.call_of(pending.request_id)
        is_repeated = self._admission.try_repeat(token, pending, error, self._now)
        if is_repeated:
            self._on_closed(token)
        return is_repeated

    # --- once per event loop iteration ------------------------------------------------------------

    def ready(self, now: float) -> EtcdReady:
        """Serve a bounded batch of reads and return the messages queued since the last call."""
        self._now = self._replies.now = now
        if self.service.leader_absence.is_due(now):
            self._close_leaderless_streams()
            self._send_waiting_calls_to_leader(now)
        service, watches = self.service, self.watches
        if service.authorizer.has_changed:
            self.http.set_auth_enabled(is_guarded=service.identity.is_enabled)
        self._watch.advance(now)
        watches.advance(now)
        if self._waiting.count:
            self.transport.keep_windows_open(is_wanted=service.are_writes_stalled(now))
            self._begin_waiting()
        self._recipes.advance(now)
        self._endpoints.advance(now)
        self._redirector.send_due(now)
        service.advance(now)
        if self.is_aside or self.transport.handshake_delay or not service.gate.is_clear:
            self._update_handshake_delay()
        self._watch.encoder.work = 0
        for token in self._outbox.advance(now):
            self._on_writable(token)
        to_raft, to_apply = service.take_messages()
        ready = EtcdReady(to_raft, to_apply, watches.take(), self._to_supervisor)
        self._to_supervisor = []
        return ready

    @property
    def has_messages(self) -> bool:
        """Whether messages are already queued for `ready` to return."""
        return self.service.has_messages or bool(self._to_supervisor)

    def wake_at(self) -> float:
        if self._outbox.has_jobs or self.watches.has_work:
            return 0.0
        if self._waiting.count and self._can_begin_waiting():
            return 0.0
        is_paced = self._waiting.count and self._class_max() == LARGE
        return min(
            self.service.huge_waits_until() if is_paced else float("inf"),
            self.service.wake_at(),
            self.service.leader_absence.due_at,
            self._watch.wake_at(),
            self._recipes.wake_at(),
            self._endpoints.wake_at(),
            self._redirector.wake_at(),
        )

    def metrics(self) -> tuple[MetricSample, ...]:
        transport, http = self.transport, self.http
        return (
            *self.service.metrics(),
            *call_metrics(transport.methods),
            *self._client_versions.samples(),
            *health_metrics(self._endpoints.metrics),
            sample("etcd_network_client_grpc_received_bytes_total", transport.received_bytes),
            sample("etcd_network_client_grpc_sent_bytes_total", transport.sent_bytes),
            sample("zetcd_gateway_connections", transport.connection_count, "grpc"),
            sample("zetcd_gateway_connections", http.connection_count, "http"),
        )

    def refusals(self) -> Counter[str]:
        """Return the number of calls and connections terminated by each limit."""
        return super().refusals() + self.transport.refusals + Counter(self.http.refusals)

    def limit_reached(self) -> str:
        """Describe the limit that is causing all new clients to be rejected, or return "" if there is none."""
        count = max(self.transport.connection_count, self.http.connection_count)
        is_full = count >= self.transport.options.connections_max
        return "gateway.connections-max has been reached" if is_full else ""

    def facts(self) -> dict[str, int]:
        return self.service.facts() | {
            "calls": self.calls_count,
            "connections": self.transport.connection_count,
            "errors": self._replies.errors_count,
            "http_connections": self.http.connection_count,
            "pending": self._replies.pending_count,
            "queued_bytes": self.transport.queued_bytes_total,
            "read_twice": self._ranges.read_twice_count,
            "recipes": self._recipes.count,
            "stalled": self._outbox.waiting_count,
            "streams": self.transport.stream_count,
            "waiting": self._waiting.count,
            "watchers": self.watches.watchers_count,
            "watch_responses": self.watches.delivered_count,
        }

    def check(self) -> None:
        self.service.check()
        self._replies.check()
        self.watches.check()
