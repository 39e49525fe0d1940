"""Runs an event loop in a separate thread for a round's background tasks."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine

import uvloop

#: Timeout in seconds for calls into the event loop.
_CALL_SECONDS_MAX = 60.0


class LoopThread:
    """An event loop that runs work submitted by the test thread until `close` is called."""

    def __init__(self, name: str) -> None:
        self.loop: asyncio.AbstractEventLoop = uvloop.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever, name=name, daemon=True)
        self._thread.start()

    def call[R](self, work: Coroutine[None, None, R], seconds: float = _CALL_SECONDS_MAX) -> R:
        """Run ``work`` in the event loop and return its result."""
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(seconds)

    def do[R](self, work: Callable[[], R]) -> R:
        """Run a function in the event loop's thread and return its result."""

        async def run() -> R:
            return work()

        return self.call(run())

    def close(self) -> None:
        """Cancel all remaining tasks and stop the thread."""
        self.call(_cancel_all())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(_CALL_SECONDS_MAX)
        assert not self._thread.is_alive()
        self.loop.close()


async def _cancel_all() -> None:
    own = asyncio.current_task()
    tasks = [task for task in asyncio.all_tasks() if task is not own]
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
