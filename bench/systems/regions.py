"""Runs a primary and its standby in regions 80 ms apart, behind a real HAProxy configured as in the manual."""

from __future__ import annotations

import contextlib
import csv
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from bench.guard import Directory
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.member import Member, MemberPlan
from bench.systems.network import Line, Machine, Network, network_missing
from zetcd.client import Client
from zetcd.config import load_config
from zetcd.health import Verdict
from zetcd.supervision.status_query import query_status

PATIENCE_SECONDS: Final = 120.0
ROUND_TRIP_MS: Final = 80
BALANCER_PORT: Final = 2379
_STATS_PORT: Final = 8404
_EXISTING: Final = 'initial-cluster-state = "existing"\n'
_MANUAL: Final = Path(__file__).parents[2] / "docs/standby.md"
_ZETCD: Final = (sys.executable, "-m", "zetcd")


class Region(Cluster):
    """A cluster's members and their replicators, all running on one simulated machine."""

    def __init__(
        self, name: str, machine: Machine, other: Machine, directory: Directory, size: int
    ) -> None:
        self.name, self.machine = name, machine
        self.ports = {f"{name}{number}": 2379 + 10 * number for number in range(size)}
        self._files = [directory.path / f"{each}.toml" for each in self.ports]
        self._from = (
            "--from",
            ",".join(f"http://{other.address}:{port}" for port in self.ports.values()),
        )
        super().__init__("zetcd", [self._plan(each) for each in self._files], directory)
        self.configs = [load_config(each) for each in self._files]
        self.replicators = [
            Member(MemberPlan(f"{each}-replicator", self._command("run", number), ""), directory)
            for number, each in enumerate(self.ports)
        ]

    def _plan(self, file: Path) -> MemberPlan:
        name, host, port = file.stem, self.machine.address, self.ports[file.stem]
        everyone = ",".join(f"{each}=tcp://{host}:{at + 1}" for each, at in self.ports.items())
        file.write_text(
            f'name = "{name}"\ndata-dir = "{file.with_suffix("")}"\ninitial-cluster = "{everyone}"\n'
            f'listen-client-urls = ["http://{host}:{port}"]\n'
            f'listen-peer-urls = ["tcp://{host}:{port + 1}"]\n'
            f'listen-metrics-urls = ["http://{host}:{port + 2}"]\n'
            f'listen-native-client-urls = ["tcp://{host}:{port + 3}"]\n'
            "allow-clear-native-clients = true\n"
        )
        command = (*self.machine.prefix, *_ZETCD, "supervise", str(file))
        return MemberPlan(name, command, f"{host}:{port}", f"tcp://{host}:{port + 3}")

    def _command(self, name: str, number: int) -> tuple[str, ...]:
        source = () if name == "promote" else self._from
        return (*self.machine.prefix, *_ZETCD, "standby", name, str(self._files[number]), *source)

    def run(self, name: str, *flags: str, number: int = 0) -> subprocess.Popen[str]:
        """Start ``zetcd standby NAME`` for one member."""
        command = (*self._command(name, number), *flags)
        return subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def start(self) -> None:
        """Start every process that is not running, as a service manager would after a reboot."""
        for each in (*self.replicators, *self.members):
            if not each.pid:
                each.start()

    def kill(self) -> None:
        """Kill all processes without a grace period."""
        for each in (*self.members, *self.replicators):
            each.stop(0.0)

    def client(self) -> Client:
        """Return a client that bypasses the load balancer."""
        return Client(self.native, timeout=PATIENCE_SECONDS)

    def verdict(self) -> Verdict | None:
        """Return the first member's health verdict."""
        status = query_status(self.configs[0]).status
        return status.verdict if status else None

    def findings(self) -> set[str]:
        """Return the codes of the findings in the health verdict."""
        verdict = self.verdict()
        return {each.code for each in verdict.findings} if verdict else set()

    def seed(self, primary: Region) -> None:
        """Replace the members' data with a snapshot of the primary, and start them as its standby."""
        snapshot = self.directory.path / "seed.db"
        with primary.client() as client, snapshot.open("wb") as file:
            client.save_snapshot(file.write)
        for member, path in zip(self.members, self._files, strict=True):
            member.ask_to_stop()
            path.write_text(path.read_text().removesuffix(_EXISTING) + _EXISTING)
        for member, config in zip(self.members, self.configs, strict=True):
            member.stop()
            shutil.rmtree(config.data_dir, ignore_errors=True)
            restore = [str(Path(sys.executable).with_name("zetcdutl")), "snapshot", "restore"]
            restore += [str(snapshot), "--standby", "--name", config.name]
            restore += ["--data-dir", config.data_dir, "--initial-cluster", config.initial_cluster]
            restore += ["--initial-advertise-peer-urls", config.listen_peer_urls[0]]
            subprocess.run(restore, check=True, capture_output=True, timeout=PATIENCE_SECONDS)
        self.start()

    def wait_following(self, primary: Region) -> None:
        """Wait until this cluster is a standby and has replicated a new write from the primary."""
        with primary.client() as source, self.client() as own:
            revision = source.put(b"following", b"").header.revision

            def follows() -> bool:
                verdict = self.verdict()
                if not (verdict and verdict.standby and verdict.standby.is_following):
                    return False
                return own.get(b"following", serializable=True).header.revision >= revision

            self.wait(follows, f"{self.name} follows {primary.name}", PATIENCE_SECONDS)


class Balancer(Cluster):
    """An HAProxy instance on the caller's machine that appears to clients as a cluster with one endpoint."""

    def __init__(self, regions: Sequence[Region], directory: Directory) -> None:
        file = directory.path / "haproxy.cfg"
        stats = f"global\n    stats socket ipv4@127.0.0.1:{_STATS_PORT}\n"
        file.write_text(stats + _configuration(regions))
        plan = MemberPlan(
            "haproxy", ("haproxy", "-db", "-f", str(file)), f"127.0.0.1:{BALANCER_PORT}"
        )
        super().__init__("haproxy", [plan], directory)

    def servers_up(self) -> set[str]:
        """Return the names of the members that HAProxy is sending new connections to."""
        with socket.create_connection(("127.0.0.1", _STATS_PORT), PATIENCE_SECONDS) as stats:
            stats.sendall(b"show stat -1 4 -1\n")
            with stats.makefile() as lines:
                return {
                    row["svname"] for row in csv.DictReader(lines) if row["status"].startswith("UP")
                }

    def wait_turned(self, region: Region) -> None:
        """Wait until HAProxy sends new connections to all members of the given region and to no others."""
        self.wait(
            lambda: self.servers_up() == set(region.ports),
            f"the balancer turns to {region.name}",
            PATIENCE_SECONDS,
        )


def _configuration(regions: Sequence[Region]) -> str:
    """Return the HAProxy configuration from the manual, with its servers replaced by the regions' members."""
    text = _MANUAL.read_text().split("```haproxy\n")[1].split("```")[0]
    servers = [
        f"    server {name} {region.machine.address}:{port} port {port + 2}\n"
        for region in regions
        for name, port in region.ports.items()
    ]
    return re.sub(r"(?m)(^ +server \w+ \w+:2379\n)+", "".join(servers), text)


class Regions(NamedTuple):
    """The components started by `two_regions`. Initially, `east` is the primary."""

    network: Network
    east: Region
    west: Region
    balancer: Balancer


def regions_missing() -> str:
    """Return the reason why `two_regions` cannot run on this host, or an empty string if it can."""
    return network_missing() if shutil.which("haproxy") else "install the package haproxy"


@contextlib.contextmanager
def two_regions(directory: Directory, size: int) -> Iterator[Regions]:
    """Run two clusters of ``size`` members each. The caller and the load balancer reach both without delay."""
    if reason := regions_missing():
        raise ClusterFailed(reason)
    with Network(Line(round_trip_ms=ROUND_TRIP_MS)) as network, contextlib.ExitStack() as stack:
        one, other = network.machine(), network.machine()
        east = Region("east", one, other, directory, size)
        west = Region("west", other, one, directory, size)
        balancer = Balancer((east, west), directory)
        for end in (east.kill, west.kill, balancer.members[0].stop):
            stack.callback(end)
        balancer.members[0].start()
        east.start()
        with east.client() as client:
            client.get(b"ready")
        west.seed(east)
        west.wait_following(east)
        balancer.wait_turned(east)
        yield Regions(network, east, west, balancer)
