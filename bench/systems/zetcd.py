"""Starts zetcd members with `zetcd supervise`, as in production."""

from __future__ import annotations

import contextlib
import sys
from dataclasses import replace

from bench import tls
from bench.drivers import MemberView
from bench.guard import Directory
from bench.systems.cluster import MEMBERS, Cluster
from bench.systems.member import MemberPlan
from zetcd.client import Client, ClientOptions
from zetcd.commands.local import LocalOptions, node_config
from zetcd.commands.status import local_configs
from zetcd.config import Config
from zetcd.config.tree import TransportSecurity
from zetcd.errors import ZetcdError
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import NodeReply, query_status

PORTS_PER_MEMBER = 10
#: The counters to collect, as (actor, counter name, name of the total that it is added to).
_COUNTED = (
    ("gateway", "proposed", "proposed"),
    ("etcd-gateway", "proposed", "proposed"),
    ("gateway", "batches", "proposals"),
    ("etcd-gateway", "batches", "proposals"),
    ("gateway", "reads", "reads"),
    ("etcd-gateway", "reads", "reads"),
    ("gateway", "read_rounds", "rounds"),
    ("etcd-gateway", "read_rounds", "rounds"),
    ("apply", "requests", "applied"),
    ("apply", "transactions", "transactions"),
)
#: The numerator and denominator for each average batch size.
_BATCHES = {
    "requests per proposal": ("proposed", "proposals"),
    "reads per round": ("reads", "rounds"),
    "requests per transaction": ("applied", "transactions"),
}


class ZetcdCluster(Cluster):
    """A zetcd cluster that is queried through its supervisors, not its gateways, so no Go client is required."""

    def replies(self) -> list[NodeReply]:
        """Request the status from every supervisor."""
        return [query_status(config) for config in local_configs(self.directory.path)]

    def statuses(self) -> list[NodeStatus]:
        """Return the status of every member that responds."""
        return [reply.status for reply in self.replies() if reply.status is not None]

    def counts(self) -> dict[str, int]:
        """Return the request and batch counts so far, summed across all members."""
        found: dict[str, int] = {}
        for status in self.statuses():
            for role, fact, name in _COUNTED:
                found[name] = found.get(name, 0) + status.fact_sum(role, fact)
        return found

    def view(self) -> list[MemberView]:
        """Return the status of every member, treating members that are not ready as unresponsive."""
        pairs = zip(self.endpoints, self.replies(), strict=True)
        return [_view(endpoint, reply) for endpoint, reply in pairs]

    def hand_over(self, view: list[MemberView], number: int) -> None:
        """Request a leadership transfer over the native protocol."""
        leader = [member.member_id for member in view].index(view[number].leader)
        is_tls = tls.is_secure(self.endpoints[leader])
        options = ClientOptions(curve=tls.native_keys()) if is_tls else ClientOptions()
        with (
            contextlib.suppress(ZetcdError),
            Client([self.native[leader]], options=options) as client,
        ):
            client.move_leader(int(view[number].member_id, 16))


def batches_between(before: dict[str, int], after: dict[str, int]) -> dict[str, float]:
    """Return the mean batch sizes for the period between two readings of the counters."""
    made = {name: after[name] - before.get(name, 0) for name in after}
    return {
        name: made[what] / made[by]
        for name, (what, by) in _BATCHES.items()
        if made.get(by, 0) > 0 and made.get(what, 0) > 0
    }


def _view(endpoint: str, reply: NodeReply) -> MemberView:
    status = reply.status
    if status is None or status.state != "ready":
        return MemberView(endpoint, error=reply.reason or "not ready")
    return MemberView(
        endpoint, "", status.member_id, status.leader, f"zetcd {status.version}", status.term
    )


def _secured(config: Config) -> Config:
    """Make a member require certificates of clients and peers, and a key of native clients."""
    own, keys = tls.certificates(), tls.native_keys()
    security = TransportSecurity(
        cert_file=own.cert_file,
        key_file=own.key_file,
        trusted_ca_file=own.ca_file,
        client_cert_auth=True,
    )
    clients, peers = (
        (f"https://{tls.address_of(urls[0])}",)
        for urls in (config.listen_client_urls, config.listen_peer_urls)
    )
    return replace(
        config,
        listen_client_urls=clients,
        listen_peer_urls=peers,
        initial_cluster=config.initial_cluster.replace("tcp://", "https://"),
        client_transport_security=security,
        peer_transport_security=security,
        native_key_file=keys.key_file,
        native_client_keys_file=keys.server_keys_file,
    )


def zetcd_cluster(
    directory: Directory, base_port: int, members: int = MEMBERS, *, is_tls: bool = False
) -> ZetcdCluster:
    """Return a cluster with zetcd's defaults of a 100 ms heartbeat interval and a 1000 ms election timeout."""
    options = LocalOptions(nodes=members, directory=directory.path, base_port=base_port)
    plans = []
    for number in range(members):
        config = node_config(number, options, directory.path)
        home = directory.path / config.name
        home.mkdir(mode=0o700, parents=True)
        (home / "config.toml").write_text((_secured(config) if is_tls else config).to_toml())
        port = base_port + PORTS_PER_MEMBER * number
        plans.append(
            MemberPlan(
                config.name,
                (sys.executable, "-m", "zetcd", "supervise", str(home / "config.toml")),
                tls.endpoint_at(port, is_tls=is_tls),
                f"tcp://127.0.0.1:{port + 2}",
                home / "data",
            )
        )
    return ZetcdCluster("zetcd", plans, directory)
