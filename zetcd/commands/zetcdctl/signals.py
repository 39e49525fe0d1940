"""Turns termination signals into an exception, so that a command can clean up."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager


class Stopped(BaseException):
    """Raised on a termination signal. This is not an error, so error handlers do not catch it."""


def _stop(_number: int, _frame: object) -> None:
    raise Stopped


@contextmanager
def stoppable(
    stop: Callable[[int, object], None] = _stop,
    signals: Sequence[int] = (signal.SIGINT, signal.SIGTERM),
) -> Iterator[None]:
    """Call ``stop`` if one of the signals is received inside the ``with`` block."""
    before = [signal.signal(each, stop) for each in signals]
    try:
        yield
    finally:
        for each, handler in zip(signals, before, strict=True):
            signal.signal(each, handler)
