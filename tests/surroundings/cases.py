"""Cluster scenarios that cannot be tested on loopback, each run under the conditions that could break it.

Set ``ZETCD_TEST_RELEASE=0.4.0`` to run the members on that release.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.systems.network import Line, Network
from tests.integration.checkpointing import fact, frequent
from tests.rig.cluster import Cluster
from tests.rig.faults import equipment
from tests.rig.node import Node
from tests.rig.surroundings import Site, Surroundings
from tests.rig.systems import TREE, release
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: Settings that force a member to fetch a snapshot after it misses a few writes.
_SHORT_LOG = frequent()


@contextlib.contextmanager
def _placed(
    directory: Path, surroundings: Surroundings, extra: str = "", size: int = 3
) -> Iterator[tuple[Network, Cluster]]:
    """Yield a cluster that has been configured but not started."""
    name, site = os.environ.get("ZETCD_TEST_RELEASE"), Site(surroundings)
    system = release(name) if name else TREE
    with equipment([site]) as equip, contextlib.ExitStack() as stack:
        cluster = stack.push(Cluster(directory, size, extra, system=system, equip=equip))
        yield site.network, cluster


def _start(cluster: Cluster) -> None:
    cluster.start_missing()
    cluster.wait_serving()


def _ask[Result](node: Node, call: Callable[[Client], Result], what: str = "a call") -> Result:
    """Retry ``call`` until it succeeds with a truthy result, and return that result."""

    def answer() -> Result | None:
        node.assert_running()
        with contextlib.suppress(ZetcdError):
            return call(client)
        return None

    with Client(node.endpoint) as client:
        return wait_until(answer, f"{what} at {node.name}", pause=lambda: time.sleep(0.2))


def _fill(node: Node, count: int) -> None:
    """Write incompressible 15 KB values."""
    left = list(range(count))

    def is_filled(client: Client) -> bool:
        while left:
            client.put(b"%d" % left[-1], os.urandom(15_000))
            left.pop()
        return True

    _ask(node, is_filled)


def _wait_log_released(node: Node, index: int) -> None:
    """Keep writing until ``node`` has compacted its log past ``index``."""

    def is_released(client: Client) -> bool:
        for _ in range(30):
            client.put(b"filler", bytes(4_000))
        return fact(node, "wal-0", "first_index") > index

    _ask(node, is_released, "the log is released")


def a_distant_founder_that_lost_its_disk_joins(directory: Path) -> None:
    """Check that the founder's peer reaches it before it can bootstrap a new cluster.

    As with kubeadm, the founder's configuration lists no other members.
    """
    with _placed(directory, Surroundings(tls=True, vanish=True), size=2) as (network, cluster):
        first, second = cluster.nodes
        first.write_config(f"{first.name}={first.peer_url}")
        first.start_serving()
        _ask(first, lambda client: client.member_add([second.peer_url]))
        network.set_line(first.machine, second.machine, Line(round_trip_ms=200))
        second.write_config(cluster.initial_cluster, 'initial-cluster-state = "existing"')
        second.start_serving()
        first.kill()
        first.wipe()
        wait_until(lambda: not fact(second, "peer-tls-0", "connections_out"), "its connections end")
        first.log_path.unlink()
        first.start()
        wait_until(lambda: "raft started" in first.log(), "the founder has decided")
        assert "joining a running cluster" in first.log()


def a_quiet_watch_survives_a_firewall(directory: Path) -> None:
    with _placed(directory, Surroundings(), size=1) as (network, cluster):
        (node,) = cluster.nodes
        network.set_line(network.home, node.machine, Line(forgets_after=20))
        _start(cluster)
        # This client does not send pings or keepalive probes.
        watcher = http.client.HTTPConnection(node.host, node.client_port, timeout=30)
        with contextlib.closing(watcher):
            watcher.request("POST", "/v3/watch", '{"create_request": {"key": "aw=="}}')
            responses = watcher.getresponse()
            assert b"created" in responses.readline()
            # Leave the connection idle for longer than the firewall's timeout.
            time.sleep(22)
            _ask(node, lambda client: client.put(b"k", b"v"))
            assert b"events" in responses.readline()


def writes_and_snapshots_use_a_second_peer_url(directory: Path) -> None:
    with _placed(directory, Surroundings(), _SHORT_LOG) as (network, cluster):
        second = {each: each.peer_url.replace(*each.machine.addresses) for each in cluster.nodes}
        listed = ",".join(
            f"{each.name}={each.peer_url},{each.name}={second[each]}" for each in second
        )
        for node, url in second.items():
            node.write_config(listed, _SHORT_LOG)
            text = node.config_path.read_text()
            node.config_path.write_text(
                text.replace(f'{node.peer_url}"]', f'{node.peer_url}", "{url}"]')
            )
        _start(cluster)
        behind = cluster.followers()[0]
        index = _ask(behind, lambda client: client.status().raft_index)
        behind.kill()
        network.cut_subnet(0)
        for node in cluster.running:
            _wait_log_released(node, index + 10)
        behind.start_serving()
        assert "snapshot fetched" in behind.log()


def _catch_up(directory: Path, *, by_snapshot: bool) -> None:
    """Check that a member catches up on 2 MB over a 2 Mbit/s link with little data sent twice."""
    extra = _SHORT_LOG if by_snapshot else ""
    with _placed(directory, Surroundings(), extra) as (network, cluster):
        _start(cluster)
        behind = cluster.followers()[0]
        behind.kill()
        _fill(cluster.leader(), 130)
        index = _ask(cluster.leader(), lambda client: client.status().raft_index)
        others = cluster.running
        for node in others:
            if by_snapshot:
                _wait_log_released(node, index)
            network.set_line(node.machine, behind.machine, Line(300, megabits=2))
        behind.start_serving()
        assert ("snapshot fetched" in behind.log()) == by_snapshot
        sent = sum(network.carried_bytes(each.machine, behind.machine) for each in others)
        assert sent < 4_000_000, f"{sent} bytes were sent"


def a_snapshot_crosses_a_thin_line(directory: Path) -> None:
    _catch_up(directory, by_snapshot=True)


def the_log_crosses_a_thin_line(directory: Path) -> None:
    _catch_up(directory, by_snapshot=False)


def a_distant_follower_renews_leases(directory: Path) -> None:
    with _placed(directory, Surroundings(rtt=300)) as (_, cluster):
        _start(cluster)
        follower = cluster.followers()[0]
        lease = _ask(follower, lambda client: client.lease_grant(600)).id
        _ask(follower, lambda client: client.keep_alive_once(lease), "a renewal")


def causes_have_names(directory: Path) -> None:
    """Check that the verdict reports clock skew and high latency, and that peer loss and recovery are logged."""
    with _placed(directory, Surroundings(clock=600)) as (network, cluster):
        _start(cluster)
        ahead, near, far = cluster.nodes
        network.set_line(near.machine, far.machine, Line(round_trip_ms=300))

        def wait_for(judge: Node, code: str, *named: Node) -> None:
            wanted = [{f"{each.config.member_id():x}" for each in named}]

            def is_found(client: Client) -> bool:
                found = client.health().findings
                return [set(each.members) for each in found if each.code == code] == wanted

            _ask(judge, is_found, code)

        for judge in cluster.nodes:
            wait_for(judge, "clock-off", ahead)
            wait_for(judge, "round-trip-long", near, far)
        begin = len(near.log())
        network.cut(far.machine, near.machine, is_one_way=True)
        wait_until(lambda: "peer became inactive" in near.log()[begin:], "the loss is logged")
        network.heal()
        wait_until(lambda: "peer became active" in near.log()[begin:], "the return is logged")
