"""The gateway process for the etcd API. It connects `EtcdGateway` to its sockets.

The gRPC server accepts all connections on the client port. If a connection starts with an HTTP/1.1 request, its socket
is handed over to the HTTP server. Both servers run on the actor's event loop.

Like the peer-tls actor, this actor runs on asyncio, whose transports handle thousands of connections more efficiently
than our own poll loop would. Whenever input arrives, the actor handles client calls and messages from other actors, and
then sends the core's output.

    sockets ─► servers ─ calls ► handle_calls ┐
                                              ├─► turn: inbox, core, mailbox ─► servers ─► sockets
    mailbox ────── readable ────► take_turn ──┘
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final
from urllib.parse import urlsplit

from msgspec import structs

from zetcd.actors.actor import SUPERVISOR, Actor
from zetcd.actors.etcd_listening import EtcdListeners, Listeners, bound_listeners
from zetcd.actors.event_loop import run_on_event_loop
from zetcd.actors.gateway.accepting import AcceptPacer
from zetcd.actors.gateway.node_side import INBOX, GatewayActor, gateway_options, neighbours
from zetcd.actors.run import ActorContext
from zetcd.common.version import API_VERSION
from zetcd.config import Config
from zetcd.config.standby_checks import pass_target
from zetcd.core.standby import ClientMode, client_mode
from zetcd.errors import InvariantViolation
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.etcd.gateway import message_bytes_max, transport_options
from zetcd.gateway.pending import Credentials
from zetcd.gateway.transport.full_socket import discard, unsent_bytes
from zetcd.gateway.transport.grpc import TransportOptions
from zetcd.gateway.transport.grpc.connection import connection_of
from zetcd.gateway.transport.grpc.options import UNLIMITED_STREAMS
from zetcd.gateway.transport.grpc_server import GrpcServer
from zetcd.gateway.transport.http import HTTP_TOKENS, HttpEvent, HttpOptions
from zetcd.gateway.transport.http_server import HttpServer
from zetcd.messages.node import MetricSample, Shutdown
from zetcd.messages.state import GatewayActorState
from zetcd.runtime.pass_through import PassThrough
from zetcd.runtime.processes.memory import Memory
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.runtime.tls.certificate_files import certificate_metrics

#: How long to wait for connections to close after the gateway announces that it is shutting down.
_CLOSE_GRACE_SECONDS: Final = 0.05
#: How long to keep connections open after the cluster's role changes.
_DISCONNECT_SECONDS: Final = 0.25
_NO_STANDBY: Final = (
    "standby.pass-to is set, but this cluster has never been a standby; remove the setting"
)
#: gRPC's default minimum interval between client pings.
_PING_INTERVAL_MIN: Final = 300.0
#: The maximum number of bytes to parse per HTTP connection in one event loop iteration. JSON is slower to parse than
#: protobuf.
_HTTP_READ_BYTES_MAX: Final = 16 * 1024
#: The number of commas and braces needed to encode one comparison and two operations as JSON, with all fields set.
_JSON_VALUES_PER_OP: Final = 40
#: How often to retry sending when the pipe to another actor is full.
_FLUSH_INTERVAL_SECONDS: Final = 0.005


class EtcdGatewayActor(GatewayActor[EtcdGateway]):
    """A gateway that serves the etcd API."""

    def __init__(self, setting: ActorContext, core: EtcdGateway, listeners: Listeners) -> None:
        super().__init__(setting, core, lambda token: self._server.remote_of(connection_of(token)))
        self._listeners = listeners
        self._loop: asyncio.AbstractEventLoop
        self._server: GrpcServer
        self._http_server: HttpServer
        self._ended: asyncio.Future[None]
        self._etcd_listeners: EtcdListeners
        self._renewal: asyncio.Task[None]
        #: The task that opens the client listeners; created once this member has published its name.
        self._opening: asyncio.Task[None] | None = None
        self._timer: asyncio.Handle | None = None
        #: The timer's deadline. It is tracked here because uvloop does not expose it for a timer that is due
        #: immediately.
        self._timer_at = float("inf")
        self._is_iteration_due = False
        self._accept_pacer = AcceptPacer(self._suspend)
        self._is_suspended = False
        self._has_failed = False
        #: The proxy for ``standby.pass-to``. It exists only while this member is accepting clients but not yet serving
        #: them locally.
        self._pass_through: PassThrough | None = None
        #: Whether the store has caught up to a read index at least once since this process started.
        self._is_current = False

    def origin_of(self, request_id: int, credentials: Credentials) -> tuple[str, str]:
        core = self._core
        token = core.call_of(request_id)
        if not token:
            return "", ""
        if token >= HTTP_TOKENS:
            return "http", self._http_server.remote_of(core.http.connection_of(token))
        return "grpc", self._server.remote_of(connection_of(token))

    def unsent_bytes(self, token: int) -> int:
        found = self._socket_of(token)
        return 0 if found is None else unsent_bytes(found)

    def disconnect(self, token: int) -> None:
        if (found := self._socket_of(token)) is not None:
            discard(found)

    def _socket_of(self, token: int) -> asyncio.Transport | None:
        if token >= HTTP_TOKENS:
            return self._http_server.socket_by_number(self._core.http.connection_of(token))
        return self._server.socket_of(token)

    def listener_problem(self) -> str:
        # A store that is being repaired has no role record, which makes the cluster look like a primary. Trust the role
        # only once the store has caught up.
        is_primary = self._is_current and not self._core.serving_state.record.is_standby
        if self._pass_through is not None and is_primary:
            return _NO_STANDBY
        return self._etcd_listeners.problem()

    def state(self) -> GatewayActorState:
        counterpart = self._core.service.reported_conflict(self.clock.now())
        return structs.replace(
            super().state(),
            certificates=self._etcd_listeners.certificates,
            counterpart=counterpart,
        )

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the status fields, including the number of proxied connections if pass-through is active."""
        passing = self._pass_through
        if passing is None or not passing.is_passing:
            return super().facts()
        return tuple(sorted((*super().facts(), ("passed", str(len(passing.connections))))))

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the gateway's metrics, including the certificate metrics.

        Only one gateway reports certificate metrics, because metrics with the same name are summed.
        """
        certificates = () if self.mailbox.address.instance else self._etcd_listeners.certificates
        return (*super().metrics(), *certificate_metrics(certificates))

    # --- event loop -------------------------------------------------------------------------------

    def run(self, sources: Sequence[Pollable]) -> None:
        """Serve clients until the actor stops. Exceptions propagate to the caller."""
        run_on_event_loop(self._serve, sources)

    async def _serve(self, descriptor: int) -> None:
        loop = self._loop = asyncio.get_running_loop()
        loop.set_exception_handler(self._on_loop_failure)
        self._ended = loop.create_future()
        await self._listen(loop)
        # ZeroMQ's file descriptor is edge-triggered, so the inbox has to be drained on every wakeup.
        loop.add_reader(descriptor, self.run_iteration)
        try:
            self.run_iteration()
            await self._ended
            self._stop_listening()
            await self._http_server.stop(_CLOSE_GRACE_SECONDS)
            await self._server.stop(_CLOSE_GRACE_SECONDS)
        finally:
            loop.remove_reader(descriptor)
            if self._timer is not None:
                self._timer.cancel()

    async def _listen(self, loop: asyncio.AbstractEventLoop) -> None:
        calls, listeners = _Calls(self), self._listeners
        defects = self._core.service.defects
        http = self._http_server = HttpServer(
            self._core.http,
            calls,
            loop=loop,
            defects=defects,
            on_accept=self._on_accept,
            read_bytes_max=_HTTP_READ_BYTES_MAX,
        )
        # As in etcd, the gRPC port does not serve HTTP/1.1 if there is a separate HTTP listener.
        take_over = None if listeners.http else http.adopt
        self._server = GrpcServer(
            self._core.transport,
            calls,
            loop=loop,
            take_over=take_over,
            defects=defects,
            on_accept=self._on_accept,
        )
        self._core.attach_sockets(self)
        if take_over is not None:
            self._server.serve_requests(take_over)
        self._etcd_listeners = EtcdListeners(self._config, listeners, self._server, http)
        await self._etcd_listeners.open()
        self._renewal = loop.create_task(self._etcd_listeners.renew_forever())
        self._renewal.add_done_callback(self._listening_ended)

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Stop listening before draining, so that disconnected clients do not reconnect to this member."""
        self._stop_listening()
        super().shut_down(request, now)

    def _stop_listening(self) -> None:
        """Close the listeners, so that new connections are refused immediately."""
        self._renewal.cancel()
        if self._pass_through is not None:
            self._pass_through.stop()
            self._pass_through = None
        if self._opening is not None:
            self._opening.cancel()
        for listener in (*self._server.release_listeners(), *self._http_server.release_listeners()):
            listener.close()
        self._listeners.close()

    def _listening_ended(self, task: asyncio.Task[None]) -> None:
        """Treat a failure in the listener task like any other unexpected error."""
        failure = None if task.cancelled() else task.exception()
        if failure is not None:
            self._fail(failure)

    def _fail(self, failure: BaseException) -> None:
        """End the actor, and take no further step in the callbacks that the event loop still runs.

        A failed step may have dropped a write's result, and a later step would then propose that write again.
        """
        self._has_failed = True
        if not self._ended.done():
            self._ended.set_exception(failure)

    def admit_clients(self) -> None:
        """Start a task that opens the client listeners after the current event loop iteration."""
        if self.is_draining:
            return
        self._opening = self._loop.create_task(self._admit_clients())
        self._opening.add_done_callback(self._listening_ended)

    async def _admit_clients(self) -> None:
        await self._etcd_listeners.serve_clients()
        if self._config.standby.pass_to:
            self._start_pass_through()
        self.clients_admitted()
        self._schedule()

    def _start_pass_through(self) -> None:
        config, sockets = self._config, [each.socket for each in self._listeners.clients]
        self._pass_through = PassThrough(
            self._loop, sockets, pass_target(config), config.gateway.connections_max
        )
        self._core.service.gate.confirm(
            self.clock.now(), float("inf"), self._on_first_index, awaits_leader=True
        )
        self.apply_role()

    def _on_first_index(self, is_confirmed: bool) -> None:
        self._is_current = is_confirmed
        self.apply_role()

    def apply_role(self) -> None:
        """Depending on the cluster's role, serve clients, make them wait, or proxy them to the source cluster."""
        if self._pass_through is None:
            return
        clients = client_mode(self._core.serving_state.record, is_current=self._is_current)
        if clients is ClientMode.PASSED:
            self._pass_through.start()
            return
        self._pass_through.stop()
        if clients is ClientMode.SERVED:
            self._pass_through = None
            self._opening = self._loop.create_task(self._etcd_listeners.serve_proxied_listeners())
            self._opening.add_done_callback(self._listening_ended)

    def disconnect_clients(self) -> None:
        """Terminate streams immediately, and close connections once their pending responses have been sent."""
        super().disconnect_clients()
        if self._core.service.serving_state.record.is_standby:
            self._core.record_demotion(self.clock.now())
        for connection in (*self._server.sockets(), *self._http_server.sockets()):
            self._loop.call_later(_DISCONNECT_SECONDS, connection.abort)

    def _on_loop_failure(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Exit the process after an error outside a step, unless it affects only one connection or an accept."""
        failure = context.get("exception")
        if isinstance(failure, OSError) or self._ended.done():
            return
        socket = context.get("transport")
        if socket is not None and isinstance(failure, Exception):
            socket.abort()
            self._core.service.defects.contain("a connection", failure)
            return
        self._fail(failure or InvariantViolation(str(context.get("message"))))

    def handle_calls(self, events: Sequence[HttpEvent]) -> None:
        """Pass client calls to the core, and process its output."""
        if self._has_failed:
            return
        try:
            self._step_calls(events)
        except Exception as error:  # noqa: BLE001 - raised again by `_serve`
            self._fail(error)

    def _step_calls(self, events: Sequence[HttpEvent]) -> None:
        now, core = self.clock.now(), self._core
        core.step_calls(events, now)
        if self._is_suspended:
            return
        wake_at = core.wake_at()
        if wake_at > now and not core.has_messages and not self.is_draining:
            # The calls are waiting for an in-flight request, such as a read index request, so there is nothing else to
            # do yet.
            self._flush()
            self._wake_in(min(wake_at, self._next_report) - now)
        else:
            # Do not check the inbox. Polling it costs two system calls, and its file descriptor will signal any new
            # messages.
            self.process_pending(now)
            self._end_iteration()

    def run_iteration(self) -> None:
        """Run one iteration of the actor's loop, and schedule the next."""
        if self._is_suspended or self._has_failed:
            return
        try:
            self.run_once()
            self._end_iteration()
        except Exception as error:  # noqa: BLE001 - raised again by `_serve`
            self._fail(error)

    def _on_accept(self) -> None:
        self._accept_pacer.accepted(is_busy=self._is_iteration_due or self._core.http.has_jobs)

    def _suspend(self, is_suspended: bool) -> None:
        self._is_suspended = self._core.http.is_suspended = is_suspended
        self.run_iteration()

    def _run_due_iteration(self) -> None:
        # Only this callback clears the flag. Otherwise, extra callbacks could be queued and would run before the
        # sockets are polled again.
        self._is_iteration_due = False
        self.run_iteration()

    def _end_iteration(self) -> None:
        if not self.is_running:
            if not self._ended.done():
                self._ended.set_result(None)
            return
        self._flush()
        self._schedule()

    def _flush(self) -> None:
        """Write the pending responses to the clients."""
        core = self._core
        transport, http = core.transport, core.http
        if transport.has_output or transport.has_events:
            self._server.flush()
        if http.has_output or http.has_events:
            self._http_server.flush()

    def _schedule(self) -> None:
        now = self.clock.now()
        seconds = min(self.wait_seconds(now), self._next_report - now)
        if self.mailbox.has_backlog():
            seconds = min(seconds, _FLUSH_INTERVAL_SECONDS)
        if seconds <= 0 or self.mailbox.has_more:
            if not self._is_iteration_due:
                self._is_iteration_due = True
                self._loop.call_soon(self._run_due_iteration)
            return
        self._wake_in(seconds)

    def _wake_in(self, seconds: float) -> None:
        """Ensure that the actor wakes up within ``seconds``."""
        due = self._loop.time() + seconds
        if self._timer is not None:
            # Keep the existing timer if it fires earlier. One extra wakeup is cheaper than creating a new timer every
            # time.
            if self._timer_at <= due:
                return
            self._timer.cancel()
        self._timer_at = due
        self._timer = self._loop.call_at(due, self._timer_due)

    def _timer_due(self) -> None:
        self._timer = None
        self.run_iteration()

    def perform(self, now: float) -> None:
        """Send the core's messages to the other actors. Responses have already been passed to the transport."""
        core = self._core
        to_raft, to_apply, to_watch, to_supervisor = core.ready(now)
        for requested in to_supervisor:
            # The caller gets an error if the supervisor does not respond.
            self.mailbox.send(SUPERVISOR, requested)
        self.send_to_node(to_raft, to_apply, to_watch, now)

    def close(self) -> None:
        """Close the store and the listeners."""
        super().close()
        self._listeners.close()


class _Calls:
    """Receives calls from both the gRPC server and the HTTP server."""

    def __init__(self, actor: EtcdGatewayActor) -> None:
        self._actor = actor

    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        """Pass a batch of calls to the actor. The caller's timestamp is ignored; the actor uses its own clock."""
        self._actor.handle_calls(events)


def with_client_limits(config: Config, limits: TransportOptions) -> TransportOptions:
    """Apply the configured client limits to ``limits``. As in etcd, a setting of 0 selects gRPC's default."""
    limits = replace(
        limits,
        streams_max=config.max_concurrent_streams or UNLIMITED_STREAMS,
        ping_interval_min=config.grpc_keepalive_min_time or _PING_INTERVAL_MIN,
    )
    if not (config.grpc_keepalive_interval and config.grpc_keepalive_timeout):
        return limits
    return replace(
        limits,
        keepalive_interval=config.grpc_keepalive_interval,
        keepalive_timeout=config.grpc_keepalive_timeout,
    )


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build a gateway from the configuration, and bind its listeners."""
    config, mailbox = setting.config, setting.mailbox
    listeners = bound_listeners(config)
    options = replace(
        gateway_options(config, mailbox.address, mailbox.incarnation, Memory().limit_bytes()),
        server_version=API_VERSION,
        free_bytes=Memory().free_bytes(0) // config.gateway.etcd_processes,
    )
    message_bytes = message_bytes_max(options)
    limits = with_client_limits(config, transport_options(options))
    http = HttpOptions(
        message_bytes_max=message_bytes,
        process_body_bytes_max=limits.process_assembling_bytes_max,
        connections_max=limits.connections_max,
        json_list_items_max=max(HttpOptions().json_list_items_max, options.txn_ops_max),
        json_values_max=max(
            HttpOptions().json_values_max, _JSON_VALUES_PER_OP * options.txn_ops_max
        ),
        host_whitelist=config.host_whitelist,
        cors=config.cors,
        own_hosts=tuple(urlsplit(url).hostname or "" for url in config.advertise_client_urls),
        has_json_gateway=config.enable_grpc_gateway,
        has_debug=config.enable_pprof,
        console=config.console,
    )
    core = EtcdGateway(
        options,
        limits=limits,
        http=http,
        handling_clock=setting.clock.now if config.metrics == "extensive" else None,
    )
    return EtcdGatewayActor(setting, core, listeners), ()


__all__ = ["INBOX", "EtcdGatewayActor", "build", "neighbours"]
