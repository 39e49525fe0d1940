"""Provides the client's standard library logger, ``zetcd.client``.

Nothing is logged until the application adds a handler, except by `warn_visibly`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
lazy import logging


@cache
def logger() -> logging.Logger:
    """Return the ``zetcd.client`` logger."""
    found = logging.getLogger("zetcd.client")
    found.addHandler(logging.NullHandler())
    return found


@contextmanager
def logging_failure(action: str) -> Iterator[None]:
    """Log and suppress any error in a background step that will be retried, since no caller could handle it."""
    try:
        yield
    except Exception as error:  # noqa: BLE001 - the host can run out of descriptors, threads or memory
        logger().warning("cannot %s yet: %s: %s", action, type(error).__name__, error)


def warn_visibly(message: str, *arguments: object) -> None:
    """Log a mistake in the application. If it has no log handler, Python prints the warning to standard error."""
    found = logger()
    parent = found.parent or found
    is_configured = len(found.handlers) > 1 or found.level or parent.hasHandlers()
    (found if is_configured else parent).warning(message, *arguments)
