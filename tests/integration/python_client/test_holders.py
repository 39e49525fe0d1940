"""Tests who holds a lock or a leadership when threads, tasks and nested blocks share one object."""

import asyncio
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

import pytest

from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import (
    AsyncClient,
    AsyncElection,
    AsyncLeaseSession,
    AsyncLock,
    Client,
    Election,
    LeaseSession,
    Lock,
    claims,
)
from zetcd.errors import DeadlineExceeded, InvalidArgument, SessionExpired
from zetcd.testing import Cluster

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


@pytest.fixture(params=[None, asyncio.eager_task_factory], ids=["lazy", "eager"])
def in_loop(endpoints, request):
    """Run a coroutine function, and pass it a lease session."""

    async def main(function):
        asyncio.get_running_loop().set_task_factory(request.param)
        async with (
            asyncio.timeout(PATIENCE_SECONDS),
            AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own,
            await AsyncLeaseSession.open(own, 600) as session,
        ):
            await function(session)

    return lambda function: asyncio.run(main(function))


def advice(caplog):
    return [each for each in caplog.messages if "try_acquire" in each]


def test_a_nested_acquisition_fails_without_writing_if_the_key_is_gone(client, lock):
    with LeaseSession(client, 600) as other, lock:
        client.delete(lock.key)
        assert not lock.try_acquire()
        assert Lock(other, "lock").acquire() is True
        revision = client.put(lock.key, "has another create revision").header.revision
        assert not lock.try_acquire()
        with pytest.raises(SessionExpired):
            lock.acquire()
        assert client.get(lock.key).header.revision == revision


def test_a_nested_acquisition_in_a_task_fails_if_the_key_is_gone(client, in_loop):
    async def main(session):
        async with AsyncLock(session, "lock") as lock:
            revision = client.delete(lock.key).header.revision
            assert not await lock.try_acquire()
            with pytest.raises(SessionExpired):
                await lock.acquire()
            assert client.get(lock.key).header.revision == revision

    in_loop(main)


def test_a_candidate_that_lost_its_key_campaigns_again_and_resigns_once(client, in_loop):
    async def main(session):
        election = AsyncElection(session, "vote")
        await asyncio.create_task(election.campaign("first"))
        for _ in range(2):
            revision = client.delete(election.key).header.revision
            await asyncio.wait([asyncio.create_task(election.campaign("again"))])
            assert (await election.leader()).create_revision == election.fencing_token > revision
        await election.resign()
        assert not client.get(election.key).count

    in_loop(main)


@pytest.mark.parametrize("start", [asyncio.create_task, asyncio.gather])
def test_the_release_of_a_lost_hold_does_not_end_the_next_hold(client, in_loop, start):
    async def main(session):
        lock = AsyncLock(session, "lock")
        await start(lock.acquire())
        token = lock.fencing_token
        client.delete(lock.key)
        following = asyncio.create_task(lock.acquire())
        assert await asyncio.gather(lock.try_acquire()) == [False]
        assert lock.fencing_token == token
        await lock.release()
        await following
        assert is_locked(client)

    in_loop(main)


def test_a_stalled_member_does_not_make_a_waiter_or_a_nested_call_ignore_its_timeout(in_pool):
    with (
        Cluster() as cluster,
        Client(cluster.endpoints, timeout=3600) as client,
        LeaseSession(client, 3600) as session,
        Lock(session, "nested") as nested,
    ):
        in_pool((taken := Lock(session, "taken")).acquire)
        cluster.pause(cluster.members[0])
        try:
            assert not taken.try_acquire()
            for each in (taken, nested):
                with pytest.raises(DeadlineExceeded):
                    each.acquire(0.01)
        finally:
            cluster.resume(cluster.members[0])


def test_a_holder_excludes_others_without_its_key(client, lock, in_pool):
    for acquire in (lock.acquire, lambda: in_pool(lock.acquire), lambda: in_pool(lock.__enter__)):
        acquire()
        client.delete(lock.key)
        assert not in_pool(lock.try_acquire)
        lock.release()


def test_a_block_does_not_release_what_its_child_task_acquired(client, in_loop):
    async def main(session):
        async with AsyncLock(session, "lock") as lock:
            await lock.release()
            await asyncio.create_task(lock.acquire())
        assert is_locked(client)

    in_loop(main)


@pytest.mark.usefixtures("client")
def test_a_dispatcher_that_acquires_for_its_workers_starts_one_at_a_time(in_loop):
    async def main(session):
        lock, tokens = AsyncLock(session, "lock"), []

        async def work():
            # These requests outlast the dispatcher's next acquisition, unless that acquisition waits.
            for _ in range(10):
                assert (await session._client.txn().when(lock.is_owner()).commit()).succeeded
            await lock.release()

        async with asyncio.TaskGroup() as workers:
            for _ in range(3):
                await asyncio.create_task(lock.acquire())
                tokens.append(lock.fencing_token)
                workers.create_task(work())
        assert tokens[0] < tokens[1] < tokens[2]

    in_loop(main)


def test_an_acquisition_in_a_new_task_is_refused_until_the_key_is_gone(
    client, in_loop, caplog, monkeypatch
):
    monkeypatch.setattr(claims, "_FORGOTTEN_SECONDS", 0)

    async def ask(lock):
        return await asyncio.create_task(lock.try_acquire())

    async def main(session):
        lock = AsyncLock(session, "lock")
        assert [await ask(lock) for _ in range(3)] == [True, False, False]
        assert len(advice(caplog)) == 1
        await asyncio.wait([supervised := asyncio.create_task(lock.try_acquire())])
        assert not supervised.result()
        client.delete(lock.key)
        assert not await asyncio.create_task(ask(lock))
        assert await ask(lock)

    in_loop(main)


def test_ordinary_contention_logs_nothing(lock, in_pool, caplog):
    in_pool(lock.acquire)
    assert not any(in_pool(lock.try_acquire) for _ in range(3))
    lock.release()
    assert [lock.try_acquire(), in_pool(lock.try_acquire), lock.try_acquire()] == [
        True,
        False,
        True,
    ]
    assert not advice(caplog)


def test_refusals_by_a_block_or_by_different_holds_log_nothing(lock, in_pool, caplog, monkeypatch):
    monkeypatch.setattr(claims, "_FORGOTTEN_SECONDS", 0)
    for _ in range(2):
        lock.acquire()
        assert not in_pool(lock.try_acquire)
        lock.release()
    with lock:
        assert not any(in_pool(lock.try_acquire) for _ in range(3))
    assert not advice(caplog)


@pytest.mark.parametrize("case", ["same object", "new object", "deleted key", "holder returns"])
def test_a_job_that_first_ran_inline_is_reported_once(
    client, session, in_pool, caplog, monkeypatch, case
):
    monkeypatch.setattr(claims, "_FORGOTTEN_SECONDS", 0)
    (lock := Lock(session, "lock")).acquire()
    if case == "deleted key":
        client.delete(lock.key)
    for _ in range(3):
        assert not in_pool((Lock(session, "lock") if case == "new object" else lock).try_acquire)
        if case == "holder returns":
            assert lock.try_acquire()
    assert len(advice(caplog)) == 1


def test_a_wait_behind_a_forgotten_hold_is_reported(lock, in_pool, caplog, monkeypatch):
    monkeypatch.setattr(claims, "_FORGOTTEN_SECONDS", 0)
    in_pool(lock.acquire)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(lock.acquire, PATIENCE_SECONDS)
        wait_until(lambda: advice(caplog), "the waiter warns")
        lock.release()


_PERIODIC = """
import asyncio, sys
from zetcd.client import AsyncClient, AsyncLeaseSession, AsyncLock, claims

claims._FORGOTTEN_SECONDS = 0

async def tick(lock):
    print(await lock.try_acquire())

async def main():
    async with AsyncClient(sys.argv[1], timeout=60) as client, await AsyncLeaseSession.open(client) as session:
        lock = AsyncLock(session, "lock")
        await tick(lock)
        for _ in range(2):
            await asyncio.create_task(tick(lock))

asyncio.run(main())
"""


@pytest.mark.usefixtures("client")
def test_a_refused_periodic_job_warns_once_without_a_log_handler(endpoints):
    command = [sys.executable, "-c", _PERIODIC, endpoints]
    done = subprocess.run(command, check=True, capture_output=True, text=True)
    assert done.stdout.split() == ["True", "False", "False"]
    assert done.stderr.count("await lock.try_acquire()") == 1
