"""The patient clients, which measure what a recovery costs.

Each one stays with one member and waits longer than any recovery should take, so a slow machine fails none of its
calls. Their keys are outside the workload's prefix, where no other client changes them.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Collection, Coroutine, Iterator
from typing import Final

from tests.rig.judge import longest_pause
from tests.rig.loop_thread import LoopThread
from tests.rig.node import Node
from tests.robustness.callers import Caller, GrpcCaller, NativeCaller, methods_of, record
from tests.robustness.calls import Claim
from tests.robustness.checkers.counters import check_counters
from tests.robustness.history import Operation
from zetcd.client.requests import prefix_end
from zetcd.messages.base import Message
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest

CALL_SECONDS_MAX: Final = 30
_PUT_PAUSE_SECONDS: Final = 0.03
_PAUSE_SECONDS: Final = 0.2


class PatientClients:
    """Counts, reads and holds locks below ``prefix``, in a background thread."""

    def __init__(self, prefix: bytes) -> None:
        self.operations: list[Operation] = []
        self._prefix = prefix
        self._thread = LoopThread("patient clients")
        self._callers: dict[str, list[Caller]] = {}
        self._tasks: list[asyncio.Task[object]] = []
        self._locks: list[bytes] = []
        self._numbers = itertools.count()
        self._is_ending = False
        self._ended_at = float("inf")

    def attend(self, node: Node) -> None:
        """Count and read at a member, over gRPC and over the native protocol."""
        native = self._thread.do(lambda: NativeCaller([node.endpoint]))
        member, callers = node.name, [GrpcCaller(node.client_port, host=node.host), native]
        self._callers[member] = callers
        for caller in callers:
            self._spawn(self._count(member, caller))
            self._spawn(self._repeat(member, caller, RangeRequest(self._prefix), _PAUSE_SECONDS))

    def hold_locks(self, member: str, ttl: int) -> None:
        """Take one lock for each protocol, and keep renewing its lease over that protocol."""
        for caller in self._callers[member]:
            lease = self._ask(member, LeaseGrantRequest(ttl)).id
            self._spawn(self._repeat(member, caller, LeaseKeepAliveRequest(lease), _PAUSE_SECONDS))
            self._locks.append(self._ask(member, Claim(self._new_key(b"lock"), lease)).key)

    def keep_busy(self, member: str, request: Message) -> None:
        """Send a request again as soon as it has succeeded."""
        self._spawn(self._repeat(member, self._callers[member][0], request, 0.0))

    def send(self, member: str, request: Message) -> None:
        """Send a request once, without waiting for its response."""
        self._spawn(self._call(member, self._callers[member][-1], request))

    def finish(self, member: str) -> Iterator[str]:
        """Stop the clients, and yield a violation for each lost lock and wrong counter that ``member`` shows."""
        held = {kv.key: kv.lease for kv in self._ask(member, self._range(b"lock")).kvs}
        yield from (f"the lock {key!r} was lost" for key in self._locks if key not in held)
        self._is_ending = True
        self._thread.call(self._join())
        self._ended_at = time.monotonic()
        for lease in held.values():
            self._thread.call(
                self._call(member, self._callers[member][0], LeaseRevokeRequest(lease))
            )
        counters = self._ask(member, self._range(b"counter")).kvs
        puts = (each for each in self.operations if isinstance(each.request, PutRequest))
        yield from check_counters(puts, counters)

    def close(self) -> None:
        self._thread.do(lambda: [task.cancel() for task in self._tasks])
        for caller in itertools.chain(*self._callers.values()):
            self._thread.do(caller.close)
        self._thread.close()

    def have_written(self, members: Collection[str], since: float) -> bool:
        """Return whether every counter at ``members`` has completed a put that it sent after ``since``."""
        served = {(put.member, put.method) for put in self._puts(members) if put.invoked >= since}
        return len(served) == sum(len(self._callers[each]) for each in members)

    def longest_pause(self, members: Collection[str], since: float) -> float:
        """Return the longest time after ``since`` in which none of ``members`` acknowledged a put."""
        return longest_pause(
            (each.returned for each in self._puts(members)), since, time.monotonic()
        )

    def failures(self, members: Collection[str], since: float) -> list[Operation]:
        """Return the calls that have failed at ``members`` after ``since``."""
        return [
            each
            for each in self.operations
            if each.member in members
            and since <= each.returned <= self._ended_at
            and not each.is_ok
        ]

    def _puts(self, members: Collection[str]) -> list[Operation]:
        succeeded = (each for each in self.operations if each.is_ok and each.is_mutation)
        return [each for each in succeeded if each.member in members]

    def _new_key(self, kind: bytes) -> bytes:
        return b"%s%s/%d" % (self._prefix, kind, next(self._numbers))

    def _range(self, kind: bytes) -> RangeRequest:
        return RangeRequest(self._prefix + kind, range_end=prefix_end(self._prefix + kind))

    def _spawn(self, work: Coroutine[None, None, object]) -> None:
        self._tasks.append(self._thread.do(lambda: asyncio.create_task(work)))

    def _ask(self, member: str, request: Message) -> Message:
        operation = self._thread.call(self._call(member, self._callers[member][0], request))
        assert operation.response is not None, f"{operation} failed: {operation.error}"
        return operation.response

    # --- code that runs in the event loop ---------------------------------------------------------

    async def _join(self) -> None:
        await asyncio.gather(*self._tasks)

    async def _call(self, member: str, caller: Caller, request: Message) -> Operation:
        method = "" if caller.is_native else methods_of(type(request))[0]
        operation = Operation(0, request, time.monotonic(), member, method=method)
        self.operations.append(operation)
        await record(operation, caller.call(operation, CALL_SECONDS_MAX))
        return operation

    async def _count(self, member: str, caller: Caller) -> None:
        while not self._is_ending:
            key = self._new_key(b"counter")
            for number in itertools.count(1):
                put = await self._call(member, caller, PutRequest(key, b"%d" % number))
                await asyncio.sleep(_PUT_PAUSE_SECONDS if put.is_ok else _PAUSE_SECONDS)
                if self._is_ending or not put.is_ok:
                    break

    async def _repeat(self, member: str, caller: Caller, request: Message, pause: float) -> None:
        while not self._is_ending:
            operation = await self._call(member, caller, request)
            await asyncio.sleep(pause if operation.is_ok else _PAUSE_SECONDS)
