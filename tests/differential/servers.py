"""Starts the two single-member clusters that a run compares: a real etcd and zetcd."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc

from bench.peers.build import build_program
from bench.systems.member import MemberProcess, founder_flags
from bench.systems.network import Machine
from tests.certificates import Authority
from tests.differential.peer import Peer
from tests.integration.cluster import Cluster, wait_until
from tests.ports import free_ports
from tests.rig.faults import equipment
from tests.rig.node import Node
from tests.rig.surroundings import Site
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

NAME = "node0"


@contextlib.contextmanager
def started_etcd(
    directory: Path,
    machine: Machine | None = None,
    authority: Authority | None = None,
    ports: list[int] | None = None,
) -> Iterator[str]:
    """Start etcd and yield its address once it is serving. Use TLS if ``authority`` is given."""
    program = build_program("etcd")
    client, peer = ports or free_ports(2)
    host = machine.address if machine else "127.0.0.1"
    target, peer_url = f"{host}:{client}", f"http://127.0.0.1:{peer}"
    client_url = f"{'https' if authority else 'http'}://{target}"
    issued = authority.issue("etcd", addresses=(host,)) if authority else None
    directory.mkdir(parents=True, exist_ok=True)
    command = [
        *(machine.prefix if machine else ()),
        *(program, "--data-dir", directory / "data"),
        *founder_flags(NAME, {NAME: peer_url}, client_url),
        *(("--cert-file", issued.certificate, "--key-file", issued.key) if issued else ()),
        # The test only compares responses, so durability does not matter.
        *("--unsafe-no-fsync", "--log-level", "warn"),
    ]
    with MemberProcess(command, directory / "log"):
        _wait_serving(target, authority)
        yield target


@contextlib.contextmanager
def _started_zetcd(
    directory: Path, equip: Callable[[Node], None], authority: Authority | None
) -> Iterator[str]:
    cluster = Cluster(directory, size=1, equip=equip)
    (node,) = cluster.nodes
    if authority is not None:
        issued = authority.issue("zetcd", addresses=(node.host,))
        node.client_scheme = "https"
        files = f'cert-file = "{issued.certificate}"\nkey-file = "{issued.key}"\n'
        node.write_config(cluster.initial_cluster, f"[client-transport-security]\n{files}")
    with cluster:
        target = f"{node.host}:{node.client_port}"
        _wait_serving(target, authority)
        yield target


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
    authority = Authority(directory / "certificates") if site and site.surroundings.tls else None
    with (
        equipment([site] if site else []) as equip,
        started_etcd(directory / "etcd", site and site.network.machine(), authority) as target,
        _started_zetcd(directory / "zetcd", equip, authority) as own,
    ):
        peers = (_peer("zetcd", own, authority), _peer("etcd", target, authority))
        try:
            yield peers
        finally:
            for peer in peers:
                peer.close()
