"""Checks that no Python client call fails during a rolling restart.

The equivalent test for etcd's client is in tests/differential.
"""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import Cluster
from zetcd.client import Client

pytestmark = pytest.mark.integration


def write_until(is_over: threading.Event, endpoints: list[str], key: bytes) -> int:
    """Put a key repeatedly, and use its version and a watch to check that each put is applied exactly once."""
    with Client(endpoints, timeout=60) as client:
        watch = client.watch(key)
        count = 0
        while not is_over.wait(0.005):
            client.put(key, b"")
            count += 1
            assert client.get(key).kvs[0].version == count
        versions = []
        while len(versions) < count:
            versions += [event.kv.version for event in watch.next(60).events]
        assert versions == list(range(1, count + 1))
        return count


def test_no_call_fails_while_the_leader_and_then_a_follower_restart(tmp_path):
    is_over = threading.Event()
    with Cluster(tmp_path) as cluster, ThreadPoolExecutor(6) as pool:
        urls = [f"http://127.0.0.1:{node.client_port}" for node in cluster.nodes]
        orders = [cluster.endpoints_from(node) for node in cluster.nodes]
        orders += [urls[first:] + urls[:first] for first in range(len(urls))]
        writers = [pool.submit(write_until, is_over, each, each[0].encode()) for each in orders]
        try:
            former = cluster.leader()
            assert former.stop() == 0
            former.start_serving()
            follower = next(node for node in cluster.followers() if node is not former)
            assert follower.stop() == 0
        finally:
            is_over.set()
        assert all(writer.result() for writer in writers)
