"""Checks that a member needs no quorum to serve the cluster's data, and serves none if it lacks that data."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.monitoring import get
from zetcd.client import Client
from zetcd.errors import Unhealthy, ZetcdError

pytestmark = pytest.mark.integration


def local_read(node: Node) -> bytes | ZetcdError:
    node.assert_running()
    try:
        with Client(node.endpoint, timeout=2.0) as client:
            return b"".join(kv.value for kv in client.get(b"k", serializable=True).kvs)
    except ZetcdError as error:
        return error


def test_without_a_quorum_a_rebuilt_store_is_served_and_an_empty_one_is_not(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=2) as cluster:
        node = cluster.nodes[0]
        with Client(node.endpoint, timeout=30.0) as client:
            # An entry is only recorded as committed on disk when a later entry is written.
            for key, value in ((b"k", b"old"), (b"k", b"new"), (b"later", b""), (b"last", b"")):
                client.put(key, value)
        cluster.kill_all()

        shutil.rmtree(node.config.store_dir())
        node.start()
        with Client(node.endpoint, timeout=60.0) as client:
            assert client.get(b"k", serializable=True).kvs[0].value == b"new"

        node.kill()
        shutil.rmtree(node.data_dir)
        node.start()

        def is_refused() -> bool:
            answer = local_read(node)
            assert isinstance(answer, ZetcdError), "it has answered from its empty store"
            return isinstance(answer, Unhealthy)

        wait_until(is_refused, "it refuses")
        with Client(node.endpoint, timeout=30.0) as client:
            assert client.status().leader == 0
        wait_until(lambda: is_alive(node), "it passes /livez")


def is_alive(node: Node) -> bool:
    try:
        return get(node, "/livez") == (200, "ok\n")
    except OSError:
        return False
