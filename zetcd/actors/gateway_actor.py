"""The gateway process for the native protocol. It connects `NativeGateway` to the client socket.

Each event loop iteration has separate limits for client frames and for messages from other actors, so that neither can
starve the other.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import zmq

from zetcd.actors.actor import Actor, wait_and_run_once
from zetcd.actors.gateway.node_side import INBOX, GatewayActor, gateway_options, neighbours
from zetcd.actors.run import ActorContext
from zetcd.config import Config
from zetcd.config.native_urls import urls_of
from zetcd.config.urls import is_unix_socket
from zetcd.errors import ExitCode, PortInUse
from zetcd.gateway.native.gateway import NativeGateway
from zetcd.gateway.native.session import Session
from zetcd.gateway.pending import Credentials
from zetcd.messages.node import Shutdown
from zetcd.runtime.client_socket import ClientSocket, SendResult, ZmqClientSocket
from zetcd.runtime.files.background import poll_in_background
from zetcd.runtime.native_keys import NativeKeys, native_keys
from zetcd.runtime.processes.memory import Memory
from zetcd.runtime.sockets.inlet import Pollable, Waiter
from zetcd.telemetry import log as telemetry

#: The maximum number of client frames to handle per event loop iteration.
CLIENT_FRAMES_PER_ITERATION_MAX: Final = 512
#: The maximum number of bytes to read from clients per event loop iteration.
_CLIENT_BYTES_PER_ITERATION_MAX: Final = 1024 * 1024
#: The number of frames to receive at a time.
_FRAMES_PER_BATCH: Final = 16


class NativeGatewayActor(GatewayActor[NativeGateway]):
    """A gateway that serves the native protocol."""

    def __init__(
        self,
        setting: ActorContext,
        core: NativeGateway,
        socket: ClientSocket,
        keys: NativeKeys | None = None,
    ) -> None:
        # The client's address cannot be looked up, because a request id does not identify its session.
        super().__init__(setting, core, lambda _: "")
        self._socket = socket
        self._keys = keys
        self._has_more_frames = False
        #: Whether to warn, once per member, when authentication is found to be off.
        self._may_warn = not setting.mailbox.address.instance and _skips_certificates(
            setting.config
        )

    def origin_of(self, request_id: int, credentials: Credentials) -> tuple[str, str]:
        """Return the protocol name and the session's client address."""
        return "native", credentials.address if isinstance(credentials, Session) else ""

    def listener_problem(self) -> str:
        socket = self._socket
        return socket.problem() if isinstance(socket, ZmqClientSocket) else ""

    def run(self, sources: Sequence[Pollable]) -> None:
        """Run the event loop until the actor stops.

        Clients can connect early, but their requests are not read until the gateway is ready to serve them.
        """
        mailbox, _, *doors = sources
        waiter = Waiter([mailbox, *doors])
        while self.is_running and not self._serves_clients:
            wait_and_run_once(self, waiter)
        super().run(sources)

    def advance(self, now: float) -> None:
        """Process incoming client frames, then send the resulting output."""
        self._receive_frames(now)
        if self._keys is not None:
            self._handle_key_changes(self._keys, now)
        super().advance(now)

    def _receive_frames(self, now: float) -> None:
        """Receive frames in small batches, up to the per-iteration limits on frame count and total size."""
        core, limit = self._core, _FRAMES_PER_BATCH if self._serves_clients else 0
        for routing_id in self._socket.take_closed():
            core.connection_closed(routing_id)
        size = 0
        for _ in range(CLIENT_FRAMES_PER_ITERATION_MAX // _FRAMES_PER_BATCH):
            frames = self._socket.receive(limit)
            for routing_id, frame, owner, address in frames:
                size += 0 if frame is None else len(frame)
                core.step_client(routing_id, frame, now, owner)
                if address:
                    core.set_address(routing_id, address)
            has_closed = self._socket.has_closed
            self._has_more_frames = len(frames) == _FRAMES_PER_BATCH or has_closed
            if has_closed or not self._has_more_frames or size >= _CLIENT_BYTES_PER_ITERATION_MAX:
                return

    def _handle_key_changes(self, keys: NativeKeys, now: float) -> None:
        """Handle any changes to the key files."""
        withdrawn = keys.take_revoked()
        if withdrawn:
            self._core.revoke_keys(withdrawn)
        if keys.is_outdated and not self.is_draining:
            self._exit_for_restart(now)

    def _exit_for_restart(self, now: float) -> None:
        """Shut down gracefully for a restart, because ZeroMQ applies a new key only to new sockets."""
        telemetry.get_logger().info("this member's key has changed; clients must reconnect")
        self.exit_code = ExitCode.RESTORE
        self.shut_down(Shutdown(self._config.supervisor.drain_seconds), now)

    def perform(self, now: float) -> None:
        """Send the core's output."""
        core = self._core
        frames, to_raft, to_apply, to_watch = core.ready(now)
        self.send_to_node(to_raft, to_apply, to_watch, now)
        send = self._socket.send
        full: set[bytes] = set()
        for routing_id, frame in frames:
            # Once a client's pipe is full, hold back its later frames too, to keep them in order.
            result = SendResult.FULL if routing_id in full else send(routing_id, frame)
            if result is not SendResult.SENT:
                full.add(routing_id)
                core.send_failed(routing_id, frame, now, is_gone=result is SendResult.GONE)

    def report(self, now: float) -> None:
        """Report to the supervisor, and warn if this port lets clients avoid the etcd API's certificate check."""
        if self._may_warn and self.is_ready and not self._core.service.identity.is_enabled:
            self._may_warn = False
            telemetry.get_logger().warning(
                "clients of the native protocol need no certificate: unless authentication is on, anyone who "
                "reaches its port can read and write everything",
                listen_native_client_urls=self._config.listen_native_client_urls,
                mend="list the allowed clients in native-client-keys-file, or close the port with "
                "gateway.native-processes = 0",
            )
        super().report(now)

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until work is due, or 0 if there are client frames to read."""
        return 0.0 if self._has_more_frames else super().wait_seconds(now)

    def close(self) -> None:
        """Close the store and the socket, waiting briefly for the goodbye frames to be sent."""
        super().close()
        self._socket.close(0 if self.is_running else 200)


def _skips_certificates(config: Config) -> bool:
    """Return whether the etcd API requires client certificates while a native port accepts any client."""
    return (
        config.requires_client_certificates()
        and not all(map(is_unix_socket, config.listen_native_client_urls))
        and not config.native_client_keys_file
    )


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build a gateway from the configuration, and bind its client socket."""
    config, mailbox = setting.config, setting.mailbox
    address = mailbox.address
    urls = urls_of(
        config.listen_native_client_urls, address.instance, config.gateway.native_processes
    )
    keys = native_keys(config)
    if keys is not None:
        poll_in_background(keys.reload_if_changed)
    options = gateway_options(config, address, mailbox.incarnation, Memory().limit_bytes())
    try:
        socket = ZmqClientSocket(
            setting.context,
            urls,
            frame_bytes_max=config.gateway.frame_bytes_max,
            handshake_seconds=config.gateway.handshake_timeout,
            keys=keys,
            dead_after_seconds=options.dead_after_seconds,
        )
    except zmq.ZMQError as error:
        if error.errno == zmq.EADDRINUSE:
            raise PortInUse(f"listen-native-client-urls {' or '.join(urls)}") from error
        raise
    core = NativeGateway(
        options,
        setting.clock.now(),
        disconnect=socket.connections.disconnect,
        socket_bytes=socket.connections.socket_bytes,
    )
    doors = [] if socket.zap_handler is None else [socket.zap_handler]
    return NativeGatewayActor(setting, core, socket, keys), [socket, socket.connections, *doors]


__all__ = ["INBOX", "NativeGatewayActor", "build", "neighbours"]
