"""Runs a recipe's background loop in a task. `zetcd.client.background` is the threaded equivalent."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine

from zetcd.client.forks import OwnerProcess
from zetcd.errors import Canceled


class AsyncBackground:
    """A task that can be stopped."""

    def __init__(
        self,
        name: str,
        loop: Callable[[], Coroutine[None, None, None]],
        on_end: Callable[[], None] = lambda: None,
    ) -> None:
        """Prepare to run ``loop``. However it ends, ``on_end`` is called afterward."""
        self._name = name
        self._loop = loop
        self._on_end = on_end
        self.owner = OwnerProcess()
        self.is_stopped = False
        #: For work that the loop and its owner must not do at the same time.
        self.mutex = asyncio.Lock()

    def start(self) -> None:
        self._task = asyncio.create_task(self._loop(), name=self._name)
        self._task.add_done_callback(lambda _: self._on_end())

    def call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Call ``callback`` after ``seconds``, even though the task has ended."""
        self._task.get_loop().call_later(seconds, callback)

    def restart_in_child(self, prepare: Callable[[], Awaitable[None]]) -> None:
        """Raise `Canceled` after a fork, because the task belongs to the parent's event loop."""
        raise Canceled(f"{self._name} was opened before a fork; reopen it in this process")

    async def pause(self, seconds: float) -> None:
        """Pause the background loop for ``seconds``."""
        await asyncio.sleep(seconds)

    async def stop(self) -> None:
        """Cancel the background loop and wait for it to exit."""
        self.is_stopped = True
        if not self.owner.is_parent:
            self._task.cancel()
            await asyncio.wait((self._task,))
