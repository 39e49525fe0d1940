"""Identifies the code that acquires a lock.

A thread does not identify a caller, because pools reuse their threads. Neither does the value of a context variable,
because child tasks inherit it.
"""

from __future__ import annotations

import contextlib
import sys
import threading
from contextvars import ContextVar
from typing import Final

#: The value is unused. Python has no accessor for the running context, but it accepts a token only in the context that
#: created it.
_PROBE: Final[ContextVar[None]] = ContextVar("zetcd caller")


class Caller:
    """The thread, task and context in which this object was created. Each greenlet has its own context."""

    def __init__(self) -> None:
        self._thread = threading.current_thread()
        self._task = _current_task()
        self._token = _PROBE.set(None)

    @property
    def is_current(self) -> bool:
        """Whether the running code is this caller."""
        if self._thread is not threading.current_thread() or self._task is not _current_task():
            return False
        try:
            _PROBE.reset(self._token)
        except ValueError, RuntimeError:  # RuntimeError: a signal interrupted the last check.
            return False
        self._token = _PROBE.set(None)
        return True

    @property
    def is_behind_event_loop(self) -> bool:
        """Whether this caller's thread is the one whose event loop the running code would block by waiting."""
        return self._thread is threading.current_thread() and _current_task() is not None


def _current_task() -> object:
    # Do not import asyncio, which would slow down the start of every synchronous program.
    current_task = getattr(sys.modules.get("asyncio"), "current_task", None)
    with contextlib.suppress(RuntimeError):
        return current_task and current_task()
    return None
