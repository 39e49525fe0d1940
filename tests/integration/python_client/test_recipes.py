"""Tests the cache, registration and `update` recipes against zetcd (over both transports) and etcd."""

import asyncio
import queue
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable
from tests.differential.servers import started_etcd
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.python_client.programs import running
from zetcd.client import AsyncClient, Client, delete, put
from zetcd.client.cache import PAGE_KEYS
from zetcd.commands.zetcdctl.main import run
from zetcd.errors import Canceled, NotConnected, UnknownOutcome, ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

#: The signal arrives when the first update is about to send its value.
DRAINING = """
import signal, sys
from zetcd.client import Client

def interrupt(frame, event, _):
    if event == "call" and frame.f_code is Client.put.__code__:
        sys.setprofile(None)
        signal.raise_signal(signal.SIGTERM)

with Client(sys.argv[1], timeout=60) as client, client.register("me") as registration:
    signal.signal(signal.SIGTERM, lambda *_: registration.update("draining"))
    sys.setprofile(interrupt)
    registration.update("busy")
    print(client.get_value("me").decode())
"""


@pytest.fixture(scope="module", params=["tcp", "http", "etcd"])
def endpoints(request, shared, tmp_path_factory):
    if request.param != "etcd":
        yield shared.endpoints if request.param == "tcp" else shared.http_endpoints
        return
    try:
        with started_etcd(tmp_path_factory.mktemp("etcd")) as target:
            yield f"http://{target}"
    except BuildUnavailable as error:
        pytest.skip(str(error))


def increment(old):
    return str(int(old or 0) + 1)


def test_a_cache_lists_in_pages_and_shows_whole_transactions(client):
    count = PAGE_KEYS + 100
    for start in range(0, count, 100):
        client.txn().then(*(put(f"c/{each}") for each in range(start, start + 100))).commit()
    client.put("c0", "outside")
    with client.cache_prefix("c/") as cache:
        assert cache.is_connected
        for each in range(10):
            done = client.txn().then(delete(f"c/{each}"), put(f"c/new{each}", "v")).commit()
            assert len(cache) == count
        wait_until(lambda: cache.revision == done.header.revision, "the cache follows")
        assert cache == {each.key: each.value for each in client.get_prefix("c/").kvs}
        assert "c/0" not in cache
    assert not cache.is_connected
    assert cache.get("c/new0") == b"v"


def test_a_cache_reports_changed_values_even_if_its_callback_fails(client):
    def on_change(changes):
        told.put(changes)
        raise RuntimeError("a mistake of the application")

    told = queue.Queue()
    client.put("c/old", "v")
    with client.cache_prefix("c/", on_change=on_change):
        assert told.get_nowait() == {b"c/old": b"v"}
        client.put("c/old", "v")
        client.put("c/empty")
        assert told.get(timeout=PATIENCE_SECONDS) == {b"c/empty": b""}
        client.delete_prefix("c/")
        assert told.get(timeout=PATIENCE_SECONDS) == {b"c/old": None, b"c/empty": None}


def test_a_cache_lists_again_after_a_compaction(client, endpoints):
    class Overtaken(Client):
        """A client that injects a delete and a compaction between the initial list and the watch."""

        def watch_prefix(self, prefix, **options):
            if client.delete("c/old").deleted:
                client.put("c/new", "v")
                client.compact(client.put("other").header.revision)
            return super().watch_prefix(prefix, **options)

    client.put("c/old")
    with Overtaken(endpoints, timeout=PATIENCE_SECONDS) as slow, slow.cache_prefix("c/") as cache:
        wait_until(lambda: cache == {b"c/new": b"v"} and cache.is_connected, "a new listing")


def test_cache_and_registration_survive_a_cluster_that_goes_back(zetcd_cluster):
    """The cluster restarts with the same id and a lower revision, as if restored without a revision bump."""
    (member,) = zetcd_cluster.members
    told = queue.Queue()
    with (
        zetcd_cluster.client() as native,
        Client(member.http_endpoint, timeout=PATIENCE_SECONDS) as http,
    ):
        for each in range(20):
            native.put("c/lost", str(each))
        with (
            native.cache_prefix("c/") as first,
            http.cache_prefix("c/") as second,
            native.register("c/me", ttl=2, on_lost=lambda: told.put("lost")),
        ):
            zetcd_cluster.kill(member)
            assert told.get(timeout=PATIENCE_SECONDS) == "lost"
            wait_until(
                lambda: not first.is_connected and not second.is_connected, "the caches notice"
            )
            assert first["c/lost"] == second["c/lost"] == b"19"
            shutil.rmtree(Path(member.log_file).with_name("data"))
            zetcd_cluster.restart(member)
            wait_until(lambda: first == second == {b"c/me": b""}, "the new content")
            assert first.revision < 20


def test_a_registration_returns_and_tells_its_owner(client):
    def on_lost():
        told.put("lost")
        raise RuntimeError("a mistake of the application")

    told = queue.Queue()
    with client.register(
        "me", "here", ttl=3, on_lost=on_lost, on_restored=lambda: told.put("back")
    ) as registration:
        for lose in (
            lambda: client.lease_revoke(registration.lease_id),
            lambda: client.delete("me"),
        ):
            lose()
            assert [told.get(timeout=PATIENCE_SECONDS) for _ in range(2)] == ["lost", "back"]
            (found,) = client.get("me").kvs
            assert (found.value, found.lease) == (b"here", registration.lease_id)
    assert not registration.is_registered
    assert not client.get("me").kvs


def test_a_registration_returns_with_the_last_value_that_was_not_refused(client):
    told = queue.Queue()
    with client.register(
        "me", "ready", ttl=3, on_restored=lambda: told.put("back")
    ) as registration:
        registration.update("draining")
        (found,) = client.get("me").kvs
        assert (found.value, found.lease) == (b"draining", registration.lease_id)
        with pytest.raises(ZetcdError, match="large"):
            registration.update(bytes(1_800_000))
        client.lease_revoke(registration.lease_id)
        assert told.get(timeout=PATIENCE_SECONDS) == "back"
        assert client.get_value("me") == b"draining"
        client.lease_revoke(registration.lease_id)
        registration.update("stopping")
        assert told.get(timeout=PATIENCE_SECONDS) == "back"
        assert client.get_value("me") == b"stopping"
    with pytest.raises(Canceled):
        registration.update("closed")


def test_a_value_that_was_set_during_an_outage_is_written_afterward(zetcd_cluster):
    async def main():
        async with (
            zetcd_cluster.async_client() as client,
            await client.register("me", "ready", ttl=15) as registration,
        ):
            zetcd_cluster.kill(member)
            with pytest.raises((NotConnected, UnknownOutcome)):
                await registration.update("draining", timeout=0.2)
            zetcd_cluster.restart(member)
            async with await client.watch("me", start_revision=3) as watch:
                return (await watch.next(PATIENCE_SECONDS)).events[0].kv.value

    (member,) = zetcd_cluster.members
    assert asyncio.run(main()) == b"draining"


def test_an_update_that_takes_longer_than_the_ttl_keeps_the_lease(zetcd_cluster):
    limit = ["limit", "set", "prefix", "slow/", "--write-rate", "1KiB"]
    assert run([*limit, "--endpoints", zetcd_cluster.endpoints]) == 0
    with zetcd_cluster.client() as client, client.register("slow/me", ttl=5) as registration:
        lease = registration.lease_id
        client.put("slow/overdraft", bytes(10 << 10))
        registration.update("draining")
        (found,) = client.get("slow/me").kvs
        assert (found.value, found.lease) == (b"draining", lease)


def test_a_signal_handler_can_update_during_an_update(shared):
    with running("-c", DRAINING, shared.endpoints) as program:
        assert program.communicate(timeout=PATIENCE_SECONDS)[0] == "draining\n"


def test_each_update_is_applied_once(client):
    with ThreadPoolExecutor(8) as pool:
        results = list(pool.map(lambda _: int(client.update("count", increment)), range(24)))
    assert sorted(results) == list(range(1, 25))


def test_an_update_keeps_the_lease(client):
    lease = client.lease_grant(600).id
    client.put("count", "1", lease=lease)
    assert client.update("count", increment) == b"2"
    assert client.get("count").kvs[0].lease == lease


def test_an_update_without_an_answer_is_not_repeated(shared):
    def pause_and_increment(old):
        seen.append(old)
        shared.pause(shared.members[0])
        return increment(old)

    seen = []
    with shared.client() as client:
        client.put("count", "1")
        try:
            with pytest.raises(UnknownOutcome):
                client.update("count", pause_and_increment, timeout=3)
        finally:
            shared.resume(shared.members[0])
        assert seen == [b"1"]
        assert client.get("count").kvs[0].value in (b"1", b"2")


def test_the_recipes_with_asyncio(client, endpoints):
    async def story():
        is_back = asyncio.Event()
        async with (
            AsyncClient(endpoints, timeout=PATIENCE_SECONDS) as own,
            await own.cache_prefix("c/") as cache,
            await own.register("c/me", ttl=3, on_restored=is_back.set) as registration,
        ):
            await own.lease_revoke(registration.lease_id)
            await asyncio.gather(*(own.update("c/count", increment) for _ in range(5)))
            await asyncio.wait_for(is_back.wait(), PATIENCE_SECONDS)
            await asyncio.to_thread(
                wait_until, lambda: cache == {b"c/count": b"5", b"c/me": b""}, "the cache follows"
            )
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(story())
    assert not client.get("c/me").kvs


def test_a_registration_attaches_its_lease_again_after_a_plain_put(client):
    with client.register("me", "old", ttl=3):
        client.put("me", "new")
        wait_until(lambda: any(each.lease for each in client.get("me").kvs), "the key has a lease")
    with client.register("me", "old", ttl=600):
        client.put("me", "new")
    assert not client.get("me").kvs
