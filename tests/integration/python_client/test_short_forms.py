"""Tests `lock`, `leader` and `get_value` of both clients, and what recipes tell a program that they cannot serve."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.python_client.programs import running
from zetcd.client import AsyncClient, Election, LeaseSession, Lock, put
from zetcd.errors import DeadlineExceeded

pytestmark = pytest.mark.integration

SERVICE = """
import sys, threading
from zetcd.client import Client

sys.stderr = sys.stdout
with Client(sys.argv[1], timeout=1) as client:
    client.get("any", timeout=60)
    client.register("me", ttl=2, timeout=60)
    client.cache_prefix("settings/", timeout=60)
    client.lead("scheduler", lambda term: (print("leads", flush=True), term.canceled.wait()), ttl=3)
"""


def test_a_value_or_a_default(client):
    client.put("empty", "")
    assert client.get_value("empty", b"default") == b""
    assert client.get_value("missing", 7) == 7
    assert client.get_value("missing") is None


def test_the_leader_is_the_oldest_candidate(client):
    assert client.leader("boss") is None
    with LeaseSession(client) as session:
        election = Election(session, "boss")
        election.campaign("ann")
        client.put("boss/0", "later")
        assert client.leader("boss") == election.leader()
        assert client.leader("boss").value == b"ann"


def test_a_lock_excludes_others_and_leaves_no_lease_behind(client):
    def increment(_):
        with client.lock("count"):
            client.put("n", str(int(client.get_value("n", 0)) + 1))

    leases = set(client.leases().leases)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(12)))
    assert client.get_value("n") == b"12"
    with client.lock("count", timeout=0) as lock:
        with pytest.raises(DeadlineExceeded), client.lock("count", timeout=0.05):
            pytest.fail("two callers hold the lock")
        with lock:
            pass
        assert client.txn().when(lock.is_owner()).then(put("n", "0")).commit().succeeded
    assert not lock.is_held
    with pytest.raises(KeyError), client.lock("count"):
        raise KeyError
    assert not client.get_prefix("count/").count
    assert set(client.leases().leases) <= leases


def test_one_lock_object_serves_many_blocks_and_threads(client):
    kept, leases = client.lock("kept"), set(client.leases().leases)

    def increment(_):
        with kept as outer:
            with kept as inner:
                count = int(client.get_value("m", 0))
            assert (inner, outer.is_held) == (outer, True)
            client.put("m", str(count + 1))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(12)))
        lock = pool.submit(kept.__enter__).result()
    assert client.get_value("m") == b"12"
    with pytest.raises(DeadlineExceeded, match="b'kept'"), client.lock("kept", timeout=0):
        pytest.fail("two callers hold the lock")
    kept.__exit__(None, None, None)  # A framework may end a block on another thread.
    assert not lock.is_held
    assert set(client.leases().leases) <= leases
    with pytest.raises(AttributeError, match=r"with client\.lock"):
        kept.acquire()


def test_a_block_that_lost_its_lock_does_not_end_the_next_one(client):
    kept = client.lock("lost")
    with ThreadPoolExecutor(1) as pool:
        with kept as first:
            client.delete(first.key)
            second = pool.submit(kept.__enter__).result()
        assert client.leader("lost").key == second.key
        pool.submit(kept.__exit__, None, None, None).result()
    assert client.leader("lost") is None


def test_one_lock_object_serves_many_tasks(endpoints):
    async def main():
        async def increment():
            async with kept, kept:
                await client.put("t", str(int(await client.get_value("t", 0)) + 1))

        async with AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as client:
            await client.delete("t")
            kept = client.lock("tasks")
            await asyncio.gather(*(increment() for _ in range(5)))
            await increment()
            assert (await client.get_value("t"), await client.leader("tasks")) == (b"6", None)
            with pytest.raises(TypeError, match=r"async with client\.lock"):
                await kept

    asyncio.run(main())


def test_a_leader_that_is_no_contender_is_named_once(client, caplog, endpoints):
    name = f"chief-{endpoints.partition(':')[0]}"
    client.put(f"{name}/config", "plain")
    assert [client.leader(name).value for _ in range(2)] == [b"plain"] * 2
    (warning,) = caplog.messages
    assert f"{name}/config" in warning


def test_the_short_forms_with_asyncio(client, endpoints):
    async def main():
        async def enter(**options):
            async with other.lock("job", **options):
                pytest.fail("two callers hold the lock")

        async with AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as other:
            assert await other.get_value("missing", 7) == 7
            async with other.lock("job", timeout=0) as lock:
                assert (await other.leader("job")).key == lock.key
                with pytest.raises(DeadlineExceeded):
                    await enter(timeout=0.05)
                waiting = asyncio.create_task(enter())
                async with await other.watch_prefix("job/") as watch:
                    while (await other.get_prefix("job/")).count < 2:
                        await watch.next(0.1)
                waiting.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await waiting
                assert lock.is_held
            assert not lock.is_held
            assert await other.leader("job") is None

    leases = set(client.leases().leases)
    asyncio.run(main())
    assert set(client.leases().leases) <= leases


def test_a_key_that_is_no_contender_is_named_once(client, caplog, endpoints):
    name = f"billing-{endpoints.partition(':')[0]}"
    with LeaseSession(client) as session:
        with client.lock(name):
            assert not Lock(session, name).try_acquire()
        assert not caplog.messages
        with ThreadPoolExecutor() as pool, client.register(f"{name}/1"):
            leading = pool.submit(client.lead, name, lambda _: "led")
            wait_until(lambda: caplog.messages, "a warning")
            assert not Lock(session, name).try_acquire()
            assert not leading.done()
    assert leading.result() == "led"
    (warning,) = caplog.messages
    assert f"{name}/1" in warning


def test_recipes_that_keep_failing_say_why_without_any_logging_setup(zetcd_cluster):
    (member,) = zetcd_cluster.members
    with running("-c", SERVICE, member.endpoint, PYTHONUNBUFFERED="1") as service:
        assert service.stdout.readline() == "leads\n"
        zetcd_cluster.kill(member)
        warnings = sorted(service.stdout.readline() for _ in range(3))
        for subject, line in zip(("settings/", "scheduler", "'me'"), warnings, strict=True):
            assert subject in line
            assert member.endpoint in line
        zetcd_cluster.restart(member)
        assert service.stdout.readline() == "leads\n"
