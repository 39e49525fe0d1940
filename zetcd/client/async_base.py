"""What every call of a client stands on: one session, and requests with their answers.

How a client waits is said by `AsyncClient`.
"""

# ruff: noqa: ASYNC109 - a timeout travels with the request, so that the server gives up too

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import TYPE_CHECKING, Self, TypeVar
from weakref import WeakValueDictionary

from zetcd.client.call import wrong_answer
from zetcd.client.connection import SessionState
from zetcd.client.options import ClientOptions, merged
from zetcd.client.requests import Request, Response
from zetcd.client.session import ClientSession
from zetcd.client.transport import close_when_collected, transport_for
from zetcd.client.watch_stream import WatchStream
from zetcd.scalars import LeaseID, NodeID

if TYPE_CHECKING:
    from zetcd.client.claims import LeaseClock

T = TypeVar("T", bound=Response)


class AsyncClientBase(ABC):
    """A client that can make requests of any kind."""

    def __init__(
        self,
        endpoints: str | Iterable[str] = "",
        *,
        timeout: float | None = None,
        options: ClientOptions | None = None,
        user: str = "",
        password: str = "",
        token: str = "",
    ) -> None:
        """Connect lazily: the first call does.

        Args:
            endpoints: ``tcp://host:port``, a list of them or one text with commas.
            timeout: seconds a call may take by default.
            options: everything else; the other arguments replace what it says.
            user: who logs in with ``password``, now and whenever the cluster forgets it.
            password: of ``user``.
            token: of a user who has logged in already; instead of ``user``.

        Raises:
            InvalidArgument: an endpoint is invalid.
        """
        self._options = merged(
            options, endpoints, timeout, user=user, password=password, token=token
        )
        self._session = ClientSession(self._options, random.Random())  # noqa: S311 - jitter
        self._transport = transport_for(self._options, self._session.frames_owed)
        close_when_collected(self, self._transport, self._session)
        #: Clocks of the lease sessions that use this client.
        self._lease_clocks: WeakValueDictionary[LeaseID, LeaseClock] = WeakValueDictionary()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    @property
    def options(self) -> ClientOptions:
        """What the client was told; for another client just like it."""
        return self._options

    @property
    def member_id(self) -> NodeID:
        """The member that answered last; 0 before the first answer."""
        return self._session.welcome.member_id if self._session.welcome else 0

    @property
    def cluster_id(self) -> int:
        """The cluster; 0 before the first answer."""
        return self._session.welcome.cluster_id if self._session.welcome else 0

    @property
    def endpoint(self) -> str:
        """The endpoint in use; "" if there is none."""
        return self._session.connection.endpoint if self._session.connection else ""

    @property
    def is_closed(self) -> bool:
        """Whether `close` was called."""
        return self._session.state is SessionState.CLOSED

    @property
    def has_fence(self) -> bool:
        """Whether a write without an answer cannot happen after this client's later writes and linearizable reads.

        False before the first answer, over the etcd API, and while a member runs a version before 0.3.0.
        """
        return self._session.fence.is_available

    async def call(self, request: Request, kind: type[T], timeout: float | None = None) -> T:
        """Send a request, return its response, which must be of ``kind``.

        Raises:
            UnknownOutcome: a mutation was sent, and whether it happened is not known.
            ZetcdError: it failed; nothing was done.
        """
        response = await self.call_any(request, timeout)
        if type(response) is not kind:
            raise wrong_answer(request, response)
        return response

    def _deadline(self, timeout: float | None) -> float:
        return self._now() + (self._options.timeout if timeout is None else timeout)

    # --- waiting ----------------------------------------------------------------------------------

    @abstractmethod
    async def call_any(self, request: Request, timeout: float | None = None) -> Response:
        """Send a request, return its response."""

    @abstractmethod
    async def wait(self, seconds: float) -> None:
        """Let time pass while the session is served."""

    @abstractmethod
    def close(self) -> None:
        """End the session; the client cannot be used afterwards."""

    @abstractmethod
    def _now(self) -> float:
        """Return the time (monotonic seconds), after noting what may have passed unnoticed."""

    @abstractmethod
    def _flush(self) -> None:
        """Do what the session asks for."""

    @abstractmethod
    async def _wait_news(self, stream: WatchStream, until: float) -> None:
        """Return when ``stream`` has something to read, or at ``until`` (monotonic seconds)."""

    @abstractmethod
    def _end_watch(self, stream: WatchStream) -> None:
        """End a watch, and tell any caller that waits for it."""


__all__ = ["AsyncClientBase"]
