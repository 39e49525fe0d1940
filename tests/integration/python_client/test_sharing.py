"""Tests sharing one client among threads, signal handlers and forked child processes."""

import asyncio
import multiprocessing
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from zetcd.client import AsyncClient, Client, LeaseSession, Lock
from zetcd.errors import (
    Canceled,
    DeadlineExceeded,
    InvalidArgument,
    SessionExpired,
    UnknownOutcome,
    WatchCanceled,
)
from zetcd.testing import Cluster

pytestmark = [
    pytest.mark.integration,
]


def in_threads(work, count=8):
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(work, range(count)))


def in_children(work, count=1):
    children = [
        multiprocessing.get_context("fork").Process(target=work, args=(each,))
        for each in range(count)
    ]
    for child in children:
        child.start()
    for child in children:
        child.join(PATIENCE_SECONDS)
        child.kill()
    assert [child.exitcode for child in children] == [0] * count


def write_and_read(client, key):
    for turn in range(5):
        client.put(key, f"{key} {turn}")
        assert client.get(key).kvs[0].value.decode() == f"{key} {turn}"


def test_threads_get_their_own_answers_while_a_watch_and_a_lock_wait(client):
    with (
        LeaseSession(client) as first,
        LeaseSession(client) as second,
        ThreadPoolExecutor(2) as pool,
        client.watch("end") as watch,
    ):
        with Lock(first, "lock"):
            event = pool.submit(watch.next)
            acquired = pool.submit(Lock(second, "lock").acquire)
            in_threads(lambda number: write_and_read(client, f"key{number}"))
            assert not event.done()
            assert not acquired.done()
        client.put("end")
        assert event.result().events[0].kv.key == b"end"
        acquired.result()


def test_a_shared_lock_excludes_other_threads(client):
    def increment(_):
        with lock:
            client.put("count", str(int(client.get("count").kvs[0].value) + 1))

    client.put("count", "0")
    with LeaseSession(client) as session, ThreadPoolExecutor(1) as pool:
        lock = Lock(session, "lock")
        in_threads(increment)
        assert client.get("count").kvs[0].value == b"8"
        with lock:
            assert not pool.submit(lock.try_acquire).result()
            assert isinstance(pool.submit(lock.acquire, 0.01).exception(), DeadlineExceeded)
            with pytest.raises(InvalidArgument):
                Lock(session, "lock").acquire()
            assert lock.is_held


def test_closing_ends_the_waits_of_other_threads(client):
    watches = [client.watch("k") for _ in range(3)]
    with ThreadPoolExecutor(3) as pool:
        first, *others = [pool.submit(each.next) for each in watches]
        client.get("k")
        watches[0].close()
        assert first.result() is None
        client.close()
    assert all(isinstance(each.exception(), Canceled) for each in others)


def test_a_signal_handler_makes_a_call_while_its_thread_waits(client):
    def interrupt():
        wait_until(lambda: client._waiters.polling, "the main thread waits")
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    def child(_):
        signal.signal(signal.SIGUSR1, lambda *_: client.put("k", "from the handler"))
        with client.watch("k") as watch:
            threading.Thread(target=interrupt).start()
            assert watch.next().events[0].kv.value == b"from the handler"

    in_children(child)


def test_children_get_their_own_answers_while_the_parent_is_busy(client):
    def child(number):
        in_threads(lambda thread: write_and_read(client, f"key{number}/{thread}"), 4)
        client.close()

    def parent():
        while not done.is_set():
            write_and_read(client, "parent")

    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        busy = pool.submit(parent)
        try:
            in_children(child, 4)
        finally:
            done.set()
    busy.result()


def test_a_child_leaves_what_its_parent_holds(client):
    def child(_):
        assert session.is_lost
        assert not lock.is_held
        assert not registration.is_registered
        with pytest.raises(SessionExpired, match="fork"):
            lock.acquire()
        with pytest.raises(WatchCanceled, match="fork"):
            watch.next()
        lock.release()
        for each in (watch, registration, session, client):
            each.close()

    with (
        LeaseSession(client) as session,
        Lock(session, "lock") as lock,
        client.watch("k") as watch,
        client.register("me", ttl=60) as registration,
    ):
        in_children(child)
        assert client.txn().when(lock.is_owner()).commit().succeeded
        assert client.get("me").kvs[0].lease == registration.lease_id
        client.put("k")
        assert watch.next().events


def test_a_cache_is_current_at_its_first_read_in_a_child(client):
    def child(_):
        client.put("c/k", "after the fork")
        assert cache["c/k"] == b"after the fork"
        client.delete("c/k")
        wait_until(lambda: not cache, "the child's cache follows")

    with client.cache_prefix("c/") as cache:
        in_children(child)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can be another user")
@pytest.mark.parametrize("protocol", ["native", "grpc"])
def test_a_child_that_changes_its_user_keeps_its_parents_keys(encrypted, protocol):
    def child(_):
        os.setuid(65534)
        assert not os.access(options.curve.key_file or options.tls.ca_file, os.R_OK)
        assert not cache
        with LeaseSession(client) as session, Lock(session, protocol):
            wait_until(lambda: len(cache) == 1, "the child's cache shows the lock")
        # A lease session renews its lease through a second client like this one.
        with Client(options=client.options) as second:
            assert second.get_prefix(protocol).count == 0

    options = encrypted[protocol]
    with (
        Client(options=options, timeout=PATIENCE_SECONDS) as client,
        client.cache_prefix(protocol) as cache,
    ):
        # This imports all that the child needs, because Python's own files may be private too.
        with LeaseSession(client) as session, Lock(session, "parent"):
            pass
        in_children(child)


def test_an_asyncio_client_works_in_the_new_loop_of_a_child(endpoints):
    client = AsyncClient(endpoints, timeout=PATIENCE_SECONDS)
    with asyncio.Runner() as runner:
        runner.run(client.put("k", "parent"))
        in_children(lambda _: asyncio.run(client.put("k", "child")))
        assert runner.run(client.get("k")).kvs[0].value == b"child"
        client.close()


def test_the_fence_holds_across_threads():
    with Cluster(3) as cluster, ThreadPoolExecutor(1) as pool:
        leader = cluster.leader()
        follower = next(each for each in cluster.members if each != leader)

        def has_fence():
            with Client(follower.endpoint, timeout=PATIENCE_SECONDS) as probe:
                probe.get("k")
                return probe.has_fence

        wait_until(has_fence, "the cluster has agreed on its version")
        with Client([follower.endpoint, leader.endpoint], timeout=PATIENCE_SECONDS) as client:
            client.put("k", "first")
            cluster.pause(follower)
            assert isinstance(
                pool.submit(client.put, "k", "late", timeout=1.2).exception(), UnknownOutcome
            )
            client.put("k", "last")
        cluster.resume(follower)
        with Client(follower.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put("behind the late write")
            assert client.get("k").kvs[0].value == b"last"
