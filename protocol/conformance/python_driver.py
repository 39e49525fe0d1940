"""The driver of zetcd's Python client; README.md says what a driver does."""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

from zetcd.client import AsyncClient, AsyncLeaseSession, AsyncLock, AsyncWatch, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.errors import UnknownOutcome, ZetcdError
from zetcd.messages.kv import Event, EventType


class Session:
    """The client of one dialogue."""

    def __init__(
        self,
        endpoints: list[str],
        timeout_ms: int,
        server_keys_file: str = "",
        key_file: str = "",
        **login: str,
    ) -> None:
        curve = CurveOptions(server_keys_file=server_keys_file, key_file=key_file)
        self.client = AsyncClient(
            endpoints, timeout=timeout_ms / 1000, options=ClientOptions(curve=curve), **login
        )
        self._watch: AsyncWatch | None = None
        self._unread: list[Event] = []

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

    async def lock(self, key: str) -> dict[str, Any]:
        lock = AsyncLock(await AsyncLeaseSession.open(self.client, 3600), key.encode())
        await lock.acquire()
        return {"token": str(lock.fencing_token)}

    async def try_lock(self, key: str) -> dict[str, Any]:
        lock = AsyncLock(await AsyncLeaseSession.open(self.client, 3600), key.encode())
        await lock.try_acquire()
        return {"token": str(lock.fencing_token)}

    async def events(self, count: int) -> dict[str, Any]:
        assert self._watch is not None
        while len(self._unread) < count:
            response = await self._watch.next()
            self._unread += response.events if response is not None else ()
        taken, self._unread = self._unread[:count], self._unread[count:]
        return {"events": [_described(event) for event in taken]}


def _described(event: Event) -> dict[str, str]:
    return {
        "type": EventType(event.type).name,
        "key": event.kv.key.decode(),
        "revision": str(event.kv.mod_revision),
    }


async def answer(session: Session, number: int, do: str, arguments: dict[str, Any]) -> None:
    """Do a command and say what came of it."""
    result: dict[str, Any]
    try:
        result = {"ok": await getattr(session, do)(**arguments)}
    except ZetcdError as error:
        outcome = "unknown" if isinstance(error, UnknownOutcome) else "none"
        result = {"error": {"outcome": outcome, "text": str(error)}}
    print(json.dumps({"id": number, **result}), flush=True)


async def main() -> None:
    """Take commands until the input ends."""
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
