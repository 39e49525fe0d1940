"""Locks, elections and lease sessions for the asyncio client.

These classes work like their counterparts in `zetcd.client.lock`, but use tasks instead of threads. To stop waiting for
a lock or an election, cancel the waiting task, for example with ``asyncio.timeout``.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Self

from zetcd.client import recipe
from zetcd.client.arguments import as_bytes
from zetcd.client.async_caller import AsyncCaller, acquisition, let_receiver_wait
from zetcd.client.async_calls import AsyncCalls
from zetcd.client.async_clean_up import GracefulTask, clean_up, finish
from zetcd.client.async_client import AsyncClient
from zetcd.client.caller import Caller
from zetcd.client.claims import CLEAN_UP_SECONDS, Claim, Claims, Holding, LeaseClock, is_stale
from zetcd.client.log import FailureLog
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE
from zetcd.client.recipe import Contender, Ownership
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import LeaseNotFound, ZetcdError
from zetcd.messages.kv import KeyValue


class AsyncLeaseSession:
    """A lease that is kept alive by a background task. Use `AsyncLeaseSession.open` to create one."""

    def __init__(
        self,
        client: AsyncClient,
        lease_id: LeaseID,
        ttl: int,
        expiry: float,
        on_lost: Callable[[], object] | None,
    ) -> None:
        """Start renewing an existing lease that is due to expire at ``expiry`` (monotonic seconds)."""
        self._client = client
        self.lease_id = lease_id
        self.ttl = ttl
        #: Set when the lease expires. Any lock or leadership held through the lease is lost at that point.
        self.lost = asyncio.Event()
        self._on_lost = on_lost
        self._clock = client._lease_clocks[lease_id] = LeaseClock(expiry)
        self._claims = Claims(self.lease_id, asyncio.Lock, self._clock, client._session.fence)
        self._is_closed = False
        self._is_closing = False
        self._cleaner: asyncio.Task[None] | None = None
        self._task = asyncio.create_task(self._renew(), name=f"zetcd-lease-{lease_id:x}")
        self._task.add_done_callback(self._await_expiry)

    @classmethod
    async def open(
        cls,
        client: AsyncClient,
        ttl: int = 60,
        lease_id: LeaseID = 0,
        *,
        on_lost: Callable[[], object] | None = None,
    ) -> AsyncLeaseSession:
        """Grant a lease with a TTL of ``ttl`` seconds, or adopt the lease ``lease_id``, and keep it alive.

        ``on_lost`` is called once if the lease is lost for any reason other than a call to `close`. If it is a
        coroutine function, it runs in its own task.
        """
        begun = time.monotonic()
        lease = await (client.keep_alive_once(lease_id) if lease_id else client.lease_grant(ttl))
        if is_stale(begun, lease.ttl):
            with contextlib.suppress(ZetcdError):
                asked = time.monotonic()
                await client.keep_alive_once(lease.id)
                begun = asked
        return cls(client, lease.id, lease.ttl, begun + lease.ttl, on_lost)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def is_lost(self) -> bool:
        """Whether the session has been closed or its lease may have expired."""
        return self._clock.is_lost

    @property
    def seconds_left(self) -> float:
        """How long the lease is certain to last without another renewal."""
        return self._clock.seconds_left

    async def close(self) -> None:
        """Revoke the lease, deleting all keys attached to it."""
        if self._is_closed or self._clock.owner.is_parent:
            return
        self._clock.mark_lost()
        self._is_closing = True
        self._task.cancel()
        if not self.lost.is_set():
            await clean_up(self._client, self._revoke)
        await self.orphan()

    async def _revoke(self, client: AsyncCalls) -> None:
        with contextlib.suppress(LeaseNotFound):
            await client.lease_revoke(self.lease_id)
        self._clock.mark_gone()

    async def orphan(self) -> None:
        """Stop renewing the lease without revoking it, so that it expires after its TTL."""
        if self._clock.owner.is_parent:
            return
        self._is_closing = self._is_closed = True
        tasks = [each for each in (self._task, self._cleaner) if each is not None]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    async def _renew(self) -> None:
        pause = self._clock.next_pause(self.ttl)
        patience = max(self.ttl * RENEW_SHARE, 0.1)
        while not self._clock.is_lost:
            await asyncio.sleep(pause)
            begun = time.monotonic()
            try:
                self._clock.check()
                renewal = await self._client.keep_alive_once(self.lease_id, timeout=patience)
                self._clock.renewed(begun + renewal.ttl)
                pause = self.ttl * RENEW_SHARE
            except LeaseNotFound:
                self._clock.mark_gone()
            except Exception as error:  # noqa: BLE001 - any cause may pass before the lease expires
                self._clock.renewal_failed(self.lease_id, error)
                pause = RENEW_RETRY_SECONDS
        self._report_loss()

    def _await_expiry(self, task: asyncio.Task[None]) -> None:
        # A program that cancels all tasks is usually about to close the session or exit, which is not a loss.
        if not self._is_closing:
            task.get_loop().call_later(self._clock.seconds_left, self._report_loss)

    def _report_loss(self) -> None:
        if self._is_closing or self.lost.is_set():
            return
        self._clock.mark_lost()
        self._clock.log_loss(self.lease_id)
        self.lost.set()
        if self._on_lost is not None and inspect.isawaitable(result := self._on_lost()):
            # Use another task, because closing the session cancels this one.
            self._on_lost_task = asyncio.ensure_future(result)

    def _end(self, claim: Claim[asyncio.Lock]) -> None:
        """Finish a lock or election attempt. Any leftover key is deleted in the background."""
        self._claims.end(claim)
        if claim.needs_clean_up and self._cleaner is None and not self._is_closed:
            self._cleaner = asyncio.create_task(self._clean_up())

    async def _clean_up(self) -> None:
        failures = FailureLog("deleting abandoned lock keys")
        while not self._clock.is_lost and not self._client.is_closed:
            with failures.attempt():
                for claim in await self._client.run(self._claims.find_leftovers()):
                    if not claim.mutex.locked() and not claim.attempts_count:
                        async with claim.mutex:
                            await _try_clean_up(self._client.run(claim.clean_up()), claim)
            await asyncio.sleep(CLEAN_UP_SECONDS)


async def _try_clean_up(clean_up: Awaitable[None], claim: Claim[asyncio.Lock]) -> None:
    try:
        await clean_up
    except ZetcdError as error:
        claim.failures.record(error)


class _AsyncContender(Holding[asyncio.Lock]):
    """Base class that implements acquiring and releasing for both locks and elections."""

    _new_caller = AsyncCaller
    _periodic_lines = (
        "if lock.is_held and not (await client.get(lock.key)).count: await lock.release()",
        "if lock.is_held or await lock.try_acquire():",
    )

    def __init__(self, session: AsyncLeaseSession, name: bytes | str) -> None:
        """Create a contender for the lock or election called ``name``, using the lease from ``session``."""
        super().__init__(Contender(as_bytes("name", name), session.lease_id), session._clock)
        self._session = session

    async def _acquire(self, value: bytes, *, waits: bool, seconds: float | None = None) -> bool:
        """Acquire, and wait up to ``seconds`` for the contenders of other leases."""
        await let_receiver_wait()
        self._clock.check()
        caller = self._caller()
        if self._is_in_block(caller):
            return self._nest(caller, await self._find_key(), waits=waits)
        if (claim := self._take_from(caller) or await self._resume(caller)) is None:
            self._session._claims.record_refusal(self._name)
            if not waits and self._session._claims.is_in_use(self._name):
                return False
            claim = await self._take_claim()
        own = await self._compete(claim, value, seconds, waits=waits)
        if own is None:
            await finish(self._leave(claim))
            return False
        self._hold(caller, claim, own)
        return True

    async def _find_key(self) -> Revision:
        return await self._session._client.run(recipe.find_own(self._contender))

    async def _resume(self, caller: Caller) -> Claim[asyncio.Lock] | None:
        """Return the claim of a hold whose key is gone, if the task that received the hold also awaits ``caller``."""
        holder = self._holder
        if not isinstance(holder, AsyncCaller) or not isinstance(caller, AsyncCaller):
            return None
        if holder in self._blocks or not caller.follows(holder):
            return None
        # The task may have passed the hold to a worker, so a hold that has its key excludes every other caller.
        if await self._find_key() != self.fencing_token:
            return self._take_from(holder)
        return None

    async def _compete(
        self, claim: Claim[asyncio.Lock], value: bytes, seconds: float | None, *, waits: bool
    ) -> Ownership | None:
        """Run the acquisition, and give up the claim if it fails or is canceled."""
        run = self._session._client.run
        # Let the write finish after a cancellation. Without its response, the key could appear at any later time.
        joining = GracefulTask(run(claim.join(value)))
        try:
            own, is_owner = await joining.outcome()
            return await run(claim.wait_for_ownership(own, is_owner=is_owner, waits=waits), seconds)
        except BaseException:
            await GracefulTask(self._withdraw(claim, joining)).wait_briefly()
            raise

    async def _withdraw(
        self, claim: Claim[asyncio.Lock], joining: GracefulTask[tuple[Ownership, bool]]
    ) -> None:
        joining.cancel()
        try:
            await asyncio.wait((joining,))
        finally:
            await _try_clean_up(self._leave(claim), claim)

    async def _take_claim(self) -> Claim[asyncio.Lock]:
        """Wait until other attempts have finished and cleaned up, then return the claim with its mutex held."""
        claim = self._session._claims.begin(self._name)
        try:
            while True:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(CLEAN_UP_SECONDS):
                        await claim.mutex.acquire()
                    return claim
                self._clock.check()
                self._session._claims.record_refusal(self._name)
        except BaseException:
            self._session._end(claim)
            raise

    async def _leave(self, claim: Claim[asyncio.Lock]) -> None:
        try:
            if claim.abandon():
                await self._session._client.run(claim.clean_up())
        finally:
            claim.mutex.release()
            self._session._end(claim)

    async def _release(self) -> None:
        claim, own = self._record_release()
        if claim is not None:
            await finish(self._leave(claim))
        elif own is not None and not self._clock.is_gone:
            # Retry a release that failed earlier. This is safe because any later acquisition has a different create
            # revision.
            await self._session._client.run(recipe.release(own))
        self._forget(own)


class AsyncLock(_AsyncContender):
    """A named distributed lock, which can be used as a context manager."""

    @acquisition
    async def acquire(self) -> bool:
        """Acquire the lock, waiting until it becomes available. Always return True.

        Raises:
            SessionExpired: the lease expired while waiting, or the key was deleted inside the caller's block.
        """
        return await self._acquire(b"", waits=True)

    @acquisition
    async def try_acquire(self) -> bool:
        """Acquire the lock if it is free, and return whether it was acquired."""
        return await self._acquire(b"", waits=False)

    async def release(self) -> None:
        """Release the lock.

        If the request fails, the lock is still considered released, and its key is deleted in the background.
        """
        await self._release()

    async def __aenter__(self) -> Self:
        await self.acquire()
        self._open_block()
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._close_block():
            await self.release()


@contextlib.asynccontextmanager
async def held_lock(
    client: AsyncClient, name: bytes, ttl: int, seconds: float
) -> AsyncIterator[AsyncLock]:
    """Hold a lock with a lease of its own. See `AsyncClient.lock`."""
    async with await AsyncLeaseSession.open(client, ttl) as session:
        lock = AsyncLock(session, name)
        await lock._acquire(b"", waits=True, seconds=seconds)
        # The block never ends, because revoking the lease deletes the key too.
        lock._open_block()
        yield lock


class AsyncElection(_AsyncContender):
    """A leader election. All candidates that use the same election name compete with each other."""

    @acquisition
    async def campaign(self, value: bytes | str) -> None:
        """Wait until this candidate is elected, and publish ``value`` to observers.

        Raises:
            SessionExpired: the lease expired while waiting.
        """
        await self._acquire(as_bytes("value", value), waits=True)

    async def proclaim(self, value: bytes | str) -> None:
        """Update the leader's published value without holding a new election.

        Raises:
            ElectionNotLeader: this candidate is not the leader.
        """
        self._clock.check_process()
        value = as_bytes("value", value)
        own = Ownership(self.key, self.fencing_token or -1)
        await self._session._client.run(recipe.proclaim(own, value, self._session.lease_id))

    async def resign(self) -> None:
        """Give up leadership, so that the next candidate is elected."""
        await self._release()

    async def leader(self) -> KeyValue:
        """Return the leader's key.

        Raises:
            ElectionNoLeader: the election has no leader.
        """
        return await self._session._client.run(recipe.find_leader(self._name))

    def observe(self) -> AsyncIterator[KeyValue]:
        """Yield the current leader's key, and yield again whenever the leader or its value changes."""
        return observe(self._session._client, self._name)


async def observe(client: AsyncClient, name: bytes | str) -> AsyncIterator[KeyValue]:
    """Yield the leader's key initially and on every change, without joining the election."""
    async for step in client.observe(recipe.observe(as_bytes("name", name))):
        yield step.kv


__all__ = ["AsyncElection", "AsyncLeaseSession", "AsyncLock", "observe"]
