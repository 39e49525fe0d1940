"""Serves status requests on a node's control socket, without blocking."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable
from pathlib import Path

import msgspec
import zmq

from zetcd.supervision.node_status import (
    CONTROL_NAME,
    SUPERVISOR_NAME,
    ControlError,
    ControlRequest,
    NodeStatus,
)

#: The maximum request size. The connection is closed if a request exceeds it.
_REQUEST_BYTES_MAX = 4_096
_CENTURY_SECONDS = 100 * 365 * 86_400


def _postdate_access(path: Path) -> None:
    """Prevent `connect` from updating a socket's access time, which would block on a stalled disk.

    With the default ``relatime`` mount option, the kernel does not update an access time that is in the future.
    """
    now = time.time()
    with contextlib.suppress(OSError, OverflowError):
        os.utime(path, (now + _CENTURY_SECONDS, now))


class ControlServer:
    """Serves a REP socket in the runtime directory, which is accessible only to the user running the node."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        runtime_dir: Path,
        status: Callable[[ControlRequest], NodeStatus],
    ) -> None:
        """Bind the socket. ``status`` is called for each status request."""
        self._status = status
        self._socket = context.socket(zmq.REP)
        self._socket.setsockopt(zmq.LINGER, 0)
        self._socket.setsockopt(zmq.MAXMSGSIZE, _REQUEST_BYTES_MAX)
        self._socket.bind(f"ipc://{runtime_dir}/{CONTROL_NAME}")
        _postdate_access(runtime_dir / CONTROL_NAME)
        if not (runtime_dir / SUPERVISOR_NAME).exists():
            # `zetcd status` recognizes a member by finding the control and supervisor sockets in the same directory. If
            # the supervisor's inbox is elsewhere, bind the supervisor's socket name here as well.
            self._socket.bind(f"ipc://{runtime_dir}/{SUPERVISOR_NAME}")

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        return self._socket

    def serve(self) -> None:
        """Respond to all pending requests."""
        while True:
            try:
                query = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                return
            self._socket.send(msgspec.json.encode(self._respond(query)), zmq.NOBLOCK)

    def _respond(self, query: list[bytes]) -> NodeStatus | ControlError:
        try:
            request = msgspec.json.decode(b"".join(query), type=ControlRequest)
        except msgspec.DecodeError as error:
            return ControlError(f"invalid request: {error}")
        if request.command != "status":
            return ControlError(f"unknown command {request.command!r}, use: status")
        return self._status(request)
