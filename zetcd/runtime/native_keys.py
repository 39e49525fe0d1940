"""Authenticates clients on the encrypted native port by checking ZeroMQ ZAP requests against key files.

For each new connection, ZeroMQ sends a ZAP request (RFC 27) containing the client's key, and continues to serve other
clients while it waits for the response. The gateway handles a few of these requests per event loop iteration, using an
in-memory table.

Invariants
    - Nothing in this module blocks except `NativeKeys.reload_if_changed`, which runs in a background thread.
    - If a key file is unreadable or invalid, the previous keys remain in effect.
    - A key is revoked only if it is missing in two consecutive polls, because the file is briefly empty while it is
      being rewritten.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import structlog
import zmq
from zmq.utils import z85

from zetcd.common.keys.curve import KeyOwner, UnusableKeys, read_pair, read_public
from zetcd.common.name_lookup import plain_address
from zetcd.config import Config
from zetcd.config.rules import format_value
from zetcd.errors import ConfigError, Problem
from zetcd.runtime.sockets.pyzmq_calls import has_input
from zetcd.runtime.tls.contexts import WatchedFiles
from zetcd.telemetry.rate_limited_log import RateLimitedLog

#: The ZAP endpoint, which is shared by all sockets in a context.
_ENDPOINT: Final = "inproc://zeromq.zap.01"
#: The maximum number of ZAP requests to handle per event loop iteration.
_RESPONSES_PER_ITERATION_MAX: Final = 64
_VERSION: Final = b"1.0"
_REASONS: Final = {
    int(zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH): "the client is not using encryption",
    int(zmq.PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC): (
        "the client has the wrong public key for this member"
    ),
}
_REFUSED: Final = "a client was refused"


class NativeKeys:
    """This member's key pair and the public keys of its clients."""

    def __init__(self, key_file: str, client_keys_file: str) -> None:
        """Load the key files.

        Args:
            key_file: the file that contains this member's secret key.
            client_keys_file: the file that contains the clients' public keys, or "" to accept all clients.

        Raises:
            ConfigError: a key file is unreadable or invalid.
        """
        self._client_keys_file = client_keys_file
        with _setting_errors("native-key-file"):
            self.pair = read_pair(key_file)
        with _setting_errors("native-client-keys-file"):
            self._clients = read_public(client_keys_file) if client_keys_file else None
        #: The client keys that were in the file when it was last polled.
        self._listed = self._clients or {}
        self._key_file = WatchedFiles((key_file,))
        self._client_files = WatchedFiles((client_keys_file,) if client_keys_file else ())
        #: The keys that were removed or reassigned to another user since the last `take_revoked`.
        self._revoked: deque[bytes] = deque()
        #: Whether the key in the key file no longer matches `pair`.
        self.is_outdated = False

    def reload_if_changed(self) -> None:
        """Reload the key files if they have changed."""
        log = structlog.get_logger()
        try:
            if self._client_files.have_changed():
                previous, self._listed = self._listed, read_public(self._client_keys_file)
                self._set_client_keys(previous | self._listed)
                log.info("reloaded client keys", keys=len(self._listed))
            elif self._clients and self._clients is not self._listed:
                self._set_client_keys(self._listed)
            if self._key_file.have_changed():
                self.is_outdated = read_pair(*self._key_file.paths).public != self.pair.public
        except (UnusableKeys, MemoryError) as error:
            if self._key_file.retry_after(error) and self._client_files.retry_after(error):
                return
            # The file may be only partially written, and will be reloaded the next time it changes. The previous poll
            # may also have read a partial file, so do not revoke any keys based on that poll.
            if isinstance(error, UnusableKeys) and error.path == self._client_keys_file:
                self._listed = self._clients or {}
            log.warning("failed to reload keys; keeping the previous keys", error=str(error))

    def _set_client_keys(self, clients: dict[bytes, str]) -> None:
        """Replace the allowed client keys, revoking any that were removed or reassigned to another user."""
        before = self._clients or {}
        self._clients = clients
        self._revoked.extend(key for key, name in before.items() if clients.get(key) != name)

    def take_revoked(self) -> set[bytes]:
        """Return the keys revoked since the previous call. The caller must close their connections."""
        return {self._revoked.popleft() for _ in range(len(self._revoked))}

    def user_of(self, key: bytes) -> str | None:
        """Return the user who owns a public key.

        Return an empty string if the key is allowed but is not associated with a user, or None if the key is not
        allowed.
        """
        return "" if self._clients is None else self._clients.get(key)


@contextmanager
def _setting_errors(setting: str) -> Iterator[None]:
    try:
        yield
    except UnusableKeys as error:
        problem = Problem(setting, format_value(error.path), error.why, error.mend)
        raise ConfigError(problems=[problem]) from None


def native_keys(config: Config) -> NativeKeys | None:
    """Return the native port's keys, or None if the port is unencrypted or disabled.

    Raises:
        ConfigError: a key file is unreadable or invalid.
    """
    if not config.native_key_file or not config.gateway.native_processes:
        return None
    return NativeKeys(config.native_key_file, config.native_client_keys_file)


class ZapHandler:
    """Handles ZeroMQ's ZAP requests to authenticate new clients. There is one instance per process."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        keys: NativeKeys,
        socket: zmq.Socket[bytes],
    ) -> None:
        """Require clients to present an allowed key on every address that ``socket`` binds after this call."""
        self._keys = keys
        self._warnings = RateLimitedLog()
        #: The socket to poll for ZAP requests.
        self.inbox = context.socket(zmq.REP)
        self.inbox.setsockopt(zmq.LINGER, 0)
        self.inbox.bind(_ENDPOINT)
        socket.setsockopt(zmq.CURVE_SERVER, 1)
        socket.setsockopt(zmq.CURVE_SECRETKEY, keys.pair.secret)
        socket.setsockopt(zmq.ZAP_DOMAIN, b"native")
        # Without this option, ZeroMQ would accept all clients whenever no ZAP handler is available.
        socket.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
        self._connections_count = 0

    def handle_requests(self) -> None:
        """Respond to pending ZAP requests, up to a fixed limit per call."""
        now = time.monotonic()
        for _ in range(_RESPONSES_PER_ITERATION_MAX):
            if not has_input(self.inbox):
                break
            self._respond(self.inbox.recv_multipart(zmq.NOBLOCK), now)

    def handshake_failed(self, reason: int) -> None:
        """Log a client handshake that failed before ZeroMQ sent a ZAP request."""
        why = _REASONS.get(reason, "the client violated the handshake protocol")
        self._warnings.warn(_REFUSED, why, time.monotonic())

    def _respond(self, query: list[bytes], now: float) -> None:
        _, request_id, _, address, _, _, key = query
        public = z85.encode(key)
        is_welcome = self._keys.user_of(public) is not None
        if not is_welcome:
            self._warnings.warn(
                _REFUSED,
                "the client's key is not listed in native-client-keys-file",
                now,
                client=plain_address(address.decode()),
                public_key=public.decode(),
            )
        status = (b"200", b"OK") if is_welcome else (b"400", b"unknown key")
        # ZeroMQ attaches this tag to every message received on the connection. The client cannot forge it.
        self._connections_count += 1
        mark = b"%s %d" % (public, self._connections_count)
        self.inbox.send_multipart([_VERSION, request_id, *status, mark, b""], zmq.NOBLOCK)

    @staticmethod
    def connection_tag(frame: zmq.Frame) -> str:
        """Return the tag that identifies the connection on which a frame was received."""
        return str(frame.get("User-Id"))

    def owner_of(self, mark: str) -> KeyOwner | None:
        """Return the owner of a connection's key, or None if the key has just been revoked."""
        public = mark.partition(" ")[0].encode()
        name = self._keys.user_of(public)
        return None if name is None else KeyOwner(public, name)

    def close(self) -> None:
        """Close the ZAP socket."""
        self.inbox.close(0)
