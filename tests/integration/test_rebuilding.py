"""Checks that a member that rebuilds its store does not pass for one that is back."""

from __future__ import annotations

import json
import shutil
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from tests.integration.zetcdctl import Control
from zetcd.client import Client
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

pytestmark = pytest.mark.integration

TRANSACTIONS = 150


def revision_from_json(node: Node) -> int | None:
    url = f"{node.client_url}/v3/maintenance/status"
    try:
        with urllib.request.urlopen(url, b"{}", PATIENCE_SECONDS) as response:
            return int(json.load(response)["header"].get("revision", 0)) or -1
    except OSError:
        return None


def revision_from_zetcdctl(endpoint: str) -> int:
    [found] = Control([endpoint]).json("--command-timeout=60s", "endpoint", "status")
    return found["Status"]["header"]["revision"]


def test_the_first_status_after_the_loss_of_the_store_has_the_last_revision(tmp_path):
    with Cluster(tmp_path, 1) as cluster, ThreadPoolExecutor() as threads:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(TRANSACTIONS):
                puts = tuple(PutRequest(b"%d/%d" % (number, each)) for each in range(128))
                revision = client.call(TxnRequest((), puts), TxnResponse).header.revision
        node.stop()
        shutil.rmtree(node.config.disk_store_dir())
        found = threads.map(revision_from_zetcdctl, (node.endpoint, node.client_url))
        node.start()
        first = wait_until(lambda: revision_from_json(node), "the member reports its status")
        assert [first, *found] == [revision] * 3
