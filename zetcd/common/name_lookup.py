"""Resolves host names in background threads, because a name server might never respond.

ZeroMQ resolves names in the same thread that handles all of a process's connections, including heartbeats. To avoid
blocking that thread, names are resolved here and only IP addresses are passed to ZeroMQ.

Invariant: a hung lookup never blocks the caller or affects lookups of other names.
"""

from __future__ import annotations

import contextlib
import ipaddress
import socket
import threading
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from zetcd.common.threads import NoThread, start_thread

#: The maximum number of concurrent lookups, including hung ones.
_LOOKUPS_MAX: Final = 256
#: The maximum number of concurrent lookups for a single name. The resolver waits 5 s before retrying an unresponsive
#: name server, so a new lookup is started every second. That way, the name resolves within a second after the server
#: recovers.
_LOOKUPS_OF_NAME_MAX: Final = 5
#: The maximum number of names in the address cache.
_KNOWN_MAX: Final = 256

Resolve = Callable[[str], tuple[str, ...]]


class LookupResult(NamedTuple):
    """The result of a host name lookup."""

    name: str
    #: The resolved addresses. Empty if the name is unknown or the name servers did not respond.
    addresses: tuple[str, ...]
    #: The error message if the lookup failed.
    error: str = ""


def is_address(host: str) -> bool:
    """Return whether ``host`` is an IP address, in which case it does not need to be resolved."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_loopback(host: str) -> bool:
    """Return whether only local processes can connect to ``host``."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def in_url(host: str) -> str:
    """Format a host for use in a URL, with brackets around an IPv6 address."""
    return f"[{host}]" if ":" in host else host


def plain_address(address: str) -> str:
    """Convert an IPv4-mapped address from a dual-stack socket, such as ``::ffff:10.0.0.1``, to plain IPv4."""
    return address.removeprefix("::ffff:") if "." in address else address


def format_address(peer: Sequence[object]) -> str:
    """Format a client's remote address the way Go does."""
    return f"{in_url(plain_address(str(peer[0])))}:{peer[1]}"


def socket_address(host: str, port: int) -> tuple[socket.AddressFamily, tuple[object, ...]]:
    """Return the socket address for a host, including any zone such as ``%eth0``.

    ``localhost`` is treated as 127.0.0.1.

    Raises:
        OSError: the host is not an IP address, or the zone does not exist.
    """
    host = "127.0.0.1" if host == "localhost" else host
    flags = socket.AI_NUMERICHOST
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=flags)[0]
    return found[0], found[4]


def look_up(name: str) -> tuple[str, ...]:
    """Resolve a host name and return its addresses, IPv4 first. This may block for a long time.

    IPv4 addresses come first because servers bound to ``localhost`` listen on 127.0.0.1.

    Raises:
        OSError: the host has no addresses, or the name servers did not respond.
    """
    try:
        found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except ValueError as error:
        raise OSError(f"invalid host name: {error}") from error
    ordered = sorted(found, key=lambda each: each[0] != socket.AF_INET)
    return tuple(dict.fromkeys(str(each[4][0]) for each in ordered))


class NameLookups:
    """Runs each lookup in a separate thread. The methods of this class must be called from a single thread."""

    def __init__(self, resolve: Resolve = look_up) -> None:
        self._resolve = resolve
        #: Maps each name to the sequence numbers of its pending lookups, oldest first. Superseded lookups are not
        #: included.
        self._running: dict[str, list[int]] = {}
        self._threads_count = 0
        self._last_number = 0
        self._results: deque[LookupResult] = deque()
        #: The most recently resolved addresses for each name, regardless of their age.
        self.known: dict[str, tuple[str, ...]] = {}
        # Use a socket pair, because clients also run on Windows, which can poll only sockets.
        self._reader, self._writer = socket.socketpair()
        for end in (self._reader, self._writer):
            end.setblocking(False)  # noqa: FBT003
            weakref.finalize(self, end.close).atexit = False
        self._descriptor = self._reader.fileno()
        #: Protects the file descriptor and the table of pending lookups.
        self._lock = threading.Lock()
        self._is_closed = False

    def fileno(self) -> int:
        """Return a file descriptor that is readable whenever `results` has results to return."""
        return self._descriptor

    def start(self, name: str) -> None:
        """Start resolving a name, unless too many lookups for it are already in progress."""
        with self._lock:
            running = self._running.get(name, [])
            if len(running) >= _LOOKUPS_OF_NAME_MAX or self._threads_count >= _LOOKUPS_MAX:
                return
            self._running[name] = running
            self._threads_count += 1
            self._last_number += 1
            running.append(self._last_number)
        # Use a daemon thread, so that the process can exit without waiting for a name server.
        try:
            start_thread(partial(self._look_up, name, self._last_number))
        except NoThread as error:
            self._take(self._last_number, LookupResult(name, (), str(error.strerror)))

    def _look_up(self, name: str, number: int) -> None:
        try:
            response = LookupResult(name, self._resolve(name))
        except OSError as error:
            response = LookupResult(name, (), error.strerror or str(error))
        except MemoryError:
            response = LookupResult(name, (), "out of memory")
        self._take(number, response)

    def _take(self, number: int, response: LookupResult) -> None:
        """Queue the result of a completed lookup, unless a newer lookup has superseded it."""
        name = response.name
        with self._lock:
            self._threads_count -= 1
            running = self._running.get(name, [])
            if number not in running or self._is_closed:
                # Discard the result, because a newer lookup finished first or this object has been closed.
                return
            self._running[name] = [each for each in running if each > number]
            if not self._running[name]:
                del self._running[name]
            self._results.append(response)
            with contextlib.suppress(BlockingIOError):
                self._writer.send(b"\0")

    def results(self) -> list[LookupResult]:
        """Return the results of the lookups that have completed since the last call."""
        try:
            self._reader.recv(_LOOKUPS_MAX)
        except BlockingIOError:
            return []
        responses = [self._results.popleft() for _ in range(len(self._results))]
        for response in responses:
            if response.addresses:
                self._cache_response(response)
        return responses

    def _cache_response(self, response: LookupResult) -> None:
        self.known.pop(response.name, None)
        if len(self.known) >= _KNOWN_MAX:
            del self.known[next(iter(self.known))]
        self.known[response.name] = response.addresses

    def close(self) -> None:
        """Close the file descriptor. Pending lookups are left to finish, and their results are discarded."""
        with self._lock:
            self._is_closed = True
            self._reader.close()
            self._writer.close()
