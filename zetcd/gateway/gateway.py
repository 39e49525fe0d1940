"""What a gateway's actor may ask of its core, whatever protocol the clients speak."""

from __future__ import annotations

from typing import Final

from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.service import Service
from zetcd.messages.base import Message
from zetcd.messages.node import (
    ActorRole,
    Figure,
    WatchForward,
    WatchRegister,
    WatchSessionClosed,
)

ToWatch = WatchForward | WatchRegister | WatchSessionClosed
#: After a change of permissions a turn authorizes this many watchers again, and those that have events.
AUTHORIZED_WATCHERS_MAX: Final = 1_000


class Gateway:
    """The core of a gateway: a subclass knows a protocol and its clients, `service` their requests.

    A turn is: `step_node` for each message of the node, what clients said, then the subclass's ``ready``,
    which returns everything to send.
    """

    def __init__(self, service: Service, slow_requests: SlowRequests) -> None:
        """Serve clients through ``service``."""
        self.service = service
        self.slow_requests = slow_requests

    def step_node(self, message: Message, now: float) -> None:
        """Consume one message from inside the node."""
        self.service.step(message, now)

    def neighbour_started(self, neighbour: ActorRole, now: float) -> None:
        """Note a new incarnation: what the old one held, or was about to send, is lost."""
        self.service.neighbour_started(neighbour, now)

    def look_at_rights(self, now: float) -> None:
        """Let nobody have events that he may not read any more: these are newer than what was looked at last."""
        guard = self.service.guard
        if self.service.identity.is_enabled:
            guard.look_again()
        if guard.has_changed:
            guard.has_changed = False
            self.rights_changed(now)

    def rights_changed(self, now: float) -> None:
        """End the watches of clients that may not go on with them."""
        raise NotImplementedError

    def watch_overloaded(self, session_id: int) -> None:
        """End a session of which watch could not be told something: the order of its requests is lost."""
        raise NotImplementedError

    def drain(self, now: float, seconds: float) -> None:
        """Send clients to other members: this one stops within ``seconds``."""
        self.service.drain()

    @property
    def is_idle(self) -> bool:
        """Whether every request has its answer."""
        raise NotImplementedError

    def say_goodbye(self) -> None:
        """End everything that clients have open: the member stops."""
        raise NotImplementedError

    def wake_at(self) -> float:
        """Return when ``ready`` has something to do, even without input."""
        raise NotImplementedError

    def figures(self) -> tuple[Figure, ...]:
        """Return figures for /metrics."""
        raise NotImplementedError

    def facts(self) -> dict[str, int]:
        """Return figures for status."""
        raise NotImplementedError
