"""Checks that a member with a stalled store sends its clients to other members until it recovers."""

from __future__ import annotations

import contextlib
import http.client
import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.integration.cluster import Cluster, Node, assert_refuses_reads, wait_until
from tests.integration.signals import stopped
from zetcd.client import Client
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseKeepAliveResponse

# Building etcd's client for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

_SENT_AWAY = "sending clients to other members"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Cluster]:
    extra = "[supervisor]\nsilent-seconds-max = 600.0\nwal-silent-seconds-max = 600.0\n"
    with Cluster(tmp_path_factory.mktemp("aside"), extra=extra) as cluster:
        for node in cluster.nodes:
            node.wait_settled()
        yield cluster


def url_of(node: Node) -> str:
    return f"http://127.0.0.1:{node.client_port}"


def ask(node: Node, path: str, body: str | None = None) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=60)
    with contextlib.closing(connection):
        connection.request("GET" if body is None else "POST", path, body)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


@contextlib.contextmanager
def aside(cluster: Cluster, node: Node) -> Iterator[None]:
    """Suspend a member's apply actor, write through another member, and wait until the first steps aside."""
    count = node.log().count(_SENT_AWAY)
    with stopped(node.actor("apply-0").pid):
        with Client(cluster.endpoints_from(node)[1:], timeout=60) as client:
            client.put(b"missed", b"1")
        wait_until(lambda: node.log().count(_SENT_AWAY) > count, "it steps aside")
        wait_until(lambda: "stepped aside" in ask(node, "/readyz")[1], "its gateway knows")
        yield
    wait_until(lambda: ask(node, "/readyz")[0] == 200, "it is ready again")
    wait_until(node.is_serving, "it serves again")


def test_clients_move_with_their_watches_while_status_and_probes_work(cluster):
    node = cluster.followers()[0]
    urls = [url_of(each) for each in sorted(cluster.nodes, key=lambda each: each is not node)]
    with contextlib.ExitStack() as stack:
        orders = [cluster.endpoints_from(node), urls] * 2
        clients = [stack.enter_context(Client(each, timeout=60)) for each in orders]
        leases = [client.lease_grant(600).id for client in clients]
        watches = [client.watch(b"missed") for client in clients[:2]]
        stack.enter_context(aside(cluster, node))

        assert [watch.next(60).events[0].kv.value for watch in watches] == [b"1", b"1"]
        for count, (client, lease) in enumerate(zip(clients, leases, strict=True), 1):
            client.put(b"once", b"")
            assert client.get(b"once").kvs[0].version == count
            assert client.call(LeaseKeepAliveRequest(lease), LeaseKeepAliveResponse).ttl == 600

        for endpoint in (node.endpoint, url_of(node)):
            with Client(endpoint, timeout=60) as alone:
                assert alone.status().raft_term
                assert_refuses_reads(alone, "stepped aside")
                assert alone.keep_alive_once(leases[0]).ttl == 600
                assert alone.get(b"once", serializable=True).count == 0
        assert ask(node, "/livez")[0] == 200
        assert ask(node, "/v3/maintenance/status", "{}")[0] == 200


def test_no_call_of_clientv3_fails(cluster):
    try:
        stories = build_program("stories")
    except BuildUnavailable as error:
        pytest.skip(f"no clientv3: {error}")
    command = [stories, "rolling-restart", "8", *map(url_of, cluster.nodes)]
    node = cluster.followers()[1]

    def calls() -> int:
        return int(dict(node.actor("etcd-gateway-0").facts)["calls"])

    with (
        aside(cluster, node),
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as driver,
    ):
        try:
            assert driver.stdout.readline() == b"restart\n"
            before = calls()
            wait_until(lambda: calls() >= before + 4, "calls have come to that member")
            assert json.loads(driver.communicate(b"\n", timeout=120)[0])["errors"] == {}
        finally:
            driver.kill()


def test_a_probe_a_quiet_watch_and_a_streamed_list_of_etcdctl_outlast_a_stall(cluster):
    try:
        etcdctl = build_program("etcdctl")
    except BuildUnavailable as error:
        pytest.skip(f"no etcdctl: {error}")
    node = cluster.followers()[0]
    with contextlib.ExitStack() as stack:

        def start(*arguments):
            command = [
                etcdctl,
                "--endpoints",
                url_of(node),
                "--command-timeout=90s",
                "--dial-timeout=90s",
                *arguments,
            ]
            process = stack.enter_context(
                subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
            )
            stack.callback(process.kill)
            return process.stdout

        client = stack.enter_context(Client(cluster.endpoints_from(node)[1:], timeout=60))
        watch = start("watch", "go", f"--rev={client.put(b'go', b'1').header.revision}")
        assert [watch.readline() for _ in range(3)] == ["PUT\n", "go\n", "1\n"]
        for _ in range(3):
            revision = client.put(b"other", b"").header.revision
            wait_for_watch_actor(node, revision)
        client.compact(revision)
        with stopped(node.actor("apply-0").pid):
            client.put(b"go", b"2")
            listed = start("get", "--stream", "go")
            wait_until(lambda: "stepped aside" in ask(node, "/readyz")[1], "it steps aside")
        assert listed.read() == "go\n2\n"
        assert [watch.readline() for _ in range(3)] == ["PUT\n", "go\n", "2\n"]
    wait_until(lambda: ask(node, "/readyz")[0] == 200, "it is ready again")


@pytest.mark.parametrize("cause", ["stall", "stop"])
def test_quiet_watches_survive_a_planned_close_after_a_compaction(cluster, cause):
    node = cluster.followers()[0]
    with contextlib.ExitStack() as stack:
        orders = [cluster.endpoints_from(node), node.endpoint, url_of(node)]
        threads = stack.enter_context(ThreadPoolExecutor(len(orders)))
        clients = [stack.enter_context(Client(each, timeout=60)) for each in orders]
        results = [threads.submit(first_revision, client.watch(b"quiet")) for client in clients]
        for _ in range(3):
            revision = clients[1].put(b"other", b"").header.revision
        clients[1].compact(revision)
        # The watch actor reports to the gateways more often than to the supervisor.
        for _ in range(3):
            wait_for_watch_actor(node, clients[1].put(b"other", b"").header.revision)
        if cause == "stall":
            with aside(cluster, node):
                pass
        else:
            node.stop()
            node.start_serving()
        revision = clients[0].put(b"quiet", b"").header.revision
        assert [each.result(60) for each in results] == [revision] * 3


def first_revision(watch) -> int:
    return next(event.kv.mod_revision for response in watch for event in response.events)


def wait_for_watch_actor(node: Node, revision: int) -> None:
    def has_reported() -> bool:
        return int(dict(node.actor("watch-0").facts)["revision"]) >= revision

    wait_until(has_reported, "the watch actor has reported the revision")


def test_health_fails_at_stalled_members_and_beside_a_stalled_majority(cluster):
    """The stalled members are the two followers, so the leader fails only because it lacks a majority."""
    leader, followers = cluster.leader(), cluster.followers()
    with Client(leader.endpoint, timeout=60) as client:
        with stopped(followers[0].actor("wal-0").pid), stopped(followers[1].actor("wal-0").pid):
            assert ask(leader, "/health")[0] == 200
            ask(leader, "/v3/kv/put", '{"key": "YQ=="}')
            wait_until(lambda: "no majority" in ask(leader, "/health")[1], "the leader fails")
            wait_until(lambda: "its disk" in ask(followers[0], "/health")[1], "a follower fails")
            for node in (leader, followers[0]):
                assert ask(node, "/health")[0] == 503
                assert ask(node, "/v3/maintenance/alarm", "{}")[0] == 503
                for path in ("/livez", "/readyz", "/health?serializable=true"):
                    assert ask(node, path)[0] == 200
            assert client.get(b"absent").count == 0
        wait_until(
            lambda: all(ask(each, "/health")[0] == 200 for each in cluster.nodes), "all pass"
        )
