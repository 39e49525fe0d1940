"""Identifies the task that acquires an asyncio lock.

The task in ``await asyncio.create_task(lock.acquire())`` is a caller of its own, but its result has a known receiver.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from types import FunctionType
from typing import Final

from zetcd.client.caller import Caller

#: The code objects of the methods that acquire a lock or a leadership.
_ACQUISITIONS: Final[set[object]] = set()


def acquisition[Method: Callable[..., object]](method: Method) -> Method:
    """Mark a method that acquires, so that a task which runs nothing else can be recognized."""
    _ACQUISITIONS.add(method.__code__)
    return method


async def let_receiver_wait() -> None:
    """Yield to the creator of a task that only acquires. An eager task runs before its creator can await it."""
    task = _current_task()
    if _only_acquires(task) and not _callbacks(task):
        await asyncio.sleep(0)


class AsyncCaller(Caller):
    """The task for which this object was created. A task has one thread and one context."""

    def __init__(self) -> None:
        super().__init__()
        self._task = _current_task()
        direct = _task_awaiting(self._task) if _only_acquires(self._task) else self._task
        #: The task that receives the result, or None if it is unknown.
        self._receiver = direct or _task_in_wait(self._task)

    @property
    def is_current(self) -> bool:
        return self._task is _current_task()

    def follows(self, earlier: AsyncCaller) -> bool:
        """Return whether the task of ``earlier`` has ended, and its result went to this caller's receiver."""
        has_ended = asyncio.isfuture(earlier._task) and earlier._task.done()
        return has_ended and self._receiver is not None and self._receiver is earlier._receiver


def _current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:  # A finalizer can end a block outside the event loop.
        return None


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


def _callbacks(future: object) -> list[object]:
    return [callback for callback, _ in getattr(future, "_callbacks", None) or ()]
