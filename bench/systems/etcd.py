"""Starts etcd members with the default settings, specifying the heartbeat and election timing explicitly."""

from __future__ import annotations

from pathlib import Path

from bench import tls
from bench.guard import Directory
from bench.systems.cluster import MEMBERS, Cluster
from bench.systems.member import MemberPlan, founder_flags

PORTS_PER_MEMBER = 10
#: etcd rejects writes that exceed its quota, and the large keyspace scenario needs more than the default 2 GiB.
_QUOTA_BYTES = 8 * 1024**3


def etcd_cluster(
    program: Path,
    directory: Directory,
    base_port: int,
    advertised_port: int = 0,
    members: int = MEMBERS,
    *,
    is_tls: bool = False,
) -> Cluster:
    """Return an etcd cluster with the default settings.

    If a standby runs in front of the cluster, ``advertised_port`` is the standby's base port.
    """

    def url(number: int, offset: int, base: int = base_port) -> str:
        return tls.url_of(tls.endpoint_at(base + PORTS_PER_MEMBER * number + offset, is_tls=is_tls))

    peer_urls = {f"etcd{number}": url(number, 1) for number in range(members)}
    plans = []
    for number, name in enumerate(peer_urls):
        data_dir = directory.path / name / "data"
        data_dir.parent.mkdir(exist_ok=True)
        advertised = url(number, 0, advertised_port or base_port)
        command = (
            *(str(program), "--data-dir", str(data_dir), "--initial-cluster-state", "new"),
            *founder_flags(name, peer_urls, advertised, listen_url=url(number, 0)),
            *("--heartbeat-interval", "100", "--election-timeout", "1000"),
            *("--quota-backend-bytes", str(_QUOTA_BYTES), "--log-level", "error"),
            *tls.member_flags(url(number, 0)),
        )
        endpoint = url(number, 0).removeprefix("http://")
        plans.append(MemberPlan(name, command, endpoint, data_dir=data_dir))
    return Cluster("etcd", plans, directory)
