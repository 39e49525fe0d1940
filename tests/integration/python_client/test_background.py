"""Background threads and tasks outlast trouble on the application's host, or report the loss of their lease."""

import asyncio
import contextlib
import errno
import logging
import socket
import sys
import threading
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS
from tests.waiting import wait_until
from zetcd.client import AsyncClient, AsyncLeaseSession, Client, LeaseSession, Lock
from zetcd.errors import ZetcdError

TTL = 2


@pytest.fixture(autouse=True)
def _log_retries(caplog):
    caplog.set_level(logging.INFO, "zetcd.client")


@contextlib.contextmanager
def key_missing(client):
    """Make a connected client's key file unusable, as in the middle of a rotation."""
    client.get("k")
    path = Path(client.options.curve.key_file or client.options.tls.ca_file)
    content = path.read_bytes()
    path.write_bytes(b"")
    try:
        yield
    finally:
        path.write_bytes(content)


@pytest.fixture(params=["native", "grpc"])
def secure(request, encrypted):
    with Client(options=encrypted[request.param], timeout=PATIENCE_SECONDS) as client:
        yield client


def test_a_lease_that_lacks_its_keys_is_lost_once(secure):
    told = []
    with key_missing(secure), LeaseSession(secure, TTL, on_lost=lambda: told.append(1)) as session:
        assert session.lost.wait(PATIENCE_SECONDS)
    assert told == [1]


def test_renewal_and_cleanup_begin_once_the_keys_are_back(secure, caplog):
    with key_missing(secure):
        session = LeaseSession(secure, 9)
        expiry = session._clock._expiry
        lock = Lock(session, "lock")
        lock.acquire()
        secure.close()
        with pytest.raises(ZetcdError):
            lock.release()
        wait_until(lambda: "deleting abandoned" in caplog.text, "the cleanup fails")
    with session, Client(options=secure.options) as other:
        wait_until(lambda: not other.get_prefix("lock/").kvs, "the abandoned key is deleted")
        wait_until(lambda: session._clock._expiry > expiry, "the lease is renewed")


def test_cleanup_begins_once_a_thread_can_start(shared, monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    with Client(shared.endpoints) as own, LeaseSession(own, 9) as session:
        lock = Lock(session, "lock")
        lock.acquire()
        own.close()
        with monkeypatch.context() as patch:
            patch.setattr(threading.Thread, "start", refuse)
            with pytest.raises(ZetcdError):
                lock.release()
        with Client(shared.endpoints) as other:
            wait_until(lambda: not other.get_prefix("lock/").kvs, "the abandoned key is deleted")
        assert not session.is_lost


@contextlib.contextmanager
def no_descriptors(client):
    """Cut a gRPC client's connection, and let the system refuse the sockets for a new one."""

    def refuse():
        raise OSError(errno.EMFILE, "Too many open files")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket, "socketpair", refuse)
        client._transport.sockets[0].shutdown(socket.SHUT_RDWR)
        yield


def test_threads_outlast_a_lack_of_descriptors(shared):
    lost = threading.Event()
    with (
        Client(shared.http_endpoints) as own,
        own.cache_prefix("threads/") as cache,
        own.register("me", ttl=TTL, on_lost=lost.set) as registration,
    ):
        with no_descriptors(own):
            assert lost.wait(PATIENCE_SECONDS)
        wait_until(lambda: registration.is_registered, "the key is restored")
        own.put("threads/k")
        wait_until(lambda: "threads/k" in cache, "the cache follows")


def test_tasks_outlast_a_lack_of_descriptors(shared):
    async def main():
        lost = asyncio.Event()
        async with (
            asyncio.timeout(PATIENCE_SECONDS),
            AsyncClient(shared.http_endpoints) as own,
            await own.cache_prefix("tasks/") as cache,
            await own.register("me", ttl=TTL, on_lost=lost.set) as registration,
            await AsyncLeaseSession.open(own, TTL) as session,
        ):
            with no_descriptors(own):
                await session.lost.wait()
                await lost.wait()
            await asyncio.to_thread(wait_until, lambda: registration.is_registered)
            await own.put("tasks/k")
            assert await asyncio.to_thread(wait_until, lambda: "tasks/k" in cache)

    asyncio.run(main())


def test_a_call_times_out_although_no_socket_can_be_opened(shared):
    async def main():
        async with asyncio.timeout(PATIENCE_SECONDS), AsyncClient(shared.http_endpoints) as own:
            await own.get("k")
            with no_descriptors(own), pytest.raises(ZetcdError):
                await own.get("k", timeout=0.5)

    asyncio.run(main())


def test_canceled_renewals_are_a_loss_unless_the_program_ends_the_session(shared):
    told = []

    async def main():
        async with AsyncClient(shared.endpoints, timeout=PATIENCE_SECONDS) as own:
            await own.register("me", ttl=TTL, on_lost=lambda: told.append("registration"))
            await AsyncLeaseSession.open(own, TTL, on_lost=lambda: told.append("session"))
            closed = await AsyncLeaseSession.open(own, on_lost=lambda: told.append("closed"))
            orphan = await AsyncLeaseSession.open(own, on_lost=lambda: told.append("orphan"))
            cache = await own.cache_prefix("c/")
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            await closed.close()
            await orphan.orphan()
            await asyncio.to_thread(wait_until, lambda: len(told) >= 2)
            assert not cache.is_connected
            await AsyncLeaseSession.open(own, on_lost=lambda: told.append("exit"))

    asyncio.run(main())
    assert sorted(told) == ["registration", "session"]


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_registration_whose_callback_ends_its_thread_is_lost(shared):
    told = []
    with (
        Client(shared.endpoints) as own,
        own.register("me", ttl=TTL, on_lost=lambda: told.append(1), on_restored=sys.exit) as kept,
    ):
        own.delete("me")
        wait_until(lambda: len(told) == 2, "the loss after the restoration is reported")
        assert not kept.is_registered


def test_closing_a_cache_does_not_wait_for_its_next_check(secure, monkeypatch):
    monkeypatch.setattr("zetcd.client.cache._CHECK_SECONDS", 3_600.0)
    cache = secure.cache_prefix("idle/")
    wait_until(lambda: secure._waiters.polling, "the cache waits for a change")
    closing = threading.Thread(target=cache.close, daemon=True)
    closing.start()
    wait_until(lambda: not closing.is_alive(), "the cache is closed")
    assert not cache.is_connected
