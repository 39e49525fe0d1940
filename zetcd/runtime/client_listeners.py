"""Binds the listening sockets for the etcd API. This is the first step of gateway startup."""

from __future__ import annotations

import contextlib
import errno
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from zetcd.config.urls import CLIENT_SCHEMES, is_secure, is_unix_socket, parse_url, socket_path
from zetcd.errors import PortInUse
from zetcd.runtime.listening import listening_socket


class Listener(NamedTuple):
    """A bound socket."""

    socket: socket.socket
    #: Whether the listener uses TLS.
    is_secure: bool


def bind_listeners(
    urls: Sequence[str], *, is_shared: bool, key: str = "listen-client-urls"
) -> list[Listener]:
    """Return a bound socket for each URL.

    Args:
        urls: the URLs to bind, in the same format as ``listen-client-urls``.
        is_shared: whether multiple processes bind the same addresses and let the kernel distribute connections among
            them.
        key: the name of the setting that specifies the URLs, for use in error messages.

    Raises:
        PortInUse: another process is already listening on one of the addresses.
    """
    listeners: list[Listener] = []
    try:
        for url in urls:
            bound = _bind(url, key, is_shared=is_shared)
            listeners.append(Listener(bound, is_secure(url)))
    except OSError, PortInUse:
        for listener in listeners:
            listener.socket.close()
        raise
    return listeners


def _bind(url: str, key: str, *, is_shared: bool) -> socket.socket:
    if is_unix_socket(url):
        return _bind_file(Path(socket_path(url)))
    address = parse_url(url, CLIENT_SCHEMES)
    listener, where = listening_socket(address.host, address.port)
    if is_shared:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    listener.setblocking(False)  # noqa: FBT003
    try:
        listener.bind(where)
    except OSError as error:
        listener.close()
        if error.errno == errno.EADDRINUSE:
            raise PortInUse(f"{key} {url}") from error
        raise
    return listener


def _bind_file(path: Path) -> socket.socket:
    """Bind a Unix domain socket. Any user with write access to its directory can connect."""
    # Remove a stale socket file, as etcd does. The lock on the data directory guarantees that no other member is using
    # the file.
    with contextlib.suppress(FileNotFoundError):
        if path.is_socket():
            path.unlink()
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    listener.setblocking(False)  # noqa: FBT003
    try:
        listener.bind(str(path))
    except OSError:
        listener.close()
        raise
    return listener
