"""A cluster for fault injection, whose nodes can run behind proxies, on special mounts or with fake clocks."""

from __future__ import annotations

import random
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

import psutil

from tests.integration.cluster import Cluster, Node
from tests.ports import free_ports
from tests.rig.bystanders import Bystanders, Spec
from tests.rig.systems import System
from tests.robustness.checkers.hygiene import Footprint
from tests.robustness.history import PREFIX
from tests.robustness.proxy import Network, Place
from tests.robustness.snapshot_proxy import PROXY_HOST, SnapshotProxy
from tests.surroundings.site import Site, SiteNode
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: The bystanders watch a key that never changes, and one that the steady clients write.
_BYSTANDERS = Spec(listed=PREFIX.decode(), watched=["quiet", f"{PREFIX.decode()}key/00"])


@dataclass(slots=True)
class ArenaSetting:
    """The cluster setup that a fault requires."""

    size: int = 3
    #: Lines added to every member's configuration. Any sections must come last.
    extra: str = ""
    #: Per-member configuration lines, keyed by member number and inserted before ``extra``.
    extra_of: Mapping[int, str] = field(default_factory=dict)
    #: Whether to write a checkpoint about once a second, so that faults overlap with checkpoints and members restart
    #: from them.
    has_many_checkpoints: bool = True
    #: Whether peer traffic passes through proxies.
    is_proxied: bool = False
    #: Whether snapshot transfers between members pass through proxies.
    has_snapshot_proxies: bool = False
    #: Whether snapshots have their own port, rather than sharing the peer port.
    has_snapshot_port: bool = True
    #: Whether peer traffic is encrypted, which the proxies do not support.
    has_peer_tls: bool = False
    #: Whether the fault cannot run on a `Site`, even without proxies.
    needs_loopback: bool = False
    #: Configuration lines for the ``[snapshot]`` section.
    snapshot: str = ""
    #: Data directory overrides, keyed by member number.
    data_dirs: Mapping[int, Path] = field(default_factory=dict)
    #: Log file path overrides, keyed by member number.
    log_paths: Mapping[int, Path] = field(default_factory=dict)
    #: Environment variables for the nodes, in addition to those inherited from this process.
    environment: Mapping[str, str] = field(default_factory=dict)
    #: Command prefixes that apply from the first start, keyed by member number.
    prefixes: Mapping[int, Sequence[str]] = field(default_factory=dict)
    #: The directory containing the ``zetcd`` executable of another build, or None to use the current build.
    programs: Path | None = None
    #: The machines that the members run on, or None to use the loopback interface.
    site: Site | None = None


class ArenaNode(SiteNode):
    """A node that has its own environment and optionally runs behind a proxy."""

    def __init__(
        self, name: str, directory: Path, ports: Sequence[int], setting: ArenaSetting
    ) -> None:
        super().__init__(name, directory, ports[:3])
        self.proxy_port = ports[3]
        self.snapshot_port = ports[4] if setting.has_snapshot_port else 0
        self._setting = setting
        if setting.site is not None:
            setting.site.place(self)
        if setting.has_peer_tls or (setting.site is not None and setting.site.surroundings.tls):
            self.peer_scheme = "https"
        self.environment = setting.environment
        if setting.programs is not None:
            self.system = System("installed", zetcd=(str(setting.programs / "zetcd"),))

    @property
    def advertised_url(self) -> str:
        if self._setting.has_snapshot_proxies:
            return f"tcp://{PROXY_HOST}:{self.proxy_port}"
        return f"tcp://127.0.0.1:{self.proxy_port}" if self._setting.is_proxied else self.peer_url

    def write_config(self, initial_cluster: str = "", extra: str = "") -> None:
        lines = f'initial-advertise-peer-urls = ["{self.advertised_url}"]\n'
        extra += f"\n[snapshot]\nport = {self.snapshot_port}\n{self._setting.snapshot}"
        if self._setting.has_many_checkpoints:
            lines += "snapshot-count = 200\nsnapshot-catchup-entries = 100\n"
            extra += "log-bytes-min = 0\n"
        if self.site is not None and "election-timeout" not in extra:
            lines += self.site.settings
        if self.peer_scheme == "https":
            extra += "[peer-transport-security]\nauto-tls = true\n"
        super().write_config(initial_cluster, lines + extra)

    def footprints(self) -> dict[str, Footprint]:
        """Return the current resource usage of each actor."""
        found: dict[str, Footprint] = {}
        status = self.status()
        assert status is not None, f"{self.name} does not answer"
        for each in status.actors:
            try:
                process = psutil.Process(each.pid)
                rss_bytes = process.memory_info().rss
                found[each.actor] = Footprint(process.num_fds(), rss_bytes, status.version)
            except psutil.NoSuchProcess:
                continue
        return found


class Arena(Cluster):
    """A group of nodes, plus a proxied network between them if the fault requires one."""

    def __init__(self, directory: Path, setting: ArenaSetting, seed: int) -> None:
        ports = free_ports(5 * setting.size)
        self.setting = setting
        self.bystanders = Bystanders(_BYSTANDERS, directory)
        self.network: Network | None = None
        self.snapshot_proxies: dict[str, SnapshotProxy] = {}
        self.arena_nodes = [
            ArenaNode(
                f"node{each}", directory / f"node{each}", ports[5 * each : 5 * each + 5], setting
            )
            for each in range(setting.size)
        ]
        self.nodes = list(self.arena_nodes)
        for number, path in setting.data_dirs.items():
            self.arena_nodes[number].data_dir = path
        for number, path in setting.log_paths.items():
            self.nodes[number].log_path = path
        for number, prefix in setting.prefixes.items():
            self.arena_nodes[number].prefix = list(prefix)
        initial_cluster = ",".join(
            f"{node.name}={node.advertised_url}" for node in self.arena_nodes
        )
        for number, node in enumerate(self.nodes):
            node.write_config(initial_cluster, setting.extra_of.get(number, "") + setting.extra)
        if setting.has_snapshot_proxies:
            self.snapshot_proxies = {
                node.name: SnapshotProxy(node.snapshot_port, random.Random(seed + number))
                for number, node in enumerate(self.arena_nodes)
            }
        if setting.is_proxied or setting.has_snapshot_proxies:
            places = [
                Place(
                    node.name,
                    node.config.member_id(),
                    urlsplit(node.advertised_url).hostname or "",
                    node.proxy_port,
                    node.peer_port,
                )
                for node in self.arena_nodes
            ]
            self.network = Network(places, seed)

    def start_bystanders(self) -> None:
        """Give each member a bystander, unless the cluster runs an earlier release, whose bugs cannot be fixed."""
        if "PYTHONPATH" not in self.setting.environment:
            urls = {node.name: f"http://{node.host}:{node.client_port}" for node in self.nodes}
            self.bystanders.attend(urls)

    def _end(self) -> None:
        self.bystanders.close()
        super()._end()
        if self.network is not None:
            self.network.close()
        for proxy in self.snapshot_proxies.values():
            proxy.close()

    @property
    def members(self) -> dict[str, str]:
        """The endpoint of each member, by name."""
        return {node.name: node.endpoint for node in self.nodes}

    def node(self, name: str) -> ArenaNode:
        return next(each for each in self.arena_nodes if each.name == name)

    def arena_leader(self) -> ArenaNode:
        """Return the leader that all running nodes agree on."""
        return self.node(self.leader().name)

    def arena_followers(self) -> list[ArenaNode]:
        leader = self.leader().name
        return [each for each in self.arena_nodes if each.is_running and each.name != leader]

    def highest_term(self) -> int:
        """Return the highest term that any running member knows of."""
        found = [answer[2] for node in self.running if (answer := node.leadership()) is not None]
        return max(found, default=0)

    def other_leader(self, than: Node, seconds: float) -> str:
        """Wait until another member reports that the node ``than`` is no longer the leader.

        Return the new leader's name, or "" if no new leader is reported in time.
        """
        deadline = time.monotonic() + seconds
        ids = {node.config.member_id(): node.name for node in self.nodes}
        while time.monotonic() < deadline:
            for node in self.running:
                answer = node.leadership() if node is not than else None
                if answer is not None and answer[1] and ids.get(answer[1]) != than.name:
                    return ids[answer[1]]
            time.sleep(0.05)
        return ""

    def hashes(self, revision: int) -> dict[str, int | None]:
        """Return each member's hash at ``revision``, or None for a member that did not respond."""

        def hash_of(node: Node) -> int | None:
            try:
                with Client(node.endpoint, timeout=10.0) as client:
                    return client.hash_kv(revision).hash
            except ZetcdError:
                return None

        return {node.name: hash_of(node) for node in self.nodes}
