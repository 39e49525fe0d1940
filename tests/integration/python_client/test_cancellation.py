"""Cancels a task or closes its client at each await in turn, and checks that no key is left behind."""

import asyncio
import contextlib
import itertools
import types

import pytest

from tests.integration.python_client.interruptions import interrupted_at
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import (
    AsyncClient,
    AsyncElection,
    AsyncLeaseSession,
    AsyncLock,
    Client,
    LeaseSession,
    Lock,
    async_clean_up,
    clean_up,
)
from zetcd.errors import Canceled

pytestmark = pytest.mark.integration

#: No lease expires during a test.
TTL = 3600


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    """Make the results independent of the machine's speed."""
    for module in (async_clean_up, clean_up):
        monkeypatch.setattr(module, "GRACE_SECONDS", PATIENCE_SECONDS)


async def disturbed(work, step, disturb):
    """Run ``work``, call ``disturb`` at its await number ``step``, and return whether it got that far."""
    count = 0

    @types.coroutine
    def counted():
        nonlocal count
        resume, value = work.send, None
        with contextlib.suppress(StopIteration):
            while True:
                future = resume(value)
                if count == step:
                    task.get_loop().call_soon(disturb, task)
                count += 1
                try:
                    resume, value = work.send, (yield future)
                except (asyncio.CancelledError, Canceled) as error:
                    resume, value = work.throw, error

    async def run():
        with contextlib.suppress(Canceled):
            await counted()

    task = asyncio.create_task(run())
    with contextlib.suppress(asyncio.CancelledError):
        await task
    return count > step


def cancel_repeatedly(task):
    """Cancel the task in every iteration of the event loop, as anyio does."""
    if task.cancel():
        task.get_loop().call_soon(cancel_repeatedly, task)


def cancel_all(_):
    for task in asyncio.all_tasks():
        task.cancel()


async def hold(client):
    async with (
        client,
        await AsyncLeaseSession.open(client, TTL) as session,
        AsyncLock(session, "lock"),
    ):
        await AsyncElection(session, "vote").campaign("me")


async def register(client):
    async with client, await client.register("me", ttl=TTL):
        await asyncio.sleep(0)


@pytest.mark.parametrize("work", [hold, register])
@pytest.mark.parametrize(
    "disturb", [cancel_repeatedly, cancel_all, None], ids=["cancel", "shutdown", "close"]
)
def test_a_program_that_ends_at_any_await_leaves_no_key(client, endpoints, work, disturb):
    def is_disturbed_at(step):
        own = AsyncClient(endpoints, timeout=PATIENCE_SECONDS)
        return asyncio.run(disturbed(work(own), step, disturb or (lambda _: own.close())))

    for step in itertools.takewhile(is_disturbed_at, itertools.count()):
        assert not client.get_prefix("").kvs, step
    assert step >= 3


@pytest.mark.parametrize("is_taken", [False, True])
def test_a_canceled_attempt_leaves_no_key_and_no_work(client, endpoints, is_taken):
    async def attempt(lock):
        await lock.try_acquire()
        try:
            async with lock:
                await asyncio.sleep(0)
        finally:
            await lock.release()

    async def main():
        async with (
            AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own,
            await AsyncLeaseSession.open(own, TTL) as session,
        ):
            lock = AsyncLock(session, "lock")
            # By the sixth await, a waiter is watching the holder's key.
            for step in range(6 if is_taken else 4):
                assert await disturbed(attempt(lock), step, cancel_repeatedly)
                assert not client.get(lock.key).kvs, step
                assert not session._claims.to_clean(), step

    with LeaseSession(client, TTL) as other:
        if is_taken:
            Lock(other, "lock").acquire()
        asyncio.run(main())


def test_keys_are_removed_after_their_client_was_closed(client, endpoints):
    with (
        Client(endpoints, timeout=PATIENCE_SECONDS) as own,
        LeaseSession(own, TTL) as session,
        own.register("me", ttl=TTL),
    ):
        Lock(session, "lock").acquire()
        own.close()
    assert not client.get_prefix("").kvs


def test_an_interrupted_close_still_revokes_the_lease(client):
    session = LeaseSession(client, TTL)
    Lock(session, "lock").acquire()
    with interrupted_at("lease_revoke"):
        session.close()
    assert not client.get_prefix("").kvs


def test_a_coroutine_function_is_told_about_a_lost_lease_or_refused(client, endpoints):
    told = asyncio.Event()

    async def on_lost():
        await asyncio.sleep(0)
        told.set()

    async def main():
        async with AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own:
            session = AsyncLeaseSession(own, 7, 0, 0.0, on_lost)
            await told.wait()
            assert session.is_lost

    asyncio.run(main())
    with pytest.raises(TypeError, match="on_lost"):
        LeaseSession(client, on_lost=on_lost)
