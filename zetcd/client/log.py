"""Provides the client's standard library logger, ``zetcd.client``.

Nothing is logged until the application adds a handler.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from logging import Logger


@cache
def logger() -> Logger:
    """Return the ``zetcd.client`` logger."""
    import logging  # noqa: PLC0415 - a command without trouble need not load it

    found = logging.getLogger("zetcd.client")
    found.addHandler(logging.NullHandler())
    return found
