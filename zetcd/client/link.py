"""Defines what the two transports have in common, and chooses one for a client."""

from __future__ import annotations

import socket as sockets
import warnings
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from zetcd.common.deferred import DEFERRED

__lazy_modules__ = DEFERRED

from zetcd.client.connection import SessionState
from zetcd.client.forks import OwnerProcess, keep_inherited
from zetcd.client.membership import Membership
from zetcd.client.options import ClientOptions, is_web
from zetcd.client.session import ClientSession
from zetcd.client.transport import Transport
from zetcd.common.name_lookup import NameLookups
lazy from zetcd.client.grpc.transport import GrpcTransport

if TYPE_CHECKING:
    import zmq

type Pollable = zmq.Socket[bytes] | sockets.socket | NameLookups


class Link(Protocol):
    """The connection interface implemented by the native and etcd API transports."""

    #: The current connection number, or 0 if there is no connection.
    number: int
    #: The options to use for the next connection.
    options: ClientOptions
    #: Whether every send must be followed by a read, because sending can consume the edge-triggered notification that
    #: input is available.
    is_edge_triggered: bool
    #: Whether the member has rejected one server key, and others are still untried.
    has_other_keys: bool

    def for_child(self, options: ClientOptions, frames_owed: Callable[[], int]) -> Link:
        """Return a new transport for use in a forked child, leaving this transport's connection untouched."""

    @property
    def sockets(self) -> tuple[Pollable, ...]:
        """The sockets to poll for input."""

    def open(self, number: int, endpoint: str) -> None:
        """Start connecting to ``endpoint``, replacing any previous connection."""

    def send(self, frames: list[bytes]) -> None:
        """Send the frames in order."""

    def receive(self) -> list[bytes]:
        """Return any frames that have been received."""

    def disconnect_reason(self) -> str:
        """Return the reason for the disconnect, or "" if the connection has not been lost."""

    def search(self, members: Membership, now: float) -> str | None:
        """Take a step of the search for a better endpoint, which ends with the connection. See `LeaderSearch.step`."""

    def disconnect(self) -> None:
        """Close the current connection, if any."""

    def close(self) -> None:
        """Close the transport and release its resources."""


def transport_for(options: ClientOptions, frames_owed: Callable[[], int]) -> Link:
    """Return the appropriate transport for the URL scheme of the endpoints."""
    if not is_web(options.endpoints[0]):
        return Transport(options, frames_owed)
    return GrpcTransport(options)


def close_when_collected(client: object, link: Link, session: ClientSession) -> None:
    """Close ``link`` and emit a `ResourceWarning` if ``client`` is garbage-collected without being closed.

    The finalizer holds a reference to the link. Without this reference, the garbage collector would terminate the
    link's ZeroMQ context before closing the sockets, and would hang.
    """
    name, owner = type(client).__name__, OwnerProcess()

    def close() -> None:
        if owner.is_parent:
            keep_inherited(link)
        elif session.state is not SessionState.CLOSED:
            link.close()
            message = f"unclosed zetcd {name}: call close(), or use it in a with statement"
            warnings.warn(message, ResourceWarning, stacklevel=1)

    # Do not close the link at interpreter exit, because another thread may still be using the client.
    weakref.finalize(client, close).atexit = False
