"""Tests that `lead` runs a function only while its process leads, in a thread and in a task."""

import asyncio
import contextlib
import queue
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from zetcd.client import AsyncClient, Client, put
from zetcd.errors import Canceled, InvalidArgument

pytestmark = pytest.mark.integration


class Candidate:
    """Leads in another thread. Its function reports its steps, and ends only when the test allows it."""

    def __init__(self, kind, endpoints, **options):
        self.steps, self.may_end = queue.Queue(), threading.Semaphore(0)
        self._kind, self._endpoints, self._options = kind, endpoints, options
        self._is_last = False

    def next(self):
        return self.steps.get(timeout=PATIENCE_SECONDS)

    def _work(self, leadership):
        self.steps.put(leadership)
        if not self._is_last:
            leadership.canceled.wait()
            self._linger()
            raise ValueError("an echo of the cancellation")
        return "done"

    async def _work_in_task(self, leadership):
        self.steps.put(leadership)
        if not self._is_last:
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.to_thread(self._linger)
        return "done"

    def _linger(self):
        self.steps.put("canceled")
        self.may_end.acquire(timeout=PATIENCE_SECONDS)
        self._is_last = True

    def run(self):
        async def in_task():
            async with AsyncClient(self._endpoints) as client:
                return await client.lead("e", self._work_in_task, **self._options)

        if self._kind == "task":
            return asyncio.run(in_task())
        with Client(self._endpoints) as client:
            return client.lead("e", self._work, **self._options)


@pytest.mark.parametrize("kind", ["thread", "task"])
def test_a_deleted_key_cancels_the_function_which_runs_again_after_it_has_ended(
    kind, client, endpoints
):
    candidate = Candidate(kind, endpoints, value="me")
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(candidate.run)
        first = candidate.next()
        (held,) = client.get_prefix("e/").kvs
        assert (held.key, held.value) == (first.key, b"me")
        assert client.txn().when(first.is_owner()).then(put("a")).commit().succeeded
        client.delete(first.key)
        assert candidate.next() == "canceled"
        assert not client.get_prefix("e/").kvs
        candidate.may_end.release()
        assert candidate.next().fencing_token > first.fencing_token == held.create_revision
        assert result.result(PATIENCE_SECONDS) == "done"
    assert not client.get_prefix("e/").kvs
    assert not client.leases().leases


@pytest.mark.parametrize("kind", ["thread", "task"])
def test_the_function_is_canceled_without_an_answer_and_keeps_its_key_until_it_ends(kind, shared):
    candidate, (member,) = Candidate(kind, shared.endpoints, ttl=12, grace=5.9), shared.members
    with ThreadPoolExecutor(1) as pool, shared.client() as client:
        result = pool.submit(candidate.run)
        first = candidate.next()
        shared.pause(member)
        try:
            assert candidate.next() == "canceled"
        finally:
            shared.resume(member)
        assert client.get(first.key).count
        candidate.may_end.release()
        assert result.result(PATIENCE_SECONDS) == "done"


def test_errors_that_cannot_pass_are_raised(client, endpoints):
    with pytest.raises(InvalidArgument, match="grace"):
        client.lead("e", print, ttl=10, grace=5)
    with pytest.raises(ZeroDivisionError):
        client.lead("e", lambda _: 1 / 0)
    assert not client.get_prefix("e/").kvs
    with Client(endpoints) as other, ThreadPoolExecutor(1) as pool:
        result = pool.submit(other.lead, "e", lambda leadership: leadership.canceled.wait())
        wait_until(lambda: client.get_prefix("e/").kvs, "it campaigns")
        other.close()
        assert isinstance(result.exception(PATIENCE_SECONDS), Canceled)


def test_a_canceled_caller_waits_for_the_function_and_resigns(client, endpoints):
    steps = []

    async def main():
        async def work(_):
            caller.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
            caller.cancel()
            steps.append((await other.get_prefix("e/")).count)

        async with AsyncClient(endpoints) as other:
            caller = asyncio.create_task(other.lead("e", work))
            await asyncio.wait((caller,))
            assert caller.cancelled()

    asyncio.run(main())
    assert steps == [1]
    assert not client.get_prefix("e/").kvs
