"""The part of `python -m bench standby` that runs two regions 80 ms apart behind HAProxy."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Callable
from typing import Final

from bench.histogram import Histogram
from bench.systems.cluster import ClusterFailed
from bench.systems.regions import PATIENCE_SECONDS, Balancer, Region
from zetcd.client import AsyncClient

_CUTOVERS_MAX: Final = 10
_TTL_SECONDS: Final = 600
_PREFIX: Final = b"leased/"


def exchange(standby: Region, balancer: Balancer) -> float:
    """Swap the regions' roles, and return the time when the load balancer first saw the new primary as up."""
    for _ in range(_CUTOVERS_MAX):
        with standby.run("cutover") as command:

            def has_turned() -> bool:
                return not balancer.servers_up().isdisjoint(standby.ports)

            balancer.wait(
                lambda: has_turned() or bool(command.poll()), "the turn", PATIENCE_SECONDS
            )
            turned_at = time.monotonic()
            print(command.communicate()[0], end="", file=sys.stderr)
        if not command.returncode:
            return turned_at
    raise ClusterFailed(f"none of {_CUTOVERS_MAX} cutovers has succeeded")


async def leased_lags(
    primary: Region, standby: Region, rate: float, seconds: float
) -> tuple[Histogram, float]:
    """Put keys that each have a new lease, and return their replication lags and the achieved write rate."""
    count = int(rate * seconds)
    answered: dict[int, float] = {}
    seen: dict[int, float] = {}
    async with (
        AsyncClient(primary.native, timeout=PATIENCE_SECONDS) as source,
        AsyncClient(standby.native, timeout=PATIENCE_SECONDS) as own,
        await own.watch_prefix(_PREFIX) as watch,
        asyncio.TaskGroup() as tasks,
    ):

        async def put(number: int) -> None:
            lease = await source.lease_grant(_TTL_SECONDS)
            response = await source.put(b"%s%d" % (_PREFIX, number), bytes(256), lease=lease.id)
            answered[response.header.revision] = time.monotonic()

        began = time.monotonic()
        tasks.create_task(_at_rate(lambda number: tasks.create_task(put(number)), count, rate))
        while len(seen) < count:
            if (response := await watch.next(PATIENCE_SECONDS)) is None:
                raise ClusterFailed(f"the standby has {len(seen)} of {count} puts")
            seen |= {each.kv.mod_revision: time.monotonic() for each in response.events}
    lags = Histogram()
    for revision, at in answered.items():
        lags.record(int(1e6 * max(seen[revision] - at, 0.0)))
    return lags, count / (max(answered.values()) - began)


async def _at_rate(begin: Callable[[int], object], count: int, rate: float) -> None:
    began = time.monotonic()
    for number in range(count):
        await asyncio.sleep(began + number / rate - time.monotonic())
        begin(number)
