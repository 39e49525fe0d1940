"""The conformance driver for zetcd's Python client. README.md describes the driver interface."""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

from zetcd.client import AsyncClient, AsyncLeaseSession, AsyncLock, AsyncWatch, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.errors import DeadlineExceeded, UnknownOutcome, ZetcdError
from zetcd.messages.kv import Event, EventType


class Session:
    """The client instance used for one dialogue."""

    def __init__(
        self,
        endpoints: list[str],
        timeout_ms: int,
        server_keys_file: str = "",
        key_file: str = "",
        *,
        follow: bool | None = None,
        **login: str,
    ) -> None:
        curve = CurveOptions(server_keys_file=server_keys_file, key_file=key_file)
        options = ClientOptions(curve=curve, follows_members=follow)
        self.client = AsyncClient(endpoints, timeout=timeout_ms / 1000, options=options, **login)
        self._watch: AsyncWatch | None = None
        self._lease: AsyncLeaseSession | None = None
        self._locks: dict[str, AsyncLock] = {}

    async def authenticate(self, user: str, password: str) -> dict[str, Any]:
        await self.client.authenticate(user, password)
        return {}

    async def put(self, key: str, value: str) -> dict[str, Any]:
        response = await self.client.put(key.encode(), value.encode())
        return {"revision": str(response.header.revision)}

    async def get(self, key: str) -> dict[str, Any]:
        response = await self.client.get(key.encode())
        kvs = [{"key": kv.key.decode(), "value": kv.value.decode()} for kv in response.kvs]
        return {"revision": str(response.header.revision), "kvs": kvs}

    async def watch(
        self, key: str, start_revision: str = "0", *, need_leader: bool = False
    ) -> dict[str, Any]:
        start = int(start_revision)
        self._watch = await self.client.watch(
            key.encode(), start_revision=start, need_leader=need_leader
        )
        return {}

    async def has_fence(self) -> dict[str, Any]:
        return {"fence": self.client.has_fence}

    async def _new_lock(self, key: str, ttl: int) -> AsyncLock:
        if self._lease is None or self._lease.is_lost:
            self._lease = await AsyncLeaseSession.open(self.client, ttl)
        return AsyncLock(self._lease, key.encode())

    async def lock(
        self, key: str, handle: str = "", ttl: int = 3600, wait_ms: int | None = None
    ) -> dict[str, Any]:
        lock = await self._new_lock(key, ttl)
        try:
            async with asyncio.timeout(wait_ms and wait_ms / 1000):
                await lock.acquire()
        except TimeoutError:
            raise DeadlineExceeded from None
        self._locks[handle or key] = lock
        return {"token": str(lock.fencing_token), "key": lock.key.decode()}

    async def try_lock(self, key: str, handle: str = "", ttl: int = 3600) -> dict[str, Any]:
        lock = await self._new_lock(key, ttl)
        if await lock.try_acquire():
            self._locks[handle or key] = lock
        return {"token": str(lock.fencing_token)}

    async def unlock(self, key: str, handle: str = "") -> dict[str, Any]:
        await self._locks[handle or key].release()
        return {}

    async def is_held(self, key: str, handle: str = "") -> dict[str, Any]:
        lock = self._locks.get(handle or key)
        return {"held": lock is not None and lock.is_held}

    async def end_lease(self) -> dict[str, Any]:
        assert self._lease is not None
        await self._lease.close()
        return {}

    async def events(self, count: int) -> dict[str, Any]:
        assert self._watch is not None
        events = self._watch.events()
        return {"events": [_described(await anext(events)) for _ in range(count)]}


def _described(event: Event) -> dict[str, str]:
    return {
        "type": EventType(event.type).name,
        "key": event.kv.key.decode(),
        "revision": str(event.kv.mod_revision),
    }


async def answer(session: Session, number: int, do: str, arguments: dict[str, Any]) -> None:
    """Execute a command and print its result."""
    result: dict[str, Any]
    try:
        result = {"ok": await getattr(session, do)(**arguments)}
    except ZetcdError as error:
        outcome = "unknown" if isinstance(error, UnknownOutcome) else "none"
        result = {"error": {"outcome": outcome, "text": str(error)}}
    print(json.dumps({"id": number, **result}), flush=True)


async def main() -> None:
    """Process commands until standard input is closed."""
    reader = asyncio.StreamReader(limit=1 << 24)
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    session: Session | None = None
    tasks: set[asyncio.Task[None]] = set()
    async for line in reader:
        arguments = json.loads(line)
        number, do = arguments.pop("id"), arguments.pop("do")
        if do in {"open", "close"}:
            for task in tasks:
                task.cancel()
            if session is not None:
                session.client.close()
            session = Session(**arguments) if do == "open" else None
            print(json.dumps({"id": number, "ok": {}}), flush=True)
        elif session is not None:
            task = asyncio.create_task(answer(session, number, do, arguments))
            tasks.add(task)
            task.add_done_callback(tasks.discard)


if __name__ == "__main__":
    asyncio.run(main())
