"""The steady clients, which run a mixed workload against all members and record every response.

Some clients are pinned to one member, while others fail over. Every value is unique, and the key set is small so that
clients conflict. All clients run in one event loop, and the code that controls the round monitors them through
counters.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from tests.rig.judge import Counts, longest_pause
from tests.rig.loop_thread import LoopThread
from tests.robustness.callers import record
from tests.robustness.checkers.hygiene import SECRET
from tests.robustness.history import PREFIX, History, Operation, WatchHistory, WatchRecord
from tests.robustness.varied_clients import VariedClients
from zetcd.client import AsyncClient, ClientOptions, get, mod_revision, put
from zetcd.client.async_client import AsyncWatch
from zetcd.client.requests import prefix_end
from zetcd.client.txn import Conditions
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import ZetcdError
from zetcd.messages.client import UnaryRequest, UnaryResponse
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
)
from zetcd.messages.watch import WatchResponse

_KEYS: Final = 12
#: The operation timeout in seconds. It is longer than an election, so that an operation can span a leader change.
OPERATION_SECONDS_MAX: Final = 2.5
#: The timeout for read-only clients. It is short so that they are not all blocked at the critical moment.
_READ_SECONDS_MAX: Final = 0.4
#: The maximum pause between a client's operations. Pausing keeps a two-core machine from becoming CPU-bound.
_PAUSE_SECONDS_MAX: Final = 0.02
#: The TTL of the workload's leases, which is the server's minimum with an election timeout of one second.
_LEASE_TTL_SECONDS: Final = 2
#: How long watchers may take to catch up after the last write, in seconds.
_WATCH_SECONDS_MAX: Final = 30.0
#: How often the roaming watcher switches to another member.
_ROAM_SECONDS: Final = 0.7
#: The number of clients pinned to each member, and the number of clients that use all members.
_PINNED_PER_MEMBER: Final = 2
_ROAMING: Final = 3


@dataclass(slots=True)
class Counters:
    """Workload progress counters, which are updated in the event loop and can be read from any thread."""

    successes: int = 0
    #: Acknowledged mutations, by member.
    writes: dict[str, int] = field(default_factory=dict)
    #: The monotonic timestamp of each acknowledged mutation, in seconds.
    write_times: list[float] = field(default_factory=list)
    #: The number of watches that were canceled by the server and then reopened.
    watches_ended: int = 0


class Load:
    """Runs the clients for one round."""

    def __init__(self, members: dict[str, str], seed: int, slowdown: int = 1) -> None:
        """Set up the workload. ``members`` maps names to endpoints, and ``slowdown`` scales the pauses."""
        self._pause_seconds_max = slowdown * _PAUSE_SECONDS_MAX
        self.members = members
        self.history = History()
        self.counters = Counters()
        self._names = {endpoint: name for name, endpoint in members.items()}
        self._rng = random.Random(seed)
        self._thread = LoopThread("load")
        self._workers: list[asyncio.Task[None]] = []
        self._watchers: list[asyncio.Task[None]] = []
        self._is_ending = False
        #: Watchers keep running until they reach this revision or the deadline below.
        self._last_revision: Revision = 1 << 62
        self._watches_until = float("inf")
        self._grants_leases = True
        self._next_client = 0
        self._varied: VariedClients | None = None

    # --- control --------------------------------------------------------------------------------

    def start(self) -> None:
        """Start the workload in the background."""
        self._thread.do(self._start)

    def start_varied(self, clients: VariedClients) -> None:
        """Start the varied clients alongside the steady ones."""
        self._varied = clients
        self._thread.do(clients.start)

    def focus(self, member: str, *, is_pressing: bool = False) -> None:
        """Make the varied clients prefer one member. Pass "" to clear the preference."""
        if self._varied is not None:
            self._thread.do(lambda: self._varied.turn_to(member, is_pressing=is_pressing))

    def stop_varied(self) -> None:
        """Stop the varied clients."""
        if self._varied is not None:
            self._thread.call(self._varied.finish())

    def end_leases(self) -> None:
        """Stop granting and renewing leases, so that the existing ones expire."""
        self._grants_leases = False
        if self._varied is not None:
            # No compaction may be in progress when the members' hashes are compared.
            self._varied.spared.add(CompactionRequest)

    def compact(self) -> None:
        """Compact up to the latest revision that every watcher has seen."""

        async def ask(revision: Revision) -> None:
            async with self._client(list(self.members.values())) as client:
                await self.perform(client, self._new_client_number(), CompactionRequest(revision))

        if revision := min(each.revision for each in self.history.watches):
            self._thread.call(ask(revision))

    def stop(self) -> None:
        """Stop the workload and wait until every operation has an outcome."""
        self._is_ending = True
        self._thread.call(self._finish())
        revisions = [each.revision for each in self.history.operations if each.is_mutation]
        self._last_revision = max(revisions, default=0)
        self._watches_until = time.monotonic() + _WATCH_SECONDS_MAX
        self._thread.call(self._finish_watches())

    def close(self) -> None:
        """Stop the event loop thread."""
        if self._varied is not None:
            self._thread.do(self._varied.close)
        self._thread.close()

    def assert_well(self) -> None:
        """Raise an error if any client has crashed."""
        for task in self._workers + self._watchers + (self._varied.tasks if self._varied else []):
            if task.done() and not task.cancelled() and task.exception() is not None:
                raise AssertionError("a client of the load failed") from task.exception()

    def writes_at(self, member: str) -> int:
        return self.counters.writes.get(member, 0)

    def longest_gap(self, since: float, until: float) -> float:
        """Return the longest time without any acknowledged write."""
        return longest_pause(list(self.counters.write_times), since, until)

    def cost(self, since: float, until: float, elections: int) -> Counts:
        """Return what the steady clients have experienced between two times, in the terms of the rig's judge."""
        calls = [e for e in self.history.operations if e.is_steady and since <= e.returned <= until]
        return Counts(
            calls=len(calls),
            failed_calls=sum(not each.is_ok for each in calls),
            ended_watches=self.counters.watches_ended,
            elections=elections,
            pause=self.longest_gap(since, until),
        )

    def writes_per_second(self, seconds: float) -> float:
        """Return the rate of acknowledged writes over the last ``seconds``."""
        since = time.monotonic() - seconds
        return sum(each >= since for each in list(self.counters.write_times)) / seconds

    # --- code that runs in the event loop ---------------------------------------------------------

    def _start(self) -> None:
        endpoints = list(self.members.values())
        for endpoint in endpoints:
            for _ in range(_PINNED_PER_MEMBER):
                self._begin_worker([endpoint])
            self._workers.append(self._thread.loop.create_task(self._read(endpoint)))
            watch = self._watch(f"watch of {self._names[endpoint]}", endpoint)
            self._watchers.append(self._thread.loop.create_task(watch))
        for number in range(_ROAMING):
            position = number % len(endpoints)
            turned = endpoints[position:] + endpoints[:position]
            self._begin_worker(turned)
            self._workers.append(self._thread.loop.create_task(self._lease(turned)))
        self._watchers.append(self._thread.loop.create_task(self._roam(endpoints)))

    def _begin_worker(self, endpoints: Sequence[str]) -> None:
        work = self._work(endpoints, random.Random(self._rng.random()))
        self._workers.append(self._thread.loop.create_task(work))

    async def _finish(self) -> None:
        await asyncio.gather(*self._workers)

    async def _finish_watches(self) -> None:
        await asyncio.gather(*self._watchers)

    def _client(
        self, endpoints: Sequence[str], seconds: float = OPERATION_SECONDS_MAX
    ) -> AsyncClient:
        return AsyncClient(options=self._options(endpoints, seconds))

    def _options(self, endpoints: Sequence[str], seconds: float) -> ClientOptions:
        return ClientOptions(
            endpoints=tuple(endpoints), timeout=seconds, connect_timeout=min(1.0, seconds)
        )

    def _new_client_number(self) -> int:
        self._next_client += 1
        return self._next_client

    async def perform(
        self, client: AsyncClient, number: int, request: UnaryRequest
    ) -> UnaryResponse | None:
        """Send a request and record its outcome. Return the response, or None if the request failed."""
        operation = Operation(number, request, time.monotonic(), self._only_member(client))
        self.history.operations.append(operation)
        response = await record(operation, client.call_any(request))
        if response is not None:
            operation.member = self._names.get(client.endpoint, "")
            self._count(operation)
        return response

    def _only_member(self, client: AsyncClient) -> str:
        """Return the member that a client is pinned to, or "" if the client can use any member."""
        endpoints = client.options.endpoints
        return self._names.get(endpoints[0], "") if len(endpoints) == 1 else ""

    def _count(self, operation: Operation) -> None:
        counters = self.counters
        counters.successes += 1
        if operation.is_mutation:
            counters.writes[operation.member] = counters.writes.get(operation.member, 0) + 1
            counters.write_times.append(operation.returned)

    # --- client behavior --------------------------------------------------------------------------

    async def _work(self, endpoints: Sequence[str], rng: random.Random) -> None:
        number, count = self._new_client_number(), 0
        seen: dict[bytes, Revision] = {}
        async with self._client(endpoints) as client:
            while not self._is_ending:
                count += 1
                value = b"%s/%d/%d/" % (SECRET.encode(), number, count) + b"x" * rng.randrange(200)
                request = _draw(rng, value, seen)
                response = await self.perform(client, number, request)
                if isinstance(response, RangeResponse):
                    seen.update((kv.key, kv.mod_revision) for kv in response.kvs)
                # Rejected requests return immediately, so back off to avoid a busy loop.
                pause = rng.uniform(0, self._pause_seconds_max)
                await asyncio.sleep(pause if response is not None else max(pause, 0.05))

    async def _read(self, endpoint: str) -> None:
        """Send only reads to one member, so that a blocked write never delays the detection of stale reads."""
        number = self._new_client_number()
        rng = random.Random(number)
        async with self._client([endpoint], _READ_SECONDS_MAX) as client:
            while not self._is_ending:
                key = PREFIX + b"key/%02d" % rng.randrange(_KEYS)
                await self.perform(client, number, RangeRequest(key))
                await asyncio.sleep(rng.uniform(0, 2 * self._pause_seconds_max))

    async def _lease(self, endpoints: Sequence[str]) -> None:
        """Grant leases with attached keys, renew them for a while, and then revoke them or let them expire."""
        number, count = self._new_client_number(), 0
        rng = random.Random(number)
        async with self._client(endpoints) as client:
            while not self._is_ending:
                await asyncio.sleep(max(0.05, self._pause_seconds_max))
                if not self._grants_leases:
                    continue
                granted = await self.perform(client, number, LeaseGrantRequest(_LEASE_TTL_SECONDS))
                if not isinstance(granted, LeaseGrantResponse):
                    continue
                count += 1
                key = PREFIX + b"lease/%d/%d" % (number, count)
                value = b"%s/lease/%d/%d" % (SECRET.encode(), number, count)
                await self.perform(client, number, PutRequest(key, value, lease=granted.id))
                is_there = await self._renew(client, number, granted.id, rng.randrange(4))
                if is_there and rng.random() < 0.5:
                    await self.perform(client, number, LeaseRevokeRequest(granted.id))

    async def _renew(self, client: AsyncClient, number: int, lease_id: LeaseID, times: int) -> bool:
        """Renew a lease several times, and return whether it still exists."""
        for _ in range(times):
            await asyncio.sleep(_LEASE_TTL_SECONDS / 4)
            if self._is_ending or not self._grants_leases:
                return False
            response = await self.perform(client, number, LeaseKeepAliveRequest(lease_id))
            if isinstance(response, LeaseKeepAliveResponse) and response.ttl <= 0:
                return False
        return True

    # --- watches ----------------------------------------------------------------------------------

    def _new_watch(self, name: str) -> WatchHistory:
        watch = WatchHistory(name, PREFIX, start_revision=1)
        self.history.watches.append(watch)
        return watch

    def _wants_more(self, history: WatchHistory) -> bool:
        """Return whether a watcher should keep running because it has not reached the final revision yet."""
        return time.monotonic() < self._watches_until and history.revision < self._last_revision

    async def _watch(self, name: str, endpoint: str) -> None:
        """Watch all keys on one member, periodically requesting a progress notification."""
        history = self._new_watch(name)
        async with self._client([endpoint]) as client:
            while self._wants_more(history):
                watch = await self._open(client, history)
                if watch is None:
                    continue
                while self._wants_more(history) and not history.ended:
                    await self._take(watch, history, seconds=0.2)
                    watch.request_progress()
                watch.close()

    async def _roam(self, endpoints: Sequence[str]) -> None:
        """Watch all keys, periodically switching to another member."""
        history = self._new_watch("roaming watch")
        turn = 0
        while self._wants_more(history):
            turn += 1
            async with self._client([endpoints[turn % len(endpoints)]]) as client:
                watch = await self._open(client, history)
                if watch is None:
                    continue
                until = time.monotonic() + _ROAM_SECONDS
                while time.monotonic() < until and self._wants_more(history):
                    await self._take(watch, history, seconds=0.1)
                watch.close()

    async def _open(self, client: AsyncClient, history: WatchHistory) -> AsyncWatch | None:
        """Start or resume a watch after the latest revision in ``history``. Return None on timeout."""
        try:
            watch = await client.watch_prefix(
                PREFIX, start_revision=history.revision + 1, timeout=OPERATION_SECONDS_MAX
            )
        except ZetcdError:
            return None
        history.ended = ""
        return watch

    async def _take(self, watch: AsyncWatch, history: WatchHistory, seconds: float) -> None:
        """Record the watch responses that arrive within ``seconds``."""
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            try:
                response = await watch.next(left)
            except ZetcdError as error:
                history.ended = str(error)
                self.counters.watches_ended += 1
                return
            if response is not None:
                history.records.append(_record_of(response))


def _record_of(response: WatchResponse) -> WatchRecord:
    return WatchRecord(time.monotonic(), response.header.revision, response.events)


def _draw(rng: random.Random, value: bytes, seen: dict[bytes, Revision]) -> UnaryRequest:
    """Generate a client's next random request."""
    key = PREFIX + b"key/%02d" % rng.randrange(_KEYS)
    kind = rng.random()
    if kind < 0.35:
        return PutRequest(key, value)
    if kind < 0.50:
        other = PREFIX + b"pair/%02d" % rng.randrange(_KEYS)
        conditions = Conditions((mod_revision(key) == seen.get(key, 0),))
        # Write two keys in one transaction to check that watchers receive both events together.
        return (
            conditions.then(put(key, value), put(other, value + b"'")).otherwise(get(key)).request()
        )
    if kind < 0.56:
        return DeleteRangeRequest(key)
    if kind < 0.62:
        return RangeRequest(PREFIX, range_end=prefix_end(PREFIX))
    if kind < 0.66:
        return RangeRequest(PREFIX, range_end=prefix_end(PREFIX), serializable=True)
    return RangeRequest(key, serializable=kind >= 0.84)
