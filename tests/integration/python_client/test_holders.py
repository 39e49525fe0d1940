"""Tests who holds a lock or a leadership when threads, tasks and nested blocks share one object."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

import pytest

from tests.waiting import PATIENCE_SECONDS
from zetcd.client import (
    AsyncClient,
    AsyncElection,
    AsyncLeaseSession,
    AsyncLock,
    Election,
    LeaseSession,
    Lock,
)
from zetcd.errors import DeadlineExceeded, InvalidArgument

pytestmark = pytest.mark.integration


@pytest.fixture
def session(client):
    with LeaseSession(client, 600) as session:
        yield session


@pytest.fixture
def lock(session):
    return Lock(session, "lock")


@pytest.fixture
def in_pool():
    """Run each job on the same pool thread in its own context, as web frameworks do."""
    with ThreadPoolExecutor(1) as pool:
        yield lambda *job: pool.submit(copy_context().run, *job).result()


def is_locked(client):
    return client.get_prefix("lock/").count > 0


def test_a_later_job_on_the_holders_thread_is_another_caller(client, session, lock, in_pool):
    in_pool(lock.__enter__)
    assert not in_pool(lock.try_acquire)
    for each in (lock, Lock(session, "lock")):
        with pytest.raises(DeadlineExceeded):
            in_pool(each.acquire, 0.01)
    assert is_locked(client)
    lock.__exit__(None, None, None)
    assert not is_locked(client)


def test_a_later_job_does_not_take_over_a_leadership(session, in_pool):
    election = Election(session, "vote")
    in_pool(election.campaign, "first")
    with pytest.raises(DeadlineExceeded):
        in_pool(election.campaign, "second", 0.01)
    assert election.leader().value == b"first"


def test_children_do_not_inherit_the_lock(lock, in_pool):
    with lock:
        assert not in_pool(lock.try_acquire)
        assert not copy_context().run(lock.try_acquire)


def test_only_the_outermost_block_releases(client, lock):
    with lock:
        token = lock.fencing_token
        with lock, lock:
            assert lock.fencing_token == token
        lock.acquire()
        lock.release()
        assert is_locked(client)
        lock.acquire()
        assert lock.fencing_token == token
    assert not is_locked(client)


def test_one_release_from_any_thread_ends_repeated_acquisitions(client, lock, in_pool):
    lock.acquire()
    lock.acquire()
    in_pool(lock.release)
    assert not is_locked(client)
    assert lock.try_acquire()
    with lock:
        assert is_locked(client)
    assert not is_locked(client)


def test_a_block_can_release_and_acquire_again(client, lock):
    with lock:
        lock.release()
        assert not is_locked(client)
        lock.acquire()
    assert not is_locked(client)


def test_a_block_that_released_early_does_not_release_the_next_holder(client, lock, in_pool):
    with lock:
        lock.release()
        in_pool(lock.__enter__)
    assert is_locked(client)
    in_pool(lock.__exit__, None, None, None)
    assert not is_locked(client)


def test_a_wait_that_would_block_the_holders_event_loop_is_refused(lock):
    async def enter():
        with lock:
            await asyncio.sleep(0)

    async def main():
        return await asyncio.gather(enter(), enter(), return_exceptions=True)

    first, second = asyncio.run(main())
    assert first is None
    assert isinstance(second, InvalidArgument)


def test_tasks_that_share_an_object_take_turns(client, endpoints):
    async def increment(own, lock):
        async with lock:
            async with lock:
                count = int((await own.get("count")).kvs[0].value)
            await own.put("count", str(count + 1))

    async def main():
        async with (
            AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own,
            await AsyncLeaseSession.open(own, 600) as session,
        ):
            lock, election = AsyncLock(session, "lock"), AsyncElection(session, "vote")
            await election.campaign("first")
            await election.campaign("again")
            rival = asyncio.create_task(election.campaign("second"))
            async with lock:
                children = [asyncio.create_task(increment(own, lock)) for _ in range(5)]
                assert not await asyncio.create_task(lock.try_acquire())
                await own.put("count", "0")
            await asyncio.gather(*children)
            assert not is_locked(client)
            assert (await election.leader()).value == b"again"
            await election.resign()
            await rival
            assert (await election.leader()).value == b"second"

    asyncio.run(main())
    assert client.get("count").kvs[0].value == b"5"


def test_wait_for_acquires_on_behalf_of_the_task_that_calls_it(client, endpoints):
    async def within(acquisition):
        return await asyncio.wait_for(acquisition, PATIENCE_SECONDS)

    async def main():
        async with (
            AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own,
            await AsyncLeaseSession.open(own, 600) as session,
        ):
            lock, election = AsyncLock(session, "lock"), AsyncElection(session, "vote")
            await within(lock.acquire())
            assert await within(lock.try_acquire())
            await within(lock.acquire())
            async with lock:
                await within(lock.acquire())
                await within(lock.release())
                assert is_locked(client)
                assert not await within(asyncio.create_task(within(lock.try_acquire())))
                assert await within(asyncio.gather(lock.try_acquire())) == [False]
            assert not is_locked(client)
            await within(election.campaign("first"))
            await within(election.campaign("again"))
            assert (await election.leader()).value == b"again"

    asyncio.run(main())
