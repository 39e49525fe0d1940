"""Provides the socket client that the replicator and the standby commands use to talk to the local member.

The socket requires no credentials, because the runtime directory is accessible only to the user that the member runs
as. The apply actor binds the socket if the cluster is a standby, has taken part in a cutover, or has a replicator. Each
message is a single frame containing a `LocalRequest` or a `LocalResponse`.
"""

from __future__ import annotations

from pathlib import Path
from time import monotonic
from typing import Final

import zmq

from zetcd.config import Config
from zetcd.config.loading import used_fallback_runtime_dir
from zetcd.errors import NotConnected
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.standby import (
    KeysPage,
    KeysQuery,
    LocalRequest,
    LocalResponse,
    StandbyChange,
    StandbyQuery,
    StandbyStatus,
)

SOCKET_NAME: Final = "standby"
_RESPONSE_DECODER: Final = UnionDecoder(LocalResponse)


def socket_path(config: Config) -> Path:
    """Return the path of the member's socket, which may not exist yet."""
    spare = used_fallback_runtime_dir(config)
    if spare is not None and (spare / SOCKET_NAME).exists():
        return spare / SOCKET_NAME
    return Path(config.runtime_dir) / SOCKET_NAME


class MemberSocket:
    """A client that sends one request at a time and reconnects automatically. It is not thread-safe."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._socket: zmq.Socket[bytes] | None = None

    def request(self, request: StandbyQuery | StandbyChange, seconds: float = 2.0) -> StandbyStatus:
        """Send ``request`` and return the member's status after it has handled the request.

        Raises:
            NotConnected: no response arrived within ``seconds``. A requested change may still be applied.
        """
        response = self._exchange(request, seconds)
        assert isinstance(response, StandbyStatus)
        return response

    def keys(self, query: KeysQuery, seconds: float = 5.0) -> KeysPage:
        """Return a page of keys. Raise the same errors as `request`."""
        response = self._exchange(query, seconds)
        assert isinstance(response, KeysPage)
        return response

    def _exchange(self, request: LocalRequest, seconds: float) -> object:
        deadline = monotonic() + seconds
        socket = self._socket or self._connect()
        if socket.poll(int(seconds * 1000), zmq.POLLOUT):
            socket.send(encode(request), zmq.NOBLOCK)
            if socket.poll(max(0, int((deadline - monotonic()) * 1000))):
                return _RESPONSE_DECODER.decode(socket.recv())
        # Disconnect, so that a late response is not mistaken for the response to the next request.
        self.close()
        raise NotConnected(f"no response from {socket_path(self._config)} within {seconds:g} s")

    def _connect(self) -> zmq.Socket[bytes]:
        path = socket_path(self._config)
        try:
            path.stat()
        except PermissionError:
            raise NotConnected(
                f"cannot open {path}: permission denied; run this command as the user that runs the member"
            ) from None
        except OSError:
            raise NotConnected(
                f"{path} does not exist; the member is either not running or not part of a standby cluster"
            ) from None
        context: zmq.Context[zmq.Socket[bytes]] = zmq.Context.instance()
        socket = self._socket = context.socket(zmq.DEALER)
        socket.setsockopt(zmq.LINGER, 0)
        socket.connect(f"ipc://{path}")
        return socket

    def close(self) -> None:
        """Close the connection. The next request reconnects automatically."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None
