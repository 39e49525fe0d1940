"""Maps listen URLs to socket addresses, and checks before startup that they can be bound.

As in etcd, ``0.0.0.0`` and ``[::]`` are equivalent. Both listen on all IPv4 addresses and, if IPv6 is available, on all
IPv6 addresses.
"""

from __future__ import annotations

import errno
import os
import socket
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from zetcd.common.name_lookup import in_url, socket_address
from zetcd.config.urls import decoded_host, is_unix_socket, socket_path
from zetcd.errors import ConfigError, PortInUse, Problem
from zetcd.runtime.keep_alive import keep_alive

#: How long to wait for a port to become free. After a supervisor is killed, the kernel takes a moment to terminate its
#: actors.
PORT_TIMEOUT_SECONDS: Final = 1.0
#: The maximum number of unread frames per connection in a ZeroMQ socket. Beyond this limit, TCP backpressure slows the
#: sender down. libzmq 4.3.5 aborts if a connection breaks while its queue is full and a ZMTP PING is pending, so the
#: limit is set far above the number of frames that the protocols allow in flight. Reading a few bytes at a time would
#: cost several system calls per frame, and needs ``ZMQ_IN_BATCH_SIZE``, a draft option that pyzmq's wheels lack.
UNREAD_FRAMES_MAX: Final = 32_768
_PAUSE_SECONDS: Final = 0.02
_ANY_IPV4: Final = "0.0.0.0"  # noqa: S104 - only where a URL asks for it
_ANY_IPV6: Final = "::"


def _bound_host(host: str) -> str:
    """Return the address to bind for the host in a listen URL."""
    if host not in (_ANY_IPV4, _ANY_IPV6):
        return host
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as probe:
            probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    except OSError:
        return _ANY_IPV4
    return _ANY_IPV6


def listening_socket(host: str, port: int) -> tuple[socket.socket, tuple[object, ...]]:
    """Create a socket for a listen URL, and return it along with the address to bind it to.

    This raises the same exceptions as `socket_address`.
    """
    family, where = socket_address(_bound_host(host), port)
    listener = socket.socket(family, socket.SOCK_STREAM)
    # Like libzmq, allow binding while an earlier process's connections are in TIME_WAIT.
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    keep_alive(listener)
    if family == socket.AF_INET6:
        # Accept IPv4 too, regardless of net.ipv6.bindv6only.
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    return listener, where


def listening_endpoint(endpoint: str) -> str:
    """Return the endpoint for ZeroMQ to bind. With the IPV6 option, ``[::]`` accepts both IPv4 and IPv6."""
    for host in (_ANY_IPV4, _ANY_IPV6):
        prefix = f"tcp://{in_url(host)}:"
        if endpoint.startswith(prefix):
            return f"tcp://{in_url(_bound_host(host))}:{endpoint.removeprefix(prefix)}"
    return endpoint


def check_listen_urls(
    urls: Iterable[tuple[str, str]],
    *,
    patience_seconds: float = PORT_TIMEOUT_SECONDS,
    pause: Callable[[float], None] = time.sleep,
) -> None:
    """Check that each URL is available by briefly binding it.

    Args:
        urls: pairs of setting name and URL. Each URL either has the form ``scheme://host:port`` or refers to a socket
            file.
        patience_seconds: the total time to wait for the ports to become free.
        pause: a function that sleeps for the given number of seconds.

    Raises:
        PortInUse: another process is already listening on one of the addresses.
        ConfigError: one of the addresses cannot be used on this machine.
    """
    attempts = 1 + int(patience_seconds / _PAUSE_SECONDS)
    for key, url in urls:
        while (error := _try_bind(url)) is not None:
            if error.errno != errno.EADDRINUSE:
                raise _unusable(key, url, error) from error
            attempts -= 1
            if attempts <= 0:
                raise PortInUse(f"{key} {url}") from error
            pause(_PAUSE_SECONDS)


def _try_bind(url: str) -> OSError | None:
    if is_unix_socket(url):
        return _try_directory(Path(socket_path(url)).absolute().parent)
    parts = urlsplit(url)
    try:
        probe, where = listening_socket(decoded_host(parts.hostname or ""), parts.port or 0)
        with probe:
            probe.bind(where)
    except OSError as error:
        return error
    return None


def _try_directory(directory: Path) -> OSError | None:
    """Return the error that would prevent a socket from being created in ``directory``, if any.

    An existing socket file is not an error, because it will be replaced.
    """
    number = errno.EACCES if directory.is_dir() else errno.ENOENT
    if os.access(directory, os.W_OK | os.X_OK, effective_ids=True):
        return None
    return OSError(number, os.strerror(number), str(directory))


def _unusable(key: str, url: str, error: OSError) -> ConfigError:
    why, advice = (
        f"this machine cannot listen on that address: {error.strerror}",
        "use one of this machine's addresses",
    )
    if is_unix_socket(url):
        why = f"cannot create a socket in {error.filename}: {error.strerror}"
        advice = f"create the directory and make it writable by user {os.geteuid()}"
    return ConfigError(problems=[Problem(key, f'"{url}"', why, advice)])
