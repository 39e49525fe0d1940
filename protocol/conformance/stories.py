"""Stories on a real cluster in which a paused member executes requests late. All clients play each one at once.

A story is a generator of three parts: before the pause, during it, and after the members have resumed.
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

Story = Callable[[Party, Driver, str], AsyncGenerator[None, None]]

_TIMEOUT_MS: Final = 2_000
#: Long enough to queue up, and for the pause to begin.
_WAIT_MS: Final = 4_000
#: The outage continues this long after the clients have given up: longer than a few attempts at a clean-up.
_OUTAGE_SECONDS: Final = 7.0


async def late_put(_party: Party, driver: Driver, key: str) -> AsyncGenerator[None, None]:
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


async def late_lock(party: Party, driver: Driver, name: str) -> AsyncGenerator[None, None]:
    """A lock request that is executed after the release leaves no key."""
    await insist(driver, "lock", key=name)
    await insist(driver, "unlock", key=name)
    yield
    await insist(driver, "lock", key=name)
    await insist(driver, "unlock", key=name)
    yield
    await party.wait_keys(name, 0)


async def late_clean_up(party: Party, driver: Driver, name: str) -> AsyncGenerator[None, None]:
    """The clean-up of a waiter that gave up does not delete the key with which it holds the lock later."""
    waiting = await _queue_up(party, driver, name)
    yield
    await waiting
    await party.observer.delete(f"{name}/owner".encode())
    token = int((await insist(driver, "lock", key=name))["token"])
    yield
    if await party.keys(name) != [token]:
        raise Failed(f"the client holds the lock with {token}, and its key is gone")


async def outage(party: Party, driver: Driver, name: str) -> AsyncGenerator[None, None]:
    """A waiter that gives up while no member answers deletes its key afterwards."""
    waiting = await _queue_up(party, driver, name)
    yield
    await waiting
    await asyncio.sleep(_OUTAGE_SECONDS)
    yield
    await party.wait_keys(name, 1)


STORIES: Final[tuple[Story, ...]] = (late_put, late_lock, late_clean_up, outage)


async def _queue_up(party: Party, driver: Driver, name: str) -> asyncio.Task[object]:
    """Let the client wait behind an owner; return its command, which gives up by itself."""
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
    """Return once a member that was paused has proposed what waited in it: a later put has come through."""

    async def has_written() -> bool:
        async with AsyncClient(node.endpoint) as client:
            try:
                return bool(await client.put(b"caught-up", b""))
            except ZetcdError:
                return False

    await wait_for(has_written, f"{node.name} writes again")


async def tell(party: Party, story: Story) -> dict[str, str]:
    """Play a story to all clients; return why each failed, or nothing."""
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
    """Play every story to the clients; say how it went, and return the number of failures."""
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
