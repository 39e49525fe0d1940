"""Checks that a member imports nothing once it has forked its spawner, because the disk may stall at any time."""

import os
import signal
import urllib.request

import pytest

from tests.integration.cluster import Cluster, client_of
from zetcd.client import Client

pytestmark = pytest.mark.integration

#: A ``sitecustomize`` module that reports each search for a module, in every process and thread, from that fork on.
_REPORTING = """
import os, sys
class Reporter:
    def find_spec(name, path, target=None):
        os.write(report, f"{name}\\n".encode())
def begin():
    global report
    if "zetcd.actors.raft_actor" in sys.modules and Reporter not in sys.meta_path:
        report = os.open(os.environ["LATE_IMPORTS"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        sys.meta_path.insert(0, Reporter)
os.register_at_fork(before=begin)
"""


def use(client):
    lease = client.lease_grant(60).id
    with client.watch(b"key") as watch:
        revision = client.put(b"key", b"value", lease=lease).header.revision
        assert next(iter(watch)).events
    assert client.get(b"key").count == 1
    client.keep_alive_once(lease)
    client.lease_revoke(lease)
    client.compact(revision)
    client.defragment()
    client.hash_kv()
    client.health()


@pytest.mark.parametrize(
    ("scheme", "extra"),
    [("tcp", ""), ("https", "[peer-transport-security]\nauto-tls = true")],
    ids=["plain", "TLS"],
)
def test_a_member_imports_nothing_after_its_start(tmp_path, scheme, extra):
    (tmp_path / "sitecustomize.py").write_text(_REPORTING)
    report = tmp_path / "late-imports"
    folders = os.pathsep.join(filter(None, (str(tmp_path), os.environ.get("PYTHONPATH"))))

    def equip(node):
        node.environment = {"PYTHONPATH": folders, "LATE_IMPORTS": str(report)}

    with Cluster(tmp_path, size=1, extra=extra, peer_scheme=scheme, equip=equip) as cluster:
        (node,) = cluster.nodes
        node.wait_settled()
        for endpoint in (node.endpoint, node.client_url):
            with Client(endpoint, timeout=30.0) as client:
                use(client)
        for path in ("/livez", "/health", "/version", "/metrics", "/console/"):
            with urllib.request.urlopen(node.client_url + path, timeout=30) as answer:
                assert answer.read()
        with client_of(cluster) as client:
            client.user_add("user", "password")
        apply = node.actor("apply-0").pid
        os.kill(apply, signal.SIGKILL)
        node.wait_actor_back("apply-0", apply)
        assert node.stop() == 0
    assert report.read_text().split() == []
