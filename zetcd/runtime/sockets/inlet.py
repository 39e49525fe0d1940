"""Polls an actor's sockets and reads from those that are receive-only, in one call per loop iteration."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import zmq

from zetcd.runtime.sockets.calls import receive, wait


class Pollable(Protocol):
    """An object with a ZeroMQ socket or file descriptor that can wake the event loop."""

    @property
    def inbox(self) -> zmq.Socket[bytes] | int:
        """The socket or descriptor to poll for input."""
        ...


class Inlet:
    """A receive-only socket, together with the messages that a `Waiter` has already read from it.

    Invariant: the socket is used only by the inlet's `Waiter`, because any other call on the socket could consume the
    readiness notification on its file descriptor.
    """

    def __init__(self, inbox: zmq.Socket[bytes]) -> None:
        self.inbox = inbox
        #: Whether the socket may have pending messages that polling its file descriptor would not detect.
        self.has_more = True
        #: The messages read by the most recent `Waiter.wait` call, or None once `take` has returned them.
        self._read: list[list[bytes]] | None = None

    def take(self, limit: int) -> list[list[bytes]]:
        """Return up to ``limit`` messages, each as a list of frames, without blocking."""
        messages, self._read = self._read, None
        if messages is None:
            messages = receive(self.inbox, limit)
        assert len(messages) <= limit, "take() must use the same limit as the preceding wait()"
        self.has_more = len(messages) == limit
        return messages


class Waiter:
    """Waits for input on all of an actor's sockets."""

    def __init__(self, sources: Sequence[Pollable]) -> None:
        """Register the sources to poll. Any source that is not an `Inlet` must be read by its owner."""
        self._inlets = [each for each in sources if isinstance(each, Inlet)]
        self._sockets = [each.inbox for each in self._inlets]
        self._other_inboxes = [each.inbox for each in sources if not isinstance(each, Inlet)]

    def wait(self, seconds: float, limit: int) -> None:
        """Wait up to ``seconds`` for input.

        The caller must then call `Inlet.take` on each inlet with the same ``limit``.
        """
        are_empty = True
        for inlet in self._inlets:
            assert inlet._read is None, (
                "take() must be called on every inlet before the next wait()"
            )
            are_empty = are_empty and not inlet.has_more
        # Round up, because waking a fraction of a millisecond early would make the loop spin until the timer is due.
        milliseconds = max(0, int(seconds * 1000 + 0.999))
        read = wait(self._sockets, self._other_inboxes, limit, milliseconds, are_empty)
        for position, inlet in enumerate(self._inlets):
            inlet._read = read[position]
