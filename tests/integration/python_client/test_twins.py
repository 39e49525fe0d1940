"""Tests that a twin, which has the id of a client's cluster, gets no request of a client with default options."""

import contextlib
import subprocess
import sys

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.replacement import HOST
from tests.rig.relay import Relay
from zetcd.client import Client, ClientOptions
from zetcd.errors import NotConnected, ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]
LOOPBACK = "127.0.0.1"
SCHEMES = ["tcp", "http"]


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


def url_of(node, scheme):
    return node.endpoint if scheme == "tcp" else node.client_url


def await_list(client, source):
    def has_list():
        with contextlib.suppress(ZetcdError):
            client.get("any", timeout=1)
        return client._members.endpoints.source == source

    wait_until(has_list, f"{source} has listed the members")


def cluster_id(node):
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.get("any")
        return client._members.cluster_id


class Sites:
    """A far cluster behind two ports, and its twin, to which one of the far cluster's advertised URLs leads."""

    def __init__(self, stack, directory, scheme, host, *, advertises_port=False):
        self.visits = []
        *self.ports, self.advertised = (
            stack.enter_context(contextlib.closing(Relay(scheme, self.visits.append, host)))
            for _ in range(3)
        )
        self.urls = [each.url for each in self.ports]
        urls = [self.advertised.url, *self.urls[:advertises_port]]
        setting = "advertise-native-client-urls" if scheme == "tcp" else "advertise-client-urls"
        (self.far,) = stack.enter_context(
            Cluster(directory / "far", 1, f"{setting} = {urls}\n")
        ).nodes
        twin = Cluster(directory / "twin", 1)
        (self.twin,) = twin.nodes
        peer_url = self.far.peer_url
        self.twin.write_config(
            f"{self.twin.name}={peer_url}", f'initial-advertise-peer-urls = ["{peer_url}"]'
        )
        stack.enter_context(twin)
        assert cluster_id(self.far) == cluster_id(self.twin)
        self.advertised.route(url_of(self.twin, scheme))
        self.route(url_of(self.far, scheme))

    def route(self, url):
        for each in self.ports:
            each.route(url)
        self.visits.clear()

    def await_rounds(self, step=lambda: None):
        wait_until(lambda: step() or self.visits.count(self.ports[1]) > 3, "several rounds")


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize(
    ("host", "advertises_port"),
    [(LOOPBACK, False), (LOOPBACK, True), (HOST, False)],
    ids=["tunnel", "tunnel-at-an-advertised-port", "proxy-or-node-port"],
)
def test_a_client_waits_for_its_forwarded_ports(scheme, host, advertises_port, stack, tmp_path):
    sites = Sites(stack, tmp_path, scheme, host, advertises_port=advertises_port)
    client = stack.enter_context(Client(sites.urls, timeout=PATIENCE_SECONDS))
    options = ClientOptions(follows_members=True)
    told = stack.enter_context(Client(sites.urls, options=options, timeout=PATIENCE_SECONDS))
    client.put("site", "far")
    await_list(told, sites.urls[0])
    await_list(client, sites.urls[0])

    def fail():
        with pytest.raises(NotConnected):
            client.get("site", timeout=0.5)

    sites.route(None)
    sites.await_rounds(fail)
    assert sites.advertised not in sites.visits
    assert not told.get("site").kvs, "a client that follows does reach the twin"
    sites.route(url_of(sites.far, scheme))
    assert client.get("site").kvs


@pytest.mark.parametrize("scheme", SCHEMES)
def test_a_removed_member_that_starts_afresh_gets_no_request(scheme, stack, tmp_path):
    cluster = stack.enter_context(Cluster(tmp_path, 1))
    old, new = cluster.nodes[0], cluster.new_node()
    new.write_config(extra=f'join = ["{old.peer_url}"]')
    assert old.attempt(lambda x: x.member_add([new.peer_url]), PATIENCE_SECONDS)
    new.start_serving()
    urls = [url_of(each, scheme) for each in (old, new)]
    client = stack.enter_context(Client(urls, timeout=PATIENCE_SECONDS))
    client.put("site", "own")
    await_list(client, urls[0])

    def is_removed():
        new.attempt(lambda x: x.member_remove(old.member_id()))
        return new.attempt(lambda x: len(x.member_list().members) == 1)

    wait_until(is_removed, "the founder is removed")
    old.kill()
    await_list(client, urls[1])
    new.kill()
    old.wipe()
    old.start_serving()
    assert cluster_id(old) == client._members.cluster_id
    with pytest.raises(NotConnected):
        client.get("site", timeout=5)
    new.start_serving()
    assert client.get("site").kvs


def test_a_mirror_follows_only_on_request(stack, tmp_path):
    sites = Sites(stack, tmp_path, "tcp", HOST, advertises_port=True)
    client = stack.enter_context(Client(sites.urls, timeout=PATIENCE_SECONDS))
    with Client(sites.twin.endpoint, timeout=PATIENCE_SECONDS) as source:
        source.put("key", "0")
        program = [sys.executable, "-m", "zetcd.commands.zetcdctl.main", "--command-timeout=10m"]
        arguments = [f"--endpoints={sites.twin.endpoint}", "make-mirror", ",".join(sites.urls)]
        mirror = stack.enter_context(subprocess.Popen([*program, *arguments]))
        stack.callback(mirror.kill)

        def await_copy(value):
            wait_until(lambda: [x.value for x in client.get("key").kvs] == [value], "a copy")

        await_copy(b"0")
        # A later client has its list, so the mirror would have one too.
        with Client(sites.urls) as later:
            await_list(later, sites.urls[0])
        source.put("key", "1")
        await_copy(b"1")
        client.close()
        sites.route(None)
        revision = source.put("key", "2").header.revision
        sites.await_rounds()
        assert sites.advertised not in sites.visits
        assert source.get("key").header.revision == revision
