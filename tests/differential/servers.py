"""Starts the two single-member clusters that a run compares: a real etcd and zetcd."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc

from tests.certificates import Authority
from tests.differential.peer import Peer
from tests.integration.cluster import Cluster, wait_until
from tests.rig.faults import equipment
from tests.rig.node import Node
from tests.rig.surroundings import Site
from tests.rig.systems import TREE, System, etcd
from zetcd.gateway.etcd.proto import rpc_pb2 as pb


@contextlib.contextmanager
def _started(
    directory: Path,
    system: System,
    equip: Callable[[Node], None] | None,
    authority: Authority | None,
) -> Iterator[str]:
    """Start a member and yield its address once it is serving. Use TLS if ``authority`` is given."""
    cluster = Cluster(directory, size=1, system=system, equip=equip)
    (node,) = cluster.nodes
    if authority is not None:
        issued = authority.issue(system.name, addresses=(node.host,))
        node.client_scheme = "https"
        files = f'cert-file = "{issued.certificate}"\nkey-file = "{issued.key}"\n'
        node.write_config(cluster.initial_cluster, f"[client-transport-security]\n{files}")
    target = f"{node.host}:{node.client_port}"
    with contextlib.closing(node):
        node.start()
        _wait_serving(target, authority)
        yield target


def started_etcd(
    directory: Path,
    equip: Callable[[Node], None] | None = None,
    authority: Authority | None = None,
) -> contextlib.AbstractContextManager[str]:
    # The tests only compare responses, so durability does not matter.
    return _started(directory, etcd("--unsafe-no-fsync", "--log-level=warn"), equip, authority)


def _peer(name: str, target: str, authority: Authority | None) -> Peer:
    trusted = grpc.ssl_channel_credentials(authority.file.read_bytes()) if authority else None
    return Peer(name, target, trusted)


def _wait_serving(target: str, authority: Authority | None) -> None:
    wait_until(lambda: _serves(_peer("any", target, authority)), f"the store at {target} serves")


def _serves(peer: Peer) -> bool:
    try:
        peer.client.call("KV.Range", pb.RangeRequest(key=b"k"), pb.RangeResponse, timeout=5)
    except grpc.RpcError as error:
        return "user name is empty" in str(error)
    finally:
        peer.close()
    return True


@contextlib.contextmanager
def both(directory: Path, site: Site | None = None) -> Iterator[tuple[Peer, Peer]]:
    """Start an empty zetcd and an empty etcd, and yield a client for each."""

    def place(node: Node) -> None:
        node.place(site.network.machine())

    authority = Authority(directory / "certificates") if site and site.surroundings.tls else None
    with (
        equipment([site] if site else []) as equip,
        started_etcd(directory / "etcd", place if site else None, authority) as target,
        _started(directory / "zetcd", TREE, equip, authority) as own,
    ):
        peers = (_peer("zetcd", own, authority), _peer("etcd", target, authority))
        try:
            yield peers
        finally:
            for peer in peers:
                peer.close()
