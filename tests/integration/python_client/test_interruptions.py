"""Checks that no event is lost and no call hangs if a signal handler raises inside the client's loop."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.python_client.interruptions import interrupted_at
from zetcd.client import Client
from zetcd.errors import UnknownOutcome

pytestmark = pytest.mark.integration


def test_a_watch_skips_no_event(client, endpoints):
    with client.watch("k") as watch, Client(endpoints, timeout=PATIENCE_SECONDS) as writer:
        writer.put("k", "first")
        with interrupted_at("_on_delivered"):
            client.wait(PATIENCE_SECONDS)
        writer.put("k", "second")
        assert next(watch.events()).kv.value == b"first"


def test_a_fence_whose_answer_was_dropped_is_asked_again(shared):
    def has_fence():
        with shared.client() as probe:
            probe.get("k")
            return probe.has_fence

    wait_until(has_fence, "the cluster has agreed on its version")
    with shared.client() as client:
        client.get("k")
        with interrupted_at("_on_response"):
            client.put("k", "first")
        with interrupted_at("_succeed"):
            client.wait(PATIENCE_SECONDS)
        client.put("k", "second")
        assert client.get("k").kvs[0].value == b"second"


def test_the_write_of_another_thread_ends_although_its_answer_was_dropped(shared):
    def write():
        wait_until(lambda: client._waiters.polling, "the main thread to poll")
        # The writer thread may read its own response, so keep writing until the main thread reads a response and drops
        # it.
        while True:
            client.put("k", timeout=1)

    with ThreadPoolExecutor(1) as pool, shared.client() as client:
        client.get("k")
        writing = pool.submit(write)
        with interrupted_at("_succeed"):
            client.wait(PATIENCE_SECONDS)
        with pytest.raises(UnknownOutcome):
            writing.result(PATIENCE_SECONDS)
