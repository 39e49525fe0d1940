"""Runs a periodic leader job under APScheduler, both as it is refused and as the warning corrects it."""

import asyncio
import contextlib
import inspect
import threading

import pytest

from tests.integration.python_client.programs import ROOT
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import (
    AsyncClient,
    AsyncLeaseSession,
    AsyncLock,
    Client,
    LeaseSession,
    Lock,
    claims,
)
from zetcd.testing import Cluster

pytestmark = pytest.mark.frameworks

THREADS = 4


def plain(_client, lock, report):
    report(lock.try_acquire())


async def plain_task(_client, lock, report):
    report(await lock.try_acquire())


def corrected(client, lock, report):
    if lock.is_held and not client.get(lock.key).count:
        lock.release()
    if lock.is_held or lock.try_acquire():
        return report(True)
    return report(False)


async def corrected_task(client, lock, report):
    if lock.is_held and not (await client.get(lock.key)).count:
        await lock.release()
    if lock.is_held or await lock.try_acquire():
        return report(True)
    return report(False)


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        yield cluster


@contextlib.asynccontextmanager
async def client_and_lock(cluster, job):
    if inspect.iscoroutinefunction(job):
        async with (
            AsyncClient(cluster.endpoints, timeout=PATIENCE_SECONDS) as client,
            await AsyncLeaseSession.open(client) as session,
        ):
            yield client, AsyncLock(session, "job")
    else:
        with (
            Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client,
            LeaseSession(client) as session,
        ):
            yield client, Lock(session, "job")


def new_scheduler(job):
    # Only `make suite NAME=test-frameworks` installs APScheduler, but every test run imports this file.
    from apscheduler.schedulers.asyncio import AsyncIOScheduler  # noqa: PLC0415
    from apscheduler.schedulers.background import BackgroundScheduler  # noqa: PLC0415

    options = {"timezone": "UTC", "job_defaults": {"misfire_grace_time": None}}
    if inspect.iscoroutinefunction(job):
        return AsyncIOScheduler(**options)
    scheduler, barrier = BackgroundScheduler(**options), threading.Barrier(THREADS)
    for _ in range(THREADS):  # Other jobs make the pool start several threads.
        scheduler.add_job(barrier.wait, args=[PATIENCE_SECONDS])
    return scheduler


@contextlib.asynccontextmanager
async def scheduled(cluster, job):
    """Run ``job`` periodically, and yield a function that returns the results of the next runs."""
    results, loop, scheduler = asyncio.Queue(), asyncio.get_running_loop(), new_scheduler(job)

    def report(result):
        loop.call_soon_threadsafe(results.put_nowait, result)

    async def next_runs(count):
        return [await results.get() for _ in range(count)]

    async with asyncio.timeout(PATIENCE_SECONDS), client_and_lock(cluster, job) as arguments:
        scheduler.add_job(job, "interval", [*arguments, report], seconds=0.03)
        scheduler.start()
        try:
            yield next_runs
        finally:
            scheduler.shutdown()


def warnings(caplog):
    return [each.getMessage() for each in caplog.records if each.name == "zetcd.client"]


@pytest.mark.parametrize(("job", "correction"), [(plain, corrected), (plain_task, corrected_task)])
def test_a_refused_job_logs_one_warning_with_the_documented_line(
    cluster, caplog, monkeypatch, job, correction
):
    monkeypatch.setattr(claims, "_FORGOTTEN_SECONDS", 0)

    async def main():
        async with scheduled(cluster, job) as next_runs:
            assert await next_runs(1) == [True]
            while (await next_runs(10)).count(False) < 2:
                pass

    asyncio.run(main())
    (warning,) = warnings(caplog)
    _, first, _, second, _ = warning.split("`")
    for text in (inspect.getsource(correction), (ROOT / "docs/coding/clients.md").read_text()):
        assert all(line in " ".join(text.split()) for line in (first, second))


@pytest.mark.parametrize("job", [corrected, corrected_task])
def test_a_corrected_job_works_on_every_run_unless_a_rival_leads(cluster, caplog, job):
    async def main(client, rival):
        async with scheduled(cluster, job) as next_runs:
            assert all(await next_runs(10))
            (leader,) = client.get_prefix("job/").kvs
            client.put(f"job/{rival.lease_id:x}", "", lease=rival.lease_id)
            client.delete(leader.key)
            while await next_runs(1) == [True]:
                pass
            assert not any(await next_runs(10))
            rival.close()
            while await next_runs(1) == [False]:
                pass
            assert all(await next_runs(10))

    with cluster.client() as client, LeaseSession(client) as rival:
        asyncio.run(main(client, rival))
    assert not warnings(caplog)
