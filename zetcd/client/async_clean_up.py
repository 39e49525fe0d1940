"""Runs cleanup so that it survives cancellation. `zetcd.client.clean_up` is the synchronous equivalent.

A ``finally`` clause is not enough: anyio cancels a task again at every ``await``, and `asyncio.run` cancels all tasks
before it closes the loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Coroutine

from zetcd.client.async_calls import AsyncCalls
from zetcd.client.async_client import AsyncClient
from zetcd.client.claims import GRACE_SECONDS
from zetcd.errors import Canceled

#: The event loop keeps only weak references to its tasks.
_RUNNING: set[object] = set()


class GracefulTask[T](asyncio.Task[T]):
    """A task that has `GRACE_SECONDS` to finish after it is canceled."""

    def __init__(self, work: Coroutine[object, None, T]) -> None:
        super().__init__(work, name="zetcd-clean-up")
        _RUNNING.add(self)
        self.add_done_callback(_discard)

    def cancel(self, msg: object = None) -> bool:
        if self.done():
            return False
        self.get_loop().call_later(GRACE_SECONDS, super().cancel, msg)
        return True

    async def outcome(self) -> T:
        """Return the task's result. If the caller is canceled, the task continues."""
        await asyncio.wait((self,))
        return self.result()

    async def wait_briefly(self) -> None:
        """Wait up to `GRACE_SECONDS` for the task, and postpone the caller's cancellation until then."""
        deadline, canceled = time.monotonic() + GRACE_SECONDS, None
        while not self.done() and (left := deadline - time.monotonic()) > 0:
            try:
                await asyncio.wait((self,), timeout=left)
            except asyncio.CancelledError as error:
                canceled = error
        if canceled is not None:
            raise canceled


def _discard[T](task: asyncio.Task[T]) -> None:
    _RUNNING.discard(task)
    if not task.cancelled():
        task.exception()  # A caller that was canceled never retrieves it.


async def finish(work: Coroutine[object, None, None]) -> None:
    """Run ``work`` to its end. A canceled caller waits briefly, because its event loop may be about to stop."""
    task = GracefulTask(work)
    try:
        await task.outcome()
    except asyncio.CancelledError:
        await task.wait_briefly()
        raise


async def clean_up(client: AsyncCalls, work: Callable[[AsyncCalls], Awaitable[None]]) -> None:
    """Run the idempotent ``work``, even if the caller is canceled or ``client`` is closed."""

    async def run() -> None:
        with contextlib.suppress(Canceled):
            return await work(client)
        async with AsyncClient(options=client._login_options) as spare:
            return await work(spare._sharing_members(client))

    await finish(run())
