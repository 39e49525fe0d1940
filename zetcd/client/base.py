"""The client base class, which owns a session and sends requests through it.

Methods that wait for I/O are implemented by the `Client` subclass.
"""

# Made from async_base.py by tools/synchronous.py: change that file.

from __future__ import annotations

import os
import random
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Self
from weakref import WeakValueDictionary

from zetcd.client.arguments import as_seconds
from zetcd.client.call import unexpected_response
from zetcd.client.connection import SessionState
from zetcd.client.curve import with_absolute_paths
from zetcd.client.forks import OwnerProcess
from zetcd.client.link import Link, close_when_collected, transport_for
from zetcd.client.membership import Membership
from zetcd.client.options import FROM_OPTIONS, ClientOptions, merge_options
from zetcd.client.requests import Request, Response
from zetcd.client.session import ClientSession
from zetcd.client.watch_stream import WatchStream
from zetcd.common.scalars import LeaseID, NodeID
from zetcd.errors import Canceled
lazy from zetcd.client.directory import options_from_directory

if TYPE_CHECKING:
    from zetcd.client.claims import LeaseClock


class ClientBase(ABC):
    """Base class that provides generic methods for sending any type of request."""

    def __init__(
        self,
        endpoints: str | Iterable[str] = FROM_OPTIONS,
        *,
        timeout: float | None = None,
        options: ClientOptions | None = None,
        user: str = "",
        password: str = "",
        token: str = "",
    ) -> None:
        """Create a client. The connection is established on the first call.

        Args:
            endpoints: a URL such as ``tcp://host:port``, a list of URLs, or a comma-separated string.
            timeout: the default timeout for each call, in seconds.
            options: additional settings. The other arguments take precedence over these.
            user: the user to log in as. The client logs in again whenever its token expires.
            password: the user's password.
            token: a token from an earlier login, as an alternative to ``user``.

        Raises:
            InvalidArgument: an endpoint is invalid, the list is empty, or the TLS or CURVE options do not apply.
        """
        self._options = merge_options(
            options, endpoints, timeout, user=user, password=password, token=token
        )
        #: Options for opening additional connections, including the credentials from the most recent `authenticate`
        #: call.
        self._login_options = self._options
        self._owner = OwnerProcess()
        self._members = Membership(self._options)
        self._prepare(transport_for)
        # Lease sessions and forked children read the key files again.
        self._options = self._login_options = replace(
            self._options,
            tls=with_absolute_paths(self._options.tls),
            curve=with_absolute_paths(self._options.curve),
        )

    @classmethod
    def from_directory(
        cls,
        path: str | os.PathLike[str],
        *,
        endpoints: str | Iterable[str] = FROM_OPTIONS,
        **options: object,
    ) -> Self:
        """Create a client with the endpoints, keys and login in a directory that ``zetcd grant`` wrote.

        Args:
            path: the directory.
            endpoints: URLs to use instead of the directory's. With ``https://``, its certificate is the login.
            options: fields of `ClientOptions`, such as ``timeout``. They take precedence over the directory.

        Raises:
            InvalidArgument: a file is missing, unreadable or invalid. The message names it.
        """
        return cls(options=options_from_directory(path, endpoints, options))

    def _prepare(self, make_transport: Callable[[ClientOptions, Callable[[], int]], Link]) -> None:
        """Initialize the per-process state, which a forked child cannot share with its parent."""
        # The mutex is reentrant because the client may be called from a signal handler or a finalizer.
        self._mutex = threading.RLock()
        self._session = ClientSession(self._login_options, random.Random())  # noqa: S311 - jitter
        self._session.members = self._members
        self._transport = make_transport(self._login_options, self._session.frames_expected)
        self._prepare_waiting()
        close_when_collected(self, self._transport, self._session)
        #: Tracks the expiry time of each lease session that uses this client.
        self._lease_clocks: WeakValueDictionary[LeaseID, LeaseClock] = WeakValueDictionary()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def options(self) -> ClientOptions:
        """The client's options, which can be used to create an identical client."""
        return self._options

    @property
    def member_id(self) -> NodeID:
        """The id of the member that responded most recently, or 0 before the first response."""
        return self._session.welcome.member_id if self._session.welcome else 0

    @property
    def cluster_id(self) -> int:
        """The cluster id, or 0 before the first response."""
        return self._session.welcome.cluster_id if self._session.welcome else 0

    @property
    def endpoint(self) -> str:
        """The current endpoint, or "" if there is no connection."""
        connection = self._session.connection
        return connection.endpoint if connection else ""

    @property
    def is_closed(self) -> bool:
        """Whether `close` has been called."""
        return self._session.state is SessionState.CLOSED

    @property
    def has_fence(self) -> bool:
        """Whether the client can fence writes that receive no response.

        A fenced write cannot take effect after a subsequent write or linearizable read.

        This property is False before the first response arrives, when using the etcd API, and while the cluster
        offers no fences.
        """
        return self._session.fence.is_available

    def call[T: Response](self, request: Request, kind: type[T], timeout: float | None = None) -> T:
        """Send a request and return its response, which must be of type ``kind``.

        Raises:
            UnknownOutcome: the write was sent, but it is not known whether it was applied.
            ZetcdError: the request failed and had no effect.
        """
        response = self.call_any(request, timeout)
        if type(response) is not kind:
            raise unexpected_response(request, response)
        return response

    def _locked(self) -> threading.RLock:
        """Return the mutex that guards the session and the transport.

        In a forked child, the mutex, the session and the transport are recreated first.
        """
        self._check_fork()
        return self._mutex

    def _check_fork(self) -> None:
        if self._owner.is_parent:
            self._owner.take_over(self._reset_after_fork)

    def _reset_after_fork(self) -> None:
        if self.is_closed:
            self._mutex = threading.RLock()
        else:
            self._prepare(self._transport.for_child)

    def _check_open(self) -> None:
        if self._session.state is SessionState.CLOSED:
            raise Canceled("the client was closed")

    def _adopt(self, user: str, password: str, token: str) -> None:
        """Authenticate as ``user`` from now on, including after a reconnect or a fork."""
        with self._locked():
            # The token changes first, so that a renewal thread never pairs the new user with the old token.
            self._session.adopt(user, password, token)
            self._login_options = replace(self._options, user=user, password=password, token="")
            self._transport.options = self._login_options

    def _sharing_members(self, other: ClientBase) -> Self:
        """Return this new client, which now shares what ``other`` knows and learns of the members."""
        self._members = self._session.members = other._members
        return self

    def _deadline(self, timeout: float | None) -> float:
        return time.monotonic() + as_seconds(timeout, self._options.timeout)

    # --- waiting ----------------------------------------------------------------------------------

    @abstractmethod
    def call_any(self, request: Request, timeout: float | None = None) -> Response:
        """Send a request and return the response without checking its type."""

    @abstractmethod
    def wait(self, seconds: float) -> None:
        """Sleep while continuing to service the session and its watches."""

    @abstractmethod
    def close(self) -> None:
        """Close the session. The client cannot be used afterward."""

    @abstractmethod
    def _prepare_waiting(self) -> None:
        """Create the per-process objects that are used to wait on a new session."""

    @abstractmethod
    def _now(self) -> float:
        """Check whether the session expired while idle, and return the current monotonic time."""

    @abstractmethod
    def _flush(self) -> None:
        """Open a new connection if the session has requested one, and send any queued frames."""

    @abstractmethod
    def _wait_readable(
        self, stream: WatchStream, until: float, *, is_opening: bool = False
    ) -> None:
        """Wait until ``stream`` is ready to be read or the monotonic time ``until`` is reached.

        If ``is_opening`` is true, also return as soon as the watch has been created.
        """

    @abstractmethod
    def _end_watch(self, stream: WatchStream) -> None:
        """Cancel a watch and wake any caller that is waiting on it."""


__all__ = ["ClientBase"]
