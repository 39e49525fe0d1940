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
        except (ValueError, RuntimeError):  # RuntimeError: a signal interrupted the last check.
            return False
        self._token = _PROBE.set(None)
        return True

    @property
    def is_behind_event_loop(self) -> bool:
        """Whether this caller's thread is the one whose event loop the running code would block by waiting."""
        return self._thread is threading.current_thread() and _current_task() is not None

    @property
    def has_ended(self) -> bool:
        """Whether this caller's task, thread or pool job is known to be over.

        That does not make its lock free, because it may have acquired the lock for code that is still running.
        """
        if self._task is not None:
            return is_done(self._task)
        if self._thread is threading.current_thread():
            return _current_task() is None and not self.is_current
        return self._thread not in threading.enumerate() or _is_idle(self._thread)

    @property
    def receiver(self) -> object:
        """The running task that received the result of this caller's acquisition, or None if none is known."""
        return None


def is_done(task: object) -> bool:
    """Return whether ``task`` is an asyncio task that has ended."""
    return hasattr(task, "done") and bool(task.done())


def _is_idle(thread: threading.Thread) -> bool:
    """Return whether ``thread`` belongs to a `ThreadPoolExecutor` and runs only the standard library's code."""
    frame = sys._current_frames().get(thread.ident or 0)
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if module == "concurrent.futures.thread" and frame.f_code.co_name == "_worker":
            return True
        if module.partition(".")[0] not in sys.stdlib_module_names:
            break
        frame = frame.f_back
    return False


def _current_task() -> object:
    # Do not import asyncio, which would slow down the start of every synchronous program.
    current_task = getattr(sys.modules.get("asyncio"), "current_task", None)
    with contextlib.suppress(RuntimeError):
        return current_task and current_task()
    return None
