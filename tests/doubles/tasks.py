"""A `TaskRunner` whose tasks take turns in a seeded order.

Each task has a thread for its stack, but only one thread runs at a time. A task gives up its turn at every wait and at
every call of `SeededTasks.preempt`. The *owner* is the thread that created the runner.
"""

from __future__ import annotations

import math
import random
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty
from typing import Final

#: Each task draws its chance of taking a turn that is offered, so that some tasks fall far behind the others.
_SPEEDS: Final = (0.01, 0.1, 0.7)


class _Abandoned(BaseException):
    """Unwinds the stack of a task whose process has died."""


class _Task:
    def __init__(self, speed: float) -> None:
        self.speed = speed
        self.turn = threading.Semaphore(0)
        self.can_run: Callable[[], bool] = lambda: True


class SeededTasks:
    """Runs tasks one step at a time. The owner must call `kill` unless all tasks have ended."""

    def __init__(self, rng: random.Random, now: Callable[[], float]) -> None:
        self._rng = rng
        self._now = now
        self._tasks: list[_Task] = []
        self._running: _Task | None = None
        self._owners_turn = threading.Semaphore(0)
        self._is_killed = False
        #: An exception other than a disk error, which ended a task and is raised again in the owner.
        self._escaped: BaseException | None = None

    def start(self, function: Callable[[], object]) -> Future:
        task, future = _Task(self._rng.choice(_SPEEDS)), _Future(self)

        def run() -> None:
            try:
                with suppress(_Abandoned):
                    self._await_turn(task)
                    result = function()
                    self.preempt()
                    future.set_result(result)
            except OSError as error:
                future.set_exception(error)
            except BaseException as error:  # noqa: BLE001 - raised again by `_step`
                self._escaped = error
            self._tasks.remove(task)
            self._owners_turn.release()

        self._tasks.append(task)
        threading.Thread(target=run, daemon=True).start()
        return future

    def event(self) -> _Event:
        return _Event(self)

    def queue(self) -> _Queue:
        return _Queue(self)

    @property
    def is_in_task(self) -> bool:
        return self._running is not None

    def preempt(self) -> None:
        """End the turn of the calling task. If the owner calls, offer turns to the tasks instead."""
        if self.is_in_task:
            self.wait(lambda: True)
            return
        while eager := [each for each in self._ready() if self._rng.random() < each.speed]:
            self._step(self._rng.choice(eager))

    def wait(self, is_done: Callable[[], bool], timeout: float | None = None) -> bool:
        """Let other tasks run until ``is_done`` or the timeout. No time passes while the owner waits."""
        if (task := self._running) is not None:
            deadline = math.inf if timeout is None else self._now() + timeout
            task.can_run = lambda: is_done() or self._now() >= deadline
            self._owners_turn.release()
            self._await_turn(task)
            return is_done()
        while not is_done():
            ready = self._ready()
            assert ready, "the owner waits, but no task can run"
            self._step(*self._rng.choices(ready, [each.speed for each in ready]))
        return True

    def settle(self) -> None:
        """Run the tasks until each has ended or is waiting."""
        self.wait(lambda: not self._ready())

    def kill(self) -> None:
        """End every task where it stands."""
        self._is_killed = True
        while self._tasks:
            self._step(self._tasks[0])

    def _ready(self) -> list[_Task]:
        return [each for each in self._tasks if each.can_run()]

    def _await_turn(self, task: _Task) -> None:
        task.turn.acquire()
        if self._is_killed:
            raise _Abandoned

    def _step(self, task: _Task) -> None:
        self._running = task
        task.turn.release()
        self._owners_turn.acquire()
        error, self._escaped, self._running = self._escaped, None, None
        if error is not None:
            raise error


class _Future(Future):
    def __init__(self, tasks: SeededTasks) -> None:
        super().__init__()
        self._tasks = tasks

    def result(self) -> object:
        self._tasks.wait(self.done)
        return super().result()

    def exception(self) -> BaseException | None:
        self._tasks.wait(self.done)
        return super().exception()


class _Event(threading.Event):
    def __init__(self, tasks: SeededTasks) -> None:
        super().__init__()
        self._tasks = tasks

    def wait(self, timeout: float | None = None) -> bool:
        return self._tasks.wait(self.is_set, timeout)


class _Queue:
    def __init__(self, tasks: SeededTasks) -> None:
        self._tasks = tasks
        self._items: deque[str] = deque()
        self._unfinished = 0

    def put(self, item: str) -> None:
        self._items.append(item)
        self._unfinished += 1

    def get(self, timeout: float) -> str:
        if not self._tasks.wait(lambda: bool(self._items), timeout):
            raise Empty
        return self._items.popleft()

    def task_done(self) -> None:
        self._unfinished -= 1

    def join(self) -> None:
        self._tasks.wait(lambda: not self._unfinished)
