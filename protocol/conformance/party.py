"""Runs several clients against one real cluster whose members can be paused."""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from protocol.conformance.driver import Driver
from protocol.conformance.matrix import built
from protocol.conformance.play import Failed
from tests.integration.cluster import Cluster, Node
from zetcd.client import AsyncClient

#: Timeout in seconds for any expected event, including the time needed for elections.
PATIENCE_SECONDS: Final = 90.0
_POLL_SECONDS: Final = 0.1


class Party:
    """A cluster, the drivers of the clients under test, and an observer client that inspects the store."""

    def __init__(self, cluster: Cluster, drivers: dict[str, Driver]) -> None:
        self.cluster = cluster
        self.drivers = drivers
        self.observer = AsyncClient(cluster.endpoints, timeout=PATIENCE_SECONDS)

    def observe_at(self, node: Node) -> None:
        """Reconnect the observer so that it only uses the given member."""
        self.observer.close()
        self.observer = AsyncClient(node.endpoint, options=self.observer.options)

    def close(self) -> None:
        """Close the observer."""
        self.observer.close()

    async def keys(self, name: str) -> list[int]:
        """Return the create revisions of a lock's keys, oldest first."""
        found = await self.observer.get_prefix(f"{name}/".encode())
        return sorted(kv.create_revision for kv in found.kvs)

    async def wait_keys(self, name: str, count: int) -> None:
        """Wait until a lock has exactly `count` keys."""

        async def has_them() -> bool:
            return len(await self.keys(name)) == count

        await wait_for(has_them, f"{name} has {count} keys")


@contextlib.asynccontextmanager
async def party_of(clients: dict[str, Sequence[str]]) -> AsyncIterator[Party]:
    """Start a cluster and every driver that can be built on this machine.

    Raises:
        Failed: a driver failed to build.
    """
    async with contextlib.AsyncExitStack() as stack:
        drivers = {}
        for name, command in clients.items():
            reason = await built(command)
            if reason.startswith("skipped"):
                print(f"{name}: {reason}", flush=True)
            elif reason:
                raise Failed(f"{name}: {reason}")
            else:
                drivers[name] = await Driver.start(command)
                stack.push_async_callback(drivers[name].stop)
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="zetcd-"))
        party = Party(stack.enter_context(Cluster(Path(directory))), drivers)
        stack.callback(party.close)
        yield party


@contextlib.contextmanager
def paused(*nodes: Node) -> Iterator[None]:
    """Suspend all processes of the given members to simulate frozen machines."""
    processes = [process for node in nodes for process in node.processes()]
    try:
        for process in processes:
            process.suspend()
        yield
    finally:
        for process in reversed(processes):
            process.resume()


async def wait_for(condition: Callable[[], Awaitable[object]], what: str) -> None:
    """Wait until ``condition`` returns true.

    Raises:
        Failed: the condition was not met in time.
    """
    try:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not await condition():  # noqa: ASYNC110 - the condition is in other processes
                await asyncio.sleep(_POLL_SECONDS)
    except TimeoutError:
        raise Failed(f"not within {PATIENCE_SECONDS:g} s: {what}") from None


async def attempt(driver: Driver, do: str, **arguments: object) -> dict[str, Any] | None:
    """Run a command and return its result, or None if the client reports an error.

    Raises:
        Failed: the driver has exited or is not responding.
    """
    try:
        answer = await asyncio.wait_for(driver.tell(do, **arguments), PATIENCE_SECONDS)
    except TimeoutError:
        raise Failed(f"{do} has no answer within {PATIENCE_SECONDS:g} s") from None
    if "ok" not in answer and "outcome" not in answer["error"]:
        raise Failed(f"{do}: {answer['error']['text']}")
    found: dict[str, Any] | None = answer.get("ok")
    return found


async def insist(driver: Driver, do: str, **arguments: object) -> dict[str, Any]:
    """Retry a command until it succeeds, and return its result."""
    results: list[dict[str, Any] | None] = [None]

    async def succeeds() -> bool:
        results[0] = await attempt(driver, do, **arguments)
        return results[0] is not None

    await wait_for(succeeds, f"{do} succeeds")
    assert results[0] is not None
    return results[0]
