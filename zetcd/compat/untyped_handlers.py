"""Keeps the adapters that programs could import from `zetcd.actors.parts` up to 0.9.0. zetcd itself uses `on`."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from zetcd.actors.parts import Handler
    from zetcd.messages.base import Message
    from zetcd.runtime.mailbox import Address


def plain(function: Callable[[Any], object]) -> Handler:
    """Return a handler that calls ``function`` with just the message."""
    return lambda _sender, message, _now: function(message)


def timed(function: Callable[[Any, float], object]) -> Handler:
    """Return a handler that calls ``function`` with the message and the current time."""
    return lambda _sender, message, now: function(message, now)


def ignore(_sender: Address, _message: Message, _now: float) -> None:
    """Ignore a message that requires no action."""
