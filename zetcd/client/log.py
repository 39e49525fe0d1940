"""Provides the client's standard library logger, ``zetcd.client``.

Nothing is logged until the application adds a handler, except by `warn_visibly`.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Final
lazy import logging

#: How long background work must keep failing before that is a warning. An ordinary election is shorter.
_PERSISTENT_SECONDS: Final = 5.0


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


class FailureLog:
    """Logs why background work fails, and warns once for each series of failures that persists.

    The first error of a series is often only a lost connection, so the warning names a later one.
    """

    def __init__(self, subject: str) -> None:
        self._subject = subject
        self.reset()

    def reset(self) -> None:
        """End the series, because the work has succeeded."""
        self._since: float | None = None
        self._has_warned = False

    def record(self, error: Exception) -> None:
        now = time.monotonic()
        if self._since is None:
            self._since = now
        cause = f"{type(error).__name__}: {error}"
        if self._has_warned or now - self._since < _PERSISTENT_SECONDS:
            logger().info("%s failed, and will be retried: %s", self._subject, cause)
        else:
            self._has_warned = True
            warn_visibly("%s keeps failing, and will be retried: %s", self._subject, cause)

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Record the outcome of a block, and suppress its error."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - any cause may pass
            self.record(error)
        else:
            self.reset()


def warn_visibly(message: str, *arguments: object) -> None:
    """Log a problem that no caller hears of. Without a log handler, Python prints it to standard error."""
    found = logger()
    parent = found.parent or found
    is_configured = len(found.handlers) > 1 or found.level or parent.hasHandlers()
    (found if is_configured else parent).warning(message, *arguments)
