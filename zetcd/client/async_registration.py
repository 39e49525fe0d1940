"""Keeps a key registered for as long as the process is running, and recreates the key if it is lost.

Invariants
    - Calls to ``on_lost`` and ``on_restored`` alternate, starting with ``on_lost``.
    - The value is only written under the mutex, so that a restoration cannot overwrite a newer one.
    - A renewal does not wait for an update, because a write can take longer than the lease lasts.
"""

# ruff: noqa: ASYNC109 - a timeout travels with the request, so that the server gives up too

from __future__ import annotations

import contextlib
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Self

from zetcd.client.arguments import as_bytes, check_function
from zetcd.client.async_background import AsyncBackground
from zetcd.client.async_clean_up import clean_up
from zetcd.client.claims import LeaseClock
from zetcd.client.log import FailureLog, logger
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE
from zetcd.client.requests import put
from zetcd.client.txn import mod_revision
from zetcd.common.scalars import LeaseID
from zetcd.errors import Canceled, LeaseNotFound, PermissionDenied, RetryClass, ZetcdError

if TYPE_CHECKING:
    from zetcd.client.async_calls import AsyncCalls


class AsyncRegistration:
    """A key whose lease is renewed in the background, as returned by `AsyncClient.register`."""

    def __init__(
        self,
        client: AsyncCalls,
        key: bytes | str,
        value: bytes | str,
        *,
        ttl: int,
        on_lost: Callable[[], object] | None,
        on_restored: Callable[[], object] | None,
    ) -> None:
        for field, callback in (("on_lost", on_lost), ("on_restored", on_restored)):
            if callback is not None:
                check_function(field, callback)
        self._client = client
        self.key = as_bytes("key", key)
        self._value = as_bytes("value", value)
        #: Whether `update` may have failed to write the value, which the next renewal then does.
        self._is_unwritten = False
        self._ttl = ttl
        self._on_lost = on_lost
        self._on_restored = on_restored
        #: The id of the current lease. It may change when a lost registration is restored.
        self.lease_id: LeaseID = 0
        self._clock = LeaseClock(0.0)
        self._is_loss_reported = False
        name = f"the registration of {self.key!r}"
        self._failures = FailureLog(name)
        self._background = AsyncBackground(name, self._maintain, self._await_expiry)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def is_registered(self) -> bool:
        """Whether the lease is still valid and the key existed at the last renewal."""
        return not self._clock.is_lost

    async def update(self, value: bytes | str, *, timeout: float | None = None) -> None:
        """Change the key's value. A lost registration comes back with this value.

        Raises:
            ZetcdError: the write failed. Unless the cluster has refused it (``retry`` is ``NEVER``), the registration
                keeps the value, and writes it when it can.
        """
        value = as_bytes("value", value)
        self._clock.check_process()
        if not self._should_run():
            raise Canceled("the registration or its client was closed")
        async with self._background.mutex:
            before = self._value, self._is_unwritten
            self._value = value
            self._is_unwritten = True
            try:
                with contextlib.suppress(LeaseNotFound):
                    await self._write(timeout)
            except ZetcdError as error:
                if error.retry is RetryClass.NEVER and self._value is value:
                    self._value, self._is_unwritten = before
                raise

    async def close(self) -> None:
        """Delete the key, or let it expire if the cluster is unreachable. In a forked child, do nothing."""
        if self._background.owner.is_parent or self._background.is_stopped:
            return
        await self._end(self._deregister)

    async def _open(self, timeout: float | None) -> Self:
        try:
            await self._register(timeout)
        except ZetcdError as error:
            if self.lease_id and (error.retry is RetryClass.NEVER or self._client.is_closed):
                await self._end(self._revoke)
            raise
        except BaseException:
            if self.lease_id:
                await self._end(self._revoke)
            raise
        self._background.start()
        return self

    async def _end(self, work: Callable[[AsyncCalls], Awaitable[None]]) -> None:
        try:
            with contextlib.suppress(LeaseNotFound):
                await clean_up(self._client, work)
        except ZetcdError as error:
            logger().warning("the key %r stays until its lease expires: %s", self.key, error)

    async def _deregister(self, client: AsyncCalls) -> None:
        await self._background.stop()
        self._clock.mark_lost()
        try:
            await self._check_key(client, None)
        finally:
            await self._revoke(client)

    async def _revoke(self, client: AsyncCalls) -> None:
        await client.lease_revoke(self.lease_id)

    async def _register(self, timeout: float | None) -> None:
        """Write the key, reusing the previous lease if it is still alive so that retries do not leak leases."""
        client, begun = self._client, time.monotonic()
        renewal = None
        if self.lease_id:
            with contextlib.suppress(LeaseNotFound):
                renewal = await client.keep_alive_once(self.lease_id, timeout=timeout)
        if renewal is None:
            grant = await client.lease_grant(self._ttl, timeout=timeout)
            self.lease_id = grant.id
            self._ttl = grant.ttl
        async with self._background.mutex:
            await self._write(timeout)
        self._clock = LeaseClock(begun + self._ttl)

    async def _write(self, timeout: float | None) -> None:
        written = None
        while written is not self._value:  # A signal handler can set another value meanwhile.
            written = self._value
            await self._client.put(self.key, written, lease=self.lease_id, timeout=timeout)
        self._is_unwritten = False

    def _should_run(self) -> bool:
        return not self._background.is_stopped and not self._client.is_closed

    async def _maintain(self) -> None:
        while self._should_run():
            await self._renew_until_lost()
            self._report_loss()
            await self._restore()
            self._is_loss_reported = False
            self._report("restored", self._on_restored)

    def _await_expiry(self) -> None:
        if self._should_run() and not self._is_loss_reported:
            self._background.call_later(self._clock.seconds_left, self._report_loss)

    def _report_loss(self) -> None:
        self._is_loss_reported = True
        self._report("lost", self._on_lost)

    async def _renew_until_lost(self) -> None:
        pause = self._clock.next_pause(self._ttl)
        while self.is_registered:
            await self._background.pause(pause)
            if not self._should_run():
                return
            try:
                await self._renew()
                self._failures.reset()
                pause = self._clock.next_pause(self._ttl)
            except LeaseNotFound:
                self._clock.mark_gone()
            except Exception as error:  # noqa: BLE001 - any cause may pass before the lease expires
                self._failures.record(error)
                pause = RENEW_RETRY_SECONDS

    async def _renew(self) -> None:
        client, begun = self._client, time.monotonic()
        timeout = min(self._ttl * RENEW_SHARE, client.options.timeout)
        renewal = await client.keep_alive_once(self.lease_id, timeout=timeout)
        self._clock.renewed(begun + renewal.ttl)
        if self._is_unwritten and not self._background.mutex.locked():
            async with self._background.mutex:
                await self._write(timeout)
        await self._check_key(client, timeout)

    async def _check_key(self, client: AsyncCalls, timeout: float | None) -> None:
        """Notice if the key was deleted, and attach the lease again if a put removed it. This needs read permission."""
        with contextlib.suppress(PermissionDenied):
            found = (await client.get(self.key, timeout=timeout)).kvs
            if not found:
                self._clock.mark_lost()
            elif not found[0].lease:
                txn = client.txn().when(mod_revision(self.key) == found[0].mod_revision)
                await txn.then(put(self.key, found[0].value, lease=self.lease_id)).commit(timeout)

    async def _restore(self) -> None:
        while self._should_run():
            try:
                await self._register(None)
            except Exception as error:  # noqa: BLE001 - any cause may pass
                self._failures.record(error)
            else:
                self._failures.reset()
                return
            await self._background.pause(RENEW_RETRY_SECONDS)

    def _report(self, change: str, callback: Callable[[], object] | None) -> None:
        if not self._should_run():
            return
        logger().warning("the registration of %r is %s", self.key, change)
        try:
            if callback is not None:
                callback()
        except Exception:  # noqa: BLE001 - the application's mistake must not end the renewals
            logger().exception("on_%s of the registration of %r failed", change, self.key)


__all__ = ["AsyncRegistration"]
