"""The interface between an actor and its parts.

Each feature adds one `Part` to an actor's list of parts. A part declares which messages it handles and which stages of
the event loop it hooks into. `Part` is a collection of callbacks rather than a base class, because compiled and
interpreted classes cannot inherit from each other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, cast

from zetcd.errors import InvariantViolation
from zetcd.messages.base import Message
from zetcd.messages.node import MetricSample
from zetcd.runtime.mailbox import Address

#: A message handler, which is called with the sender, the message and the current time.
Handler = Callable[[Address, Message, float], object]
#: A message type with its handler. The functions that build a row let the type checker see that the two match.
Row = tuple[type[Message], Handler]
NEVER: Final = float("inf")


def on[M: Message](kind: type[M], function: Callable[[M], object]) -> Row:
    """Return a row that calls ``function`` with just the message."""
    return on_timed_from(kind, lambda _sender, message, _now: function(message))


def on_timed[M: Message](kind: type[M], function: Callable[[M, float], object]) -> Row:
    """Return a row that calls ``function`` with the message and the current time."""
    return on_timed_from(kind, lambda _sender, message, now: function(message, now))


def on_from[M: Message](kind: type[M], function: Callable[[Address, M], object]) -> Row:
    """Return a row that calls ``function`` with the sender and the message."""
    return on_timed_from(kind, lambda sender, message, _now: function(sender, message))


def on_timed_from[M: Message](
    kind: type[M], function: Callable[[Address, M, float], object]
) -> Row:
    """Return a row that calls ``function`` with the sender, the message and the current time."""
    return kind, cast(Handler, function)


def ignored(kind: type[Message]) -> Row:
    """Return a row for a message that requires no action."""
    return kind, lambda _sender, _message, _now: None


def handlers(*rows: Row) -> dict[type[Message], Handler]:
    """Return a part's table of handlers."""
    return dict(rows)


@dataclass
class Part:
    """A component of an actor, defined by a set of optional callbacks."""

    handlers: Mapping[type[Message], Handler] = field(default_factory=dict)
    #: Called when another actor starts, if this actor communicates with it. Any messages sent to the other actor's
    #: previous process are lost.
    neighbour_started: Callable[[Address], object] | None = None
    #: Called once per event loop iteration to do a bounded amount of work.
    advance: Callable[[float], object] | None = None
    #: Returns the time at which ``advance`` must next be called, even if no message arrives.
    wake_at: Callable[[], float] | None = None
    metrics: Callable[[], Iterable[MetricSample]] | None = None
    facts: Callable[[], Iterable[tuple[str, str]]] | None = None
    close: Callable[[], object] | None = None


class Parts:
    """Runs an actor's parts in list order."""

    def __init__(self, *parts: Part) -> None:
        self._parts = parts
        self._advances = [each.advance for each in parts if each.advance is not None]
        self._timers = [each.wake_at for each in parts if each.wake_at is not None]
        self._handlers: dict[type[Message], list[Handler]] = {}
        for part in parts:
            for kind, handler in part.handlers.items():
                self._handlers.setdefault(kind, []).append(handler)

    def handles(self, kind: type[Message]) -> bool:
        return kind in self._handlers

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Pass a message to every part that handles its type. An unhandled message is a bug."""
        found = self._handlers.get(type(message))
        if found is None:
            raise InvariantViolation(f"no handler for {type(message).__name__} from {sender}")
        for handler in found:
            handler(sender, message, now)

    def neighbour_started(self, neighbour: Address) -> None:
        for part in self._parts:
            if part.neighbour_started is not None:
                part.neighbour_started(neighbour)

    def advance(self, now: float) -> None:
        for advance in self._advances:
            advance(now)

    def wake_at(self) -> float:
        due = NEVER
        for timer in self._timers:
            due = min(due, timer())
        return due

    def metrics(self) -> tuple[MetricSample, ...]:
        return tuple([each for part in self._parts if part.metrics for each in part.metrics()])

    def facts(self) -> tuple[tuple[str, str], ...]:
        return tuple(sorted([each for part in self._parts if part.facts for each in part.facts()]))

    def close(self) -> None:
        for part in self._parts:
            if part.close is not None:
                part.close()
