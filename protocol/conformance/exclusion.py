"""Tests that the following rules hold when all clients share a lock and members are paused, killed and restarted.

- No two clients hold the lock at the same time. A client counts as the holder from the `lock` response until the last
  `is_held` call that returned true.
- The fencing token increases each time the lock is acquired.
- While a client reports that it holds the lock, its key is the oldest lock key in the store.
- The lock keeps changing owners, and every client acquires it. No lock keys remain at the end, even though the leases
  are still alive.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import time
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from protocol.conformance.driver import Driver
from protocol.conformance.party import Party, attempt, insist, party_of, paused, wait_for
from protocol.conformance.play import Failed

_LOCK: Final = "shared"
_TIMEOUT_MS: Final = 2_000
_TTL_SECONDS: Final = 15
#: The timeouts that a client chooses from when it waits for the lock.
_WAITS_MS: Final = (50, 500, 3_000, 20_000)
_HOLD_SECONDS_MAX: Final = 0.2
_IDLE_SECONDS_MAX: Final = 0.5
_PAUSE_SECONDS: Final = (2.0, 8.0)
_FAULTS: Final = ("pause", "kill", "pause", "pause two", "restart")
_REPORT_SECONDS: Final = 30.0


class Turn(NamedTuple):
    """An interval, in monotonic seconds, during which a client definitely claimed to hold the lock."""

    began: float
    ended: float
    client: str
    token: int


def fault_of(turns: Sequence[Turn]) -> str:
    """Check that lock ownership never overlaps and that tokens increase. Return the first violation, or ""."""
    for earlier, later in itertools.pairwise(sorted(turns)):
        if later.began < earlier.ended:
            return f"two owners: {earlier} and {later}"
        if later.token <= earlier.token:
            return f"the token does not grow: {earlier}, then {later}"
    return ""


class Contest:
    """A test in which all clients in a `Party` compete for one lock."""

    def __init__(self, party: Party, seed: int) -> None:
        self._party = party
        self._rng = random.Random(seed)
        self._turns: list[Turn] = []
        self._faults: Counter[str] = Counter()
        self._is_over = False

    async def run(self, seconds: float) -> str:
        """Run the test for at least `seconds` and return a summary.

        Raises:
            Failed: a locking rule was violated.
        """
        names = list(self._party.drivers)
        tasks = [asyncio.create_task(self._contend(name, at)) for at, name in enumerate(names)]
        tasks.append(asyncio.create_task(self._disturb(time.monotonic() + seconds)))
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        if fault := fault_of(self._turns):
            raise Failed(fault)
        await self._party.wait_keys(_LOCK, 0)
        return self._summary()

    def _summary(self) -> str:
        turns = sorted(self._turns)
        gap = max((b.began - a.ended for a, b in itertools.pairwise(turns)), default=0.0)
        by_client = dict(sorted(Counter(turn.client for turn in turns).items()))
        return (
            f"turns {by_client}, faults {dict(self._faults)}, at most {gap:.1f} s between two turns"
        )

    async def _contend(self, name: str, position: int) -> None:
        driver, cluster = self._party.drivers[name], self._party.cluster
        rng = random.Random(name)
        endpoints = cluster.endpoints_from(cluster.nodes[position % len(cluster.nodes)])
        await insist(driver, "open", endpoints=endpoints, timeout_ms=_TIMEOUT_MS)
        while not self._is_over:
            wait_ms = rng.choice(_WAITS_MS)
            owned = await attempt(driver, "lock", key=_LOCK, ttl=_TTL_SECONDS, wait_ms=wait_ms)
            if owned is not None:
                await self._hold(
                    name, driver, int(owned["token"]), rng.uniform(0, _HOLD_SECONDS_MAX)
                )
                # If the unlock fails, the client is responsible for completing it.
                await attempt(driver, "unlock", key=_LOCK)
            await asyncio.sleep(rng.uniform(0, _IDLE_SECONDS_MAX))

    async def _hold(self, name: str, driver: Driver, token: int, seconds: float) -> None:
        began = time.monotonic()
        await asyncio.sleep(seconds)
        keys = await self._party.keys(_LOCK)
        asked_at = time.monotonic()
        if (await insist(driver, "is_held", key=_LOCK))["held"]:
            if keys[:1] != [token]:
                raise Failed(f"{name} holds the lock with {token}, and the store has {keys}")
            self._turns.append(Turn(began, asked_at, name, token))

    async def _disturb(self, until: float) -> None:
        report_at = time.monotonic() + _REPORT_SECONDS
        for fault in itertools.cycle(_FAULTS):
            await self._await_turns()
            if time.monotonic() >= until:
                break
            await self._do(fault)
            self._faults[fault] += 1
            if time.monotonic() >= report_at:
                report_at = time.monotonic() + _REPORT_SECONDS
                print(
                    f"{max(until - time.monotonic(), 0):4.0f} s left: {self._summary()}", flush=True
                )

        async def all_had_one() -> bool:
            return {turn.client for turn in self._turns} == set(self._party.drivers)

        await wait_for(all_had_one, "every client has had the lock")
        self._is_over = True

    async def _await_turns(self) -> None:
        wanted = len(self._turns) + len(self._party.drivers)

        async def has_grown() -> bool:
            return len(self._turns) >= wanted

        await wait_for(has_grown, "the lock has an owner again")

    async def _do(self, fault: str) -> None:
        nodes = self._rng.sample(self._party.cluster.nodes, 2 if fault == "pause two" else 1)
        if fault.startswith("pause"):
            with paused(*nodes):
                await asyncio.sleep(self._rng.uniform(*_PAUSE_SECONDS))
        else:
            await asyncio.to_thread(nodes[0].kill if fault == "kill" else nodes[0].stop)
            await asyncio.to_thread(nodes[0].start_serving)


async def contend(clients: dict[str, Sequence[str]], seconds: float, seed: int) -> int:
    """Run the lock contention test and print the result. Return 1 if a rule was violated."""
    async with party_of(clients) as party:
        try:
            print(f"ok      {await Contest(party, seed).run(seconds)}", flush=True)
        except Failed as failure:
            print(f"FAILED  seed {seed}: {failure}", flush=True)
            return 1
    return 0
