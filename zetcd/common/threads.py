"""Starts threads in a way that cannot hang, and keeps them alive while memory is short."""

from __future__ import annotations

import _thread
import errno
import queue
import time
import weakref
from collections.abc import Callable
from typing import Final

_RETRY_SECONDS: Final = 0.1


class NoThread(OSError):
    """Raised if the process has reached a limit on threads or memory."""


class _Token:
    """An object that only a new thread refers to, so that it is freed when the thread ends."""


def start_thread(function: Callable[[], object]) -> None:
    """Call ``function`` in a new daemon thread, or raise `NoThread`.

    `threading.Thread.start` would wait forever for a thread that lacks the memory for its first call.
    """
    # Look the class up now, because gevent may have replaced it along with the threads since the import.
    events: queue.SimpleQueue[object] = queue.SimpleQueue()

    def run(_token: _Token) -> None:
        events.put(None)
        function()

    token = _Token()
    ended = weakref.ref(token, events.put)
    try:
        _thread.start_new_thread(run, (token,))
    except RuntimeError as error:
        raise NoThread(errno.EAGAIN, str(error)) from error
    del token
    if events.get() is ended:
        raise NoThread(errno.ENOMEM, "a new thread ran out of memory")


def lacks_memory(error: BaseException) -> bool:
    """Return whether the interpreter has failed to allocate an object or a lock."""
    is_lock = isinstance(error, RuntimeError) and str(error).startswith("can't allocate")
    return is_lock or isinstance(error, MemoryError)


def keep_running(loop: Callable[[], None]) -> None:
    """Run a thread's loop until it returns, and enter it again whenever it runs out of memory."""
    while True:
        try:
            return loop()
        except (MemoryError, RuntimeError) as error:
            if not lacks_memory(error):
                raise
        time.sleep(_RETRY_SECONDS)
