"""Tests peer TLS with real processes and certificates, including peers that must be rejected."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from tests import crashes
from tests.certificates import Authority, Issued, client_context
from tests.integration.checkpointing import events, frequent, grow_until_released
from tests.integration.cluster import (
    PATIENCE_SECONDS,
    Cluster,
    Node,
    assert_same_history,
    wait_until,
)
from tests.integration.load import Writer
from tests.peer_security import member_certificate, peer_security, replace_certificate
from tests.ports import free_ports
from tests.robustness.faults.kernel_limits import little_memory
from zetcd.client import Client
from zetcd.runtime.peers.routes import Channel

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

RELAY = "peer-tls-0"
REJECTED = "rejected connection on peer endpoint"


@pytest.fixture(name="authority")
def make_authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path / "authority")


@pytest.fixture(name="cluster")
def make_cluster(tmp_path: Path, authority: Authority) -> Iterator[Cluster]:
    """Yield three members that authenticate each other with certificates."""
    extra = peer_security(authority, member_certificate(authority))
    with Cluster(tmp_path, extra=extra, peer_scheme="https") as cluster:
        yield cluster


def errors(node: Node, event: str) -> list[str]:
    return [str(each.get("error")) for each in events(node, event)]


def wait_error(node: Node, event: str, text: str) -> None:
    wait_until(
        lambda: any(text in error for error in errors(node, event)),
        f"{node.name} says {event!r} because of {text!r}",
    )


# --- availability ---------------------------------------------------------------------------------


def test_a_leader_that_is_killed_is_replaced_and_comes_back(cluster: Cluster) -> None:
    leader, term = cluster.leader_and_term()
    with Writer([node.endpoint for node in cluster.followers()]) as writer:
        writer.wait_progress()
        leader.kill()
        assert cluster.leader_and_term()[1] > term
        writer.wait_progress()
        leader.start_serving()
        writer.wait_progress()
    assert_same_history(cluster)
    with Client(leader.endpoint) as client:
        writer.assert_kept(client)


def test_a_member_stops_in_order(cluster: Cluster) -> None:
    leader, term = cluster.leader_and_term()
    assert leader.stop() == 0
    # Leadership was transferred, which shows that TLS kept working throughout the shutdown.
    assert cluster.leader_and_term()[1] == term + 1


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_the_actor_is_replaced_alone_and_nothing_is_lost(
    cluster: Cluster, number: signal.Signals
) -> None:
    leader = cluster.leader()
    others = {name: pid for name, pid in leader.actors().items() if name != RELAY}
    with Writer(cluster.endpoints) as writer:
        writer.wait_progress()
        # Only suspend the leader's actor, because a suspended process is not detected until a timeout expires.
        for node in cluster.nodes if number is signal.SIGKILL else [leader]:
            pid = node.actor(RELAY).pid
            os.kill(pid, number)
            node.wait_actor_back(RELAY, pid)
            writer.wait_progress()
    assert {name: pid for name, pid in leader.actors().items() if name != RELAY} == others
    cluster.wait_serving()
    assert_same_history(cluster)
    with Client(leader.endpoint) as client:
        writer.assert_kept(client)


def test_the_actor_restarts_instead_of_leaking_descriptors_without_memory(cluster: Cluster) -> None:
    node = cluster.followers()[0]
    relay = psutil.Process(node.actor(RELAY).pid)
    # The interpreter and the libraries report a failed allocation in many ways.
    crashes.expect(re.escape(str(node.config_path)))
    with little_memory(lambda: [relay], 1), contextlib.ExitStack() as connections:
        # Each connection needs a buffer of 256 KiB. The port closes when the actor exits.
        with contextlib.suppress(ConnectionError):
            for _ in range(100):
                connections.enter_context(socket.create_connection((node.host, node.peer_port)))
        node.wait_actor_back(RELAY, relay.pid)
    cluster.wait_serving()


def test_a_follower_gets_a_snapshot_through_tls(tmp_path: Path, authority: Authority) -> None:
    extra = frequent() + peer_security(authority, member_certificate(authority))
    with Cluster(tmp_path, extra=extra, peer_scheme="https") as cluster:
        leader = cluster.leader()
        follower = cluster.followers()[0]
        follower.kill()
        for node in cluster.running:
            grow_until_released(node, leader.endpoint)
        follower.start_serving()
        (fetching,) = events(follower, "fetching a snapshot")
        assert fetching["source"] in {node.peer_url for node in cluster.nodes}
        assert events(follower, "snapshot fetched")
        assert_same_history(cluster)


def test_a_member_is_added_while_they_run(
    tmp_path: Path, cluster: Cluster, authority: Authority
) -> None:
    joiner = Node("node3", tmp_path / "node3", free_ports(3))
    joiner.peer_scheme = "https"
    with Client(cluster.leader().endpoint) as client:
        client.put(b"a", b"1")
        client.member_add([joiner.peer_url])
    members = [*cluster.nodes, joiner]
    joiner.write_config(
        ",".join(f"{node.name}={node.peer_url}" for node in members),
        'initial-cluster-state = "existing"\n'
        + peer_security(authority, member_certificate(authority, "joiner")),
    )
    cluster.nodes.append(joiner)
    joiner.start_serving()
    with Client(joiner.endpoint) as client:
        assert client.get(b"a", serializable=True).kvs[0].value == b"1"
    assert_same_history(cluster)


def test_certificates_that_members_make_themselves(tmp_path: Path) -> None:
    extra = "[peer-transport-security]\nauto-tls = true\n"
    with Cluster(tmp_path, extra=extra, peer_scheme="https") as cluster:
        with Client(cluster.leader().endpoint) as client:
            client.put(b"a", b"1")
        for node in cluster.nodes:
            assert (node.data_dir / "fixtures" / "peer" / "cert.pem").is_file()
        assert_same_history(cluster)


@pytest.mark.parametrize("order", ["as the manual says", "member update first"])
def test_a_cluster_moves_from_http_to_https_while_it_runs(
    tmp_path: Path, authority: Authority, order: str
) -> None:
    security = peer_security(authority, member_certificate(authority))
    with Cluster(tmp_path, extra=security, peer_scheme="http") as cluster:
        ids = {node.name: node.config.member_id() for node in cluster.nodes}
        with Writer(cluster.endpoints) as writer:
            for node in cluster.nodes:
                writer.wait_progress()
                if order == "as the manual says":
                    listen_then_update(node, ids[node.name])
                else:
                    update_then_listen(cluster, node, ids[node.name], security)
                writer.wait_progress()
            wait_until(lambda: all_lanes_have_tls(cluster), "each talks TLS to the others")
        assert all(node.peer_url.startswith("https://") for node in cluster.nodes)
        assert_same_history(cluster)
        with Client(cluster.endpoints) as client:
            writer.assert_kept(client)


def all_lanes_have_tls(cluster: Cluster) -> bool:
    """Return whether all of the expected peer connections use TLS.

    Each member should have two incoming raft lanes from each peer. The leader should also have one lane from each
    peer's wal actor.
    """
    leader = cluster.leader()
    counts = {node.name: int(node.actor(RELAY).facts["connections_in"]) for node in cluster.nodes}
    print("connections:", counts, "leader:", leader.name)
    # A wal actor leaves its lane to a former leader open.
    return counts.pop(leader.name) == 6 and all(4 <= count <= 6 for count in counts.values())


def listen_then_update(node: Node, member_id: int) -> None:
    """Switch a member to an https URL as described in docs/operations.md.

    With this procedure, the member remains reachable whenever it is running.
    """
    old = node.peer_url
    (node.peer_port,) = free_ports(1)
    node.peer_scheme = "https"
    text = node.config_path.read_text()
    line = f'listen-peer-urls = ["{old}"]'
    both = (
        f'initial-advertise-peer-urls = ["{old}"]\nlisten-peer-urls = ["{old}", "{node.peer_url}"]'
    )
    node.config_path.write_text(text.replace(line, both))
    assert node.stop() == 0
    node.start_serving()
    with Client(node.endpoint) as client:
        client.member_update(member_id, [node.peer_url])
        client.put(b"moved", node.name.encode())
    node.config_path.write_text(text.replace(line, line.replace(old, node.peer_url)))
    assert node.stop() == 0
    node.start_serving()


def update_then_listen(cluster: Cluster, node: Node, member_id: int, security: str) -> None:
    """Switch a member to an https URL before it starts listening on that URL."""
    old = node.peer_url
    (node.peer_port,) = free_ports(1)
    node.peer_scheme = "https"
    founders = ",".join(f"{each.name}={each.peer_url}" for each in cluster.nodes)
    node.write_config(
        founders,
        f'initial-advertise-peer-urls = "{node.peer_url}"\n'
        f'initial-cluster-state = "existing"\n{security}',
    )
    text = node.config_path.read_text()
    line = f'listen-peer-urls = ["{node.peer_url}"]'
    node.config_path.write_text(
        text.replace(line, f'listen-peer-urls = ["{old}", "{node.peer_url}"]')
    )
    # The peers learn the new address before the member listens on it, so they cannot reach the member until it
    # restarts.
    other = next(each for each in cluster.nodes if each is not node)
    with Client(cluster.endpoints_from(other)) as client:
        client.member_update(member_id, [node.peer_url])
    assert node.stop() == 0
    node.start_serving()


# --- rejected connections -------------------------------------------------------------------------


def test_strangers_are_refused_and_the_members_go_on(
    tmp_path: Path, cluster: Cluster, authority: Authority
) -> None:
    node = cluster.followers()[0]
    stranger = Authority(tmp_path / "strangers", "stranger")
    with Writer(cluster.endpoints) as writer:
        assert ended_by(node, b"in clear, and no greeting of TLS at all")
        wait_error(node, REJECTED, "tls: ")
        assert refused(node, authority)
        wait_error(node, REJECTED, "certificate")
        assert refused(node, authority, stranger)
        wait_error(node, REJECTED, "failed to verify certificate")
        # The certificate is from the trusted CA, but the client requests neither the raft protocol nor the snapshot
        # protocol.
        assert refused(node, authority, authority, protocol="h2")
        wait_error(node, REJECTED, "zetcd's peer protocol")
        writer.wait_progress()
    # None of these connections caused the actor to crash.
    assert node.actor(RELAY).restarts == 0


def ended_by(node: Node, words: bytes) -> bool:
    """Return whether a member closes a non-TLS connection."""
    with socket.create_connection(("127.0.0.1", node.peer_port), PATIENCE_SECONDS) as connection:
        with contextlib.suppress(ConnectionError):
            connection.sendall(words)
            while connection.recv(4096):
                # Discard the TLS alert.
                pass
        return True


def refused(
    node: Node,
    authority: Authority,
    issuer: Authority | None = None,
    protocol: str = Channel.RAFT.protocol,
) -> bool:
    """Return whether a member closes a TLS connection without sending any ZeroMQ data."""
    context = client_context(authority.file)
    context.set_alpn_protocols([protocol])
    if issuer is not None:
        mine = member_certificate(issuer, "mine")
        context.load_cert_chain(mine.certificate, mine.key)
    address = ("127.0.0.1", node.peer_port)
    try:
        with (
            socket.create_connection(address, PATIENCE_SECONDS) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as connection,
        ):
            return not connection.recv(1)
    except OSError:
        return True


@contextlib.contextmanager
def one_with_another_certificate(
    directory: Path, authority: Authority, other: Issued, setting: str = ""
) -> Iterator[tuple[Cluster, Issued]]:
    """Yield a cluster whose last member restarted with the certificate ``other``, and that member's TLS files."""
    right = member_certificate(authority)
    third = member_certificate(authority, "third")
    replace_certificate(third, right)
    extra = [peer_security(authority, right, setting)] * 2
    extra.append(peer_security(authority, third, setting))
    cluster = Cluster(directory, extra_of=dict(enumerate(extra)), peer_scheme="https")
    try:
        for node in cluster.nodes:
            node.start()
        cluster.wait_serving()
        outsider = cluster.nodes[2]
        outsider.stop()
        replace_certificate(third, other)
        outsider.start()
        yield cluster, third
    finally:
        cluster.kill_all()


def test_a_member_of_another_authority_stays_out_until_it_has_the_right_certificate(
    tmp_path: Path, authority: Authority
) -> None:
    wrong = member_certificate(Authority(tmp_path / "other", "other"))
    with one_with_another_certificate(tmp_path, authority, wrong) as (cluster, its_files):
        outsider = cluster.nodes[2]
        # Both ends of the connection log the reason.
        wait_error(cluster.nodes[0], REJECTED, "failed to verify certificate")
        wait_error(
            outsider,
            "cannot connect to a peer",
            "possibly because it rejected this member's certificate",
        )
        wait_error(cluster.nodes[0], "cannot connect to a peer", "CERTIFICATE_VERIFY_FAILED")
        with Client(cluster.nodes[0].endpoint) as client:
            client.put(b"a", b"1")
        # The member reloads its certificates without a restart.
        replace_certificate(its_files, member_certificate(authority))
        cluster.wait_serving()
        assert_same_history(cluster)


@pytest.mark.parametrize(
    ("setting", "text"),
    [
        ('allowed-cn = ["member"]', "common name ('guest',) is not allowed"),
        ('allowed-hostname = ["localhost"]', "allowed host name"),
        ("", "certificate is valid for 127.0.0.9, not 127.0.0.1"),
    ],
)
def test_a_member_of_another_name_stays_out(
    tmp_path: Path, authority: Authority, setting: str, text: str
) -> None:
    guest = authority.issue("guest", addresses=("127.0.0.1" if setting else "127.0.0.9",))
    with one_with_another_certificate(tmp_path, authority, guest, setting) as (cluster, _):
        for node in cluster.nodes[:2]:
            wait_error(node, REJECTED, text)
            assert node.is_serving()
        assert not cluster.nodes[2].is_serving()
