"""Checks that a member that rebuilds its store does not pass for one that is back, and alarms nobody."""

from __future__ import annotations

import json
import shutil
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from tests.integration.zetcdctl import Control
from zetcd import __version__
from zetcd.client import Client
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

pytestmark = pytest.mark.integration

TRANSACTIONS = 150
#: Logs every transaction of the store as slow, and keeps a replay from fitting into one.
ALL_SLOW = 'warning-apply-duration = "0s"\n[apply]\nbatch-entries-max = 8\n'


def revision_from_json(node: Node) -> int | None:
    url = f"{node.client_url}/v3/maintenance/status"
    try:
        with urllib.request.urlopen(url, b"{}", PATIENCE_SECONDS) as response:
            return int(json.load(response)["header"].get("revision", 0)) or -1
    except urllib.error.HTTPError as error:
        error.close()
        return None
    except OSError:
        return None


def revision_from_zetcdctl(endpoint: str) -> int:
    timeouts = ("--dial-timeout=60s", "--command-timeout=60s")
    [found] = Control([endpoint]).json(*timeouts, "endpoint", "status")
    return found["Status"]["header"]["revision"]


def lines_of(node: Node) -> list[dict]:
    return [json.loads(line) for line in node.log().splitlines()]


def test_the_first_status_after_the_loss_of_the_store_has_the_last_revision(tmp_path):
    with (
        Cluster(tmp_path, 1, ALL_SLOW) as cluster,
        ThreadPoolExecutor() as threads,
    ):
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(TRANSACTIONS):
                puts = tuple(PutRequest(b"%d/%d" % (number, each)) for each in range(128))
                revision = client.call(TxnRequest((), puts), TxnResponse).header.revision
            # Only a later write stores the fact that the last transaction is committed.
            client.lease_grant(600)
        node.stop()
        shutil.rmtree(node.config.disk_store_dir())
        found = threads.map(revision_from_zetcdctl, (node.endpoint, node.client_url))
        earlier_lines = len(lines_of(node))
        node.start()
        first = wait_until(lambda: revision_from_json(node), "the member reports its status")
        assert [first, *found] == [revision] * 3
    slow = [each for each in lines_of(node)[earlier_lines:] if "expected_duration" in each]
    assert not [each for each in slow if 'key:"0/0"' in each["request"]]


def test_the_log_of_a_new_member_alarms_nobody(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        node = cluster.nodes[0]
        wait_until(lambda: node.actor("apply-0").facts.get("checksums") == "true", "it is set up")
    lines = lines_of(node)
    assert {each["version"] for each in lines if "version" in each} == {__version__}
    assert not [each for each in lines if each["event"] == "store converted"]
    unfit = [each for each in lines if each["event"] == "ineligible for leadership"]
    assert {each["level"] for each in unfit if "new log" in each["reason"]} <= {"info"}
