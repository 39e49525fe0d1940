"""Identifies the task that acquires an asyncio lock.

In Python 3.11, ``asyncio.wait_for(lock.acquire(), ...)`` runs the acquisition in a new task. That task runs no code of
the application, and the calling task is suspended until it ends, so the calling task is the holder.
The task in ``await asyncio.create_task(lock.acquire())`` is a caller of its own, but its result has a known receiver.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from functools import partial
from types import FunctionType
from typing import Final, TypeVar

from zetcd.client.caller import Caller

_Method = TypeVar("_Method", bound=Callable[..., object])

#: The code objects of the methods that acquire a lock or a leadership.
_ACQUISITIONS: Final[set[object]] = set()
#: The callback with which `asyncio.wait_for` wakes its caller.
_RELEASE_WAITER: Final = getattr(asyncio.tasks, "_release_waiter", None)


def acquisition(method: _Method) -> _Method:
    """Mark a method that acts for the task that passes it to `asyncio.wait_for`."""
    _ACQUISITIONS.add(method.__code__)
    return method


class AsyncCaller(Caller):
    """The task for which this object was created. A task has one thread and one context."""

    def __init__(self) -> None:
        super().__init__()
        self._task = _acting_task()
        direct = _task_awaiting(self._task) if _only_acquires(self._task) else self._task
        #: The task that receives the result, or None if it is unknown.
        self._receiver = direct or _task_in_wait(self._task)

    @property
    def is_current(self) -> bool:
        return self._task is _acting_task()

    def follows(self, earlier: AsyncCaller) -> bool:
        """Return whether the task of ``earlier`` has ended, and its result went to this caller's receiver."""
        has_ended = asyncio.isfuture(earlier._task) and earlier._task.done()
        return has_ended and self._receiver is not None and self._receiver is earlier._receiver


def _acting_task() -> object:
    try:
        task = asyncio.current_task()
    except RuntimeError:  # A finalizer can end a block outside the event loop.
        return None
    if _only_acquires(task):
        return _task_in_wait_for(task) or task
    return task


def _only_acquires(task: object) -> bool:
    coroutine = task.get_coro() if hasattr(task, "get_coro") else None
    return getattr(coroutine, "cr_code", None) in _ACQUISITIONS


def _task_awaiting(task: object) -> object:
    """Return the task that awaits ``task`` directly, unless anything else also waits for the result."""
    waiting = [getattr(each, "__self__", None) for each in _callbacks(task)]
    return waiting[0] if len(waiting) == 1 and isinstance(waiting[0], asyncio.Task) else None


def _task_in_wait(task: object) -> object:
    """Return the task that awaits ``task`` in `asyncio.wait`. No public API reveals it."""
    for callback in _callbacks(task):
        if isinstance(callback, FunctionType) and callback.__module__ == "asyncio.tasks":
            cells = dict(
                zip(callback.__code__.co_freevars, callback.__closure__ or (), strict=True)
            )
            if "waiter" in cells:
                return _task_awaiting(cells["waiter"].cell_contents)
    return None


def _task_in_wait_for(task: object) -> object:
    """Return the task that awaits ``task`` in Python 3.11's `asyncio.wait_for`. No public API reveals it."""
    if sys.version_info < (3, 12):
        for callback in _callbacks(task):
            if isinstance(callback, partial) and callback.func is _RELEASE_WAITER:
                for wake_up in _callbacks(callback.args[0]):
                    return getattr(wake_up, "__self__", None)
    return None


def _callbacks(future: object) -> list[object]:
    return [callback for callback, _ in getattr(future, "_callbacks", None) or ()]
