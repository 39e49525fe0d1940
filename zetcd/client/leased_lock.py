"""The object that ``client.lock(name)`` returns.

It holds nothing between blocks. Each outermost block competes with a new lease, so the object can be kept, entered
again after a lease was lost, and shared by threads or tasks.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import TYPE_CHECKING, NamedTuple, NoReturn

from zetcd.client.caller import Caller

if TYPE_CHECKING:
    from zetcd.client.async_lock import AsyncLock
    from zetcd.client.lock import Lock


class _Block[Held, Manager](NamedTuple):
    caller: Caller
    lock: Held
    #: What ends the block: its lease or, in a nested block, the lock itself.
    manager: Manager


class _Blocks[Held: Lock | AsyncLock, Manager]:
    """The open blocks. Several callers have one only if all but the last have lost or released the lock."""

    _usage: str

    def __init__(self, compete: Callable[[], Manager]) -> None:
        self._compete = compete
        self._blocks: list[_Block[Held, Manager]] = []
        #: It is reentrant because a finalizer can end a block.
        self._guard = threading.RLock()

    def _held_by_caller(self) -> Held | None:
        block = self._innermost()
        return block.lock if block and block.lock.fencing_token else None

    def _innermost(self) -> _Block[Held, Manager] | None:
        with self._guard:
            return next((each for each in self._blocks[::-1] if each.caller.is_current), None)

    def _begin(self, lock: Held, manager: Manager) -> Held:
        with self._guard:
            self._blocks.append(_Block(Caller(), lock, manager))
        return lock

    def _end(self) -> Manager:
        with self._guard:
            block = self._innermost()
            if block is None:
                # A framework may end a block on another thread. The oldest hold is the one that may be over already.
                block = [each for each in self._blocks if each.lock is self._blocks[0].lock][-1]
            self._blocks.remove(block)
            return block.manager

    if not TYPE_CHECKING:  # A type checker should report these mistakes itself.

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(f"client.lock() has no attribute {name!r}; {self._usage}")

        def __await__(self) -> NoReturn:
            raise TypeError(f"client.lock() cannot be awaited; {self._usage}")


class LeasedLock(_Blocks["Lock", AbstractContextManager["Lock"]]):
    """Holds a lock with a lease of its own during each ``with`` block. See `Client.lock`."""

    _usage = "write `with client.lock(name) as lock:`, or use Lock(session, name).acquire()"

    def __enter__(self) -> Lock:
        manager = self._held_by_caller() or self._compete()
        return self._begin(manager.__enter__(), manager)

    def __exit__(self, *_: object) -> None:
        self._end().__exit__(None, None, None)


class AsyncLeasedLock(_Blocks["AsyncLock", AbstractAsyncContextManager["AsyncLock"]]):
    """Holds a lock with a lease of its own during each ``async with`` block. See `AsyncClient.lock`."""

    _usage = (
        "write `async with client.lock(name) as lock:`, or use AsyncLock(session, name).acquire()"
    )

    async def __aenter__(self) -> AsyncLock:
        manager = self._held_by_caller() or self._compete()
        return self._begin(await manager.__aenter__(), manager)

    async def __aexit__(self, *_: object) -> None:
        await self._end().__aexit__(None, None, None)
