"""Locks, elections and lease sessions for the asyncio client.

These classes work like their counterparts in `zetcd.client.lock`, but use tasks instead of threads. To stop waiting for
a lock or an election, cancel the waiting task, for example with ``asyncio.timeout``.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Self

from zetcd.client import recipe
from zetcd.client.arguments import as_bytes
from zetcd.client.async_client import AsyncClient
from zetcd.client.claims import CLEAN_UP_SECONDS, Claim, Claims, Holding, LeaseClock
from zetcd.client.log import logger
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE
from zetcd.client.recipe import Contender, Ownership
from zetcd.common.scalars import LeaseID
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
        on_lost: Callable[[], None] | None,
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
        #: Tasks that are running the initial cleanup after a failed acquisition.
        self._leaving: set[asyncio.Task[None]] = set()
        self._cleaner: asyncio.Task[None] | None = None
        self._task = asyncio.create_task(self._renew(), name=f"zetcd-lease-{lease_id:x}")

    @classmethod
    async def open(
        cls,
        client: AsyncClient,
        ttl: int = 60,
        lease_id: LeaseID = 0,
        *,
        on_lost: Callable[[], None] | None = None,
    ) -> AsyncLeaseSession:
        """Grant a lease with a TTL of ``ttl`` seconds, or adopt the lease ``lease_id``, and keep it alive.

        ``on_lost`` is called once if the lease is lost for any reason other than a call to `close`.
        """
        begun = time.monotonic()
        if lease_id:
            renewal = await client.keep_alive_once(lease_id)
            return cls(client, renewal.id, renewal.ttl, begun + renewal.ttl, on_lost)
        grant = await client.lease_grant(ttl)
        return cls(client, grant.id, grant.ttl, begun + grant.ttl, on_lost)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def is_lost(self) -> bool:
        """Whether the session has been closed or its lease may have expired."""
        return self._clock.is_lost

    async def close(self) -> None:
        """Revoke the lease, deleting all keys attached to it."""
        if self._is_closed or self._clock.owner.is_parent:
            return
        self._clock.give_up()
        await self.orphan()
        if not self.lost.is_set():
            self._is_closed = False
            with contextlib.suppress(LeaseNotFound):
                await self._client.lease_revoke(self.lease_id)
            self._is_closed = True
            self._clock.gone()

    async def orphan(self) -> None:
        """Stop renewing the lease without revoking it, so that it expires after its TTL."""
        if self._clock.owner.is_parent:
            return
        self._is_closed = True
        tasks = [each for each in (self._task, self._cleaner) if each is not None]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    async def _renew(self) -> None:
        pause = self.ttl * RENEW_SHARE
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
                self._clock.gone()
            except ZetcdError:
                pause = RENEW_RETRY_SECONDS
        self._clock.give_up()
        logger().warning("lease %x is lost, and with it its locks", self.lease_id)
        self.lost.set()
        if self._on_lost is not None:
            self._on_lost()

    def _end(self, claim: Claim[asyncio.Lock]) -> None:
        """Finish a lock or election attempt. Any leftover key is deleted in the background."""
        self._claims.end(claim)
        if claim.needs_clean_up and self._cleaner is None and not self._is_closed:
            self._cleaner = asyncio.create_task(self._clean_up())

    async def _clean_up(self) -> None:
        while not self._clock.is_lost and not self._client.is_closed:
            for claim in self._claims.to_clean():
                if not claim.mutex.locked() and not claim.attempts_count:
                    async with claim.mutex:
                        await _tried(self._client.run(claim.clean_up()), claim)
            await asyncio.sleep(CLEAN_UP_SECONDS)


async def _tried(clean_up: Awaitable[None], claim: Claim[asyncio.Lock]) -> None:
    try:
        await clean_up
    except ZetcdError as error:
        claim.log_failure(error)


class _AsyncContender(Holding[asyncio.Lock]):
    """Base class that implements acquiring and releasing for both locks and elections."""

    def __init__(self, session: AsyncLeaseSession, name: bytes | str) -> None:
        """Create a contender for the lock or election called ``name``, using the lease from ``session``."""
        super().__init__(Contender(as_bytes("name", name), session.lease_id), session._clock)
        self._session = session

    async def _acquire(self, value: bytes, *, waits: bool) -> bool:
        session = self._session
        self._clock.check()
        if self._claim is not None:
            claim, self._claim = self._claim, None
        elif waits or not session._claims.is_wanted(self._name):
            claim = await self._take_claim()
        else:
            return False
        try:
            own = await session._client.run(claim.acquire(value, waits=waits))
        except BaseException:
            # Clean up in a separate task, so that the caller is not blocked for the duration of an outage.
            leaving = asyncio.create_task(_tried(self._leave(claim), claim))
            session._leaving.add(leaving)
            leaving.add_done_callback(session._leaving.discard)
            await asyncio.wait((leaving,), timeout=CLEAN_UP_SECONDS)
            raise
        if own is None:
            await self._leave(claim)
            return False
        self._claim, self._own = claim, own
        return True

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
        if self._clock.owner.is_parent:
            return
        claim, own = self._claim, self._own
        self._claim = None
        if claim is not None:
            await self._leave(claim)
        elif own is not None and not self._clock.is_gone:
            # Retry a release that failed earlier. This is safe because any later acquisition has a different create
            # revision.
            await self._session._client.run(recipe.release(own))
        if self._own is own:
            self._own = None


class AsyncLock(_AsyncContender):
    """A named distributed lock, which can be used as a context manager."""

    async def acquire(self) -> None:
        """Acquire the lock, waiting until it becomes available.

        Raises:
            SessionExpired: the lease expired while waiting.
        """
        await self._acquire(b"", waits=True)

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
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.release()


class AsyncElection(_AsyncContender):
    """A leader election. All candidates that use the same election name compete with each other."""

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
