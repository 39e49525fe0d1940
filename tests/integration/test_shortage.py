"""Tests a lack of descriptors at the moments that the robustness rounds rarely hit."""

from __future__ import annotations

import itertools
import resource
from pathlib import Path

import psutil
import pytest

from tests.integration.cluster import Cluster, client_of
from tests.robustness.faults.kernel_limits import few_descriptors, lowered
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError

pytestmark = pytest.mark.integration


def one_too_few_for_the_store(process: psutil.Process) -> int:
    """Return the limit under which a process can open all but the last of its store's descriptors again."""
    store = {each.fd for each in process.open_files() if each.path.endswith(".mdb")}
    others = {int(each.name) for each in Path(f"/proc/{process.pid}/fd").iterdir()} - store
    free = (each for each in itertools.count() if each not in others)
    return next(itertools.islice(free, len(store) - 1, None))


def test_a_gateway_that_cannot_reopen_its_store_restarts_and_says_why(tmp_path):
    with Cluster(tmp_path, size=1) as cluster, client_of(cluster) as client:
        (node,) = cluster.nodes
        node.wait_settled()
        client.put(b"key", b"value")
        gateway = psutil.Process(node.actor("etcd-gateway-0").pid)
        with lowered(lambda: [gateway], resource.RLIMIT_NOFILE, one_too_few_for_the_store):
            client.defragment()
            node.wait_actor_back("etcd-gateway-0", gateway.pid)
        wait_until(lambda: "Too many open files" in node.log(), "the log names the cause")
        with Client(f"http://127.0.0.1:{node.client_port}") as over_grpc:
            assert [each.version for each in over_grpc.get(b"key").kvs] == [1]


def test_a_defragmentation_without_descriptors_does_not_fail_the_next_one(tmp_path):
    with Cluster(tmp_path, size=1) as cluster, client_of(cluster) as client:
        (node,) = cluster.nodes
        node.wait_settled()
        apply = psutil.Process(node.actor("apply-0").pid)
        with few_descriptors(lambda: [apply]), pytest.raises(ZetcdError, match="open files"):
            client.defragment()
        client.defragment()
        assert node.actor("apply-0").pid == apply.pid
