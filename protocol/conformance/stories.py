"""Scenarios in which a paused member of a real cluster executes requests late.

Each scenario, or story, is a generator with three phases: before the pause, during the pause, and after the members
have resumed. All clients run each story concurrently.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import Final

from protocol.conformance.driver import Driver
from protocol.conformance.party import Party, attempt, insist, party_of, paused, wait_for
from protocol.conformance.play import Failed
from tests.integration.cluster import Node
from zetcd.client import AsyncClient
from zetcd.errors import ZetcdError

Story = Callable[[Party, Driver, str], AsyncGenerator[None]]

_TIMEOUT_MS: Final = 2_000
#: A lock timeout that is long enough for the client to join the queue and for the pause to begin.
_WAIT_MS: Final = 4_000
#: How long the outage continues after the clients have given up. This is long enough for several cleanup attempts to
#: fail.
_OUTAGE_SECONDS: Final = 7.0


async def late_put(_party: Party, driver: Driver, key: str) -> AsyncGenerator[None]:
    """A put that timed out does not overwrite a later one."""
    await insist(driver, "put", key=key, value="first")
    if not (await insist(driver, "has_fence"))["fence"]:
        raise Failed("the client says that it has no fence")
    yield
    await attempt(driver, "put", key=key, value="old")
    await insist(driver, "put", key=key, value="new")
    yield
    value = (await insist(driver, "get", key=key))["kvs"][0]["value"]
    if value != "new":
        raise Failed(f"the key has the value {value}")


async def late_lock(party: Party, driver: Driver, name: str) -> AsyncGenerator[None]:
    """A lock request that is executed after the lock was released does not leave a key behind."""
    await insist(driver, "lock", key=name)
    await insist(driver, "unlock", key=name)
    yield
    await insist(driver, "lock", key=name)
    await insist(driver, "unlock", key=name)
    yield
    await party.wait_keys(name, 0)


async def late_clean_up(party: Party, driver: Driver, name: str) -> AsyncGenerator[None]:
    """A delayed cleanup of an abandoned lock attempt does not delete the key from a later, successful attempt."""
    waiting = await _queue_up(party, driver, name)
    yield
    await waiting
    await party.observer.delete(f"{name}/owner".encode())
    token = int((await insist(driver, "lock", key=name))["token"])
    yield
    if await party.keys(name) != [token]:
        raise Failed(f"the client holds the lock with {token}, and its key is gone")


async def outage(party: Party, driver: Driver, name: str) -> AsyncGenerator[None]:
    """A client that stops waiting for a lock during an outage deletes its key once the cluster is back."""
    waiting = await _queue_up(party, driver, name)
    yield
    await waiting
    await asyncio.sleep(_OUTAGE_SECONDS)
    yield
    await party.wait_keys(name, 1)


STORIES: Final[tuple[Story, ...]] = (late_put, late_lock, late_clean_up, outage)


async def _queue_up(party: Party, driver: Driver, name: str) -> asyncio.Task[object]:
    """Make the client wait for a lock that is already held. Return the task, which eventually times out."""
    await insist(driver, "lock", key=f"{name}-for-the-lease")
    await party.observer.put(f"{name}/owner".encode(), b"")
    waiting: asyncio.Task[object] = asyncio.create_task(
        attempt(driver, "lock", key=name, wait_ms=_WAIT_MS)
    )

    async def is_queued() -> bool:
        return waiting.done() or len(await party.keys(name)) == 2

    await wait_for(is_queued, "the client queues up")
    return waiting


async def _catch_up(node: Node) -> None:
    """Wait until a resumed member has proposed its queued requests, as shown by a new put succeeding."""

    async def has_written() -> bool:
        async with AsyncClient(node.endpoint) as client:
            try:
                return bool(await client.put(b"caught-up", b""))
            except ZetcdError:
                return False

    await wait_for(has_written, f"{node.name} writes again")


async def tell(party: Party, story: Story) -> dict[str, str]:
    """Run a story with all clients, and return each client's failure message, which is empty if it passed."""
    cluster = party.cluster
    used, other = await asyncio.to_thread(cluster.followers)
    party.observe_at(other)
    await _catch_up(used)
    faults = dict.fromkeys(party.drivers, "")
    plays = {}
    for name, driver in party.drivers.items():
        await insist(driver, "open", endpoints=cluster.endpoints_from(used), timeout_ms=_TIMEOUT_MS)
        plays[name] = story(party, driver, f"{story.__name__}-{name}")

    async def advance(name: str) -> None:
        try:
            await anext(plays[name], None)
        except Failed as failure:
            faults[name] = str(failure)

    await asyncio.gather(*map(advance, plays))
    with paused(*cluster.nodes if story is outage else (used,)):
        await asyncio.gather(*map(advance, plays))
    await _catch_up(used)
    await asyncio.gather(*map(advance, plays))
    return faults


async def tell_all(clients: dict[str, Sequence[str]]) -> int:
    """Run every story with the given clients, print the results, and return the number of failures."""
    failed = 0
    async with party_of(clients) as party:
        for story in STORIES:
            for name, fault in (await tell(party, story)).items():
                failed += bool(fault)
                print(
                    f"{'FAILED' if fault else 'ok':8}{name:12}{story.__name__:16}{fault}",
                    flush=True,
                )
    return failed
