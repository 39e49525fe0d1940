"""Sets up a prefilled cluster with a real block device per member, or with delayed syncs as a fallback."""

from __future__ import annotations

import http.client
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from bench import tls
from bench.guard import ROOT
from bench.session import ETCD, ZETCD, Options, start_cluster
from bench.sweep.calls import fill
from bench.sweep.cases import KILL, MEMBERS_OF, Case
from bench.sweep.neighbour import busy_neighbour
from bench.systems import Cluster
from bench.systems.cluster import MEMBERS
from bench.systems.device import Device, Usage
from bench.systems.member import Member
from zetcd.config import load_config

#: The system name for zetcd with an on-disk store.
ON_DISK = "zetcd-disk"
STORES_DIR = ROOT / "build/sweep-stores"
_DEVICE_BYTES = 16 << 30
_PATIENCE_SECONDS = 300.0


@dataclass(frozen=True)
class Setup:
    """The settings of a cluster in a sweep."""

    keys: int
    #: The file system for the block devices, or an empty string if syncs are delayed instead of using devices.
    file_system: str
    #: Maps the system name of each alternative zetcd build to the directory that contains its package.
    builds: Mapping[str, Path]
    #: The directory in which prefilled data directories are cached for later runs.
    stores_dir: Path
    members: int = MEMBERS


class Rig:
    """A running cluster and its disks."""

    def __init__(self, cluster: Cluster, devices: list[Device]) -> None:
        self.cluster = cluster
        self._devices = devices

    @contextmanager
    def fault(self, case: Case) -> Iterator[None]:
        """Apply the case's fault for the duration of the `with` block."""
        count = MEMBERS_OF.get(case.who, 0)
        with ExitStack() as stack:
            stack.callback(self.cluster.delay_syncs, 0, range(count))
            self.cluster.delay_syncs(case.amount, range(count))
            for device in self._devices[: count or None]:
                if case.variant == "neighbour":
                    stack.enter_context(busy_neighbour(device.path))
                stack.callback(device.heal)
                _impair(device, case)
            if case.fault == KILL:
                self.cluster.members[0].kill()
                stack.callback(self.cluster.members[0].start)
            yield

    def usage(self) -> Usage:
        """Return the I/O statistics of member 0's device. Without a device, each sync counts as a request."""
        if self._devices:
            return self._devices[0].usage()
        return Usage(self.cluster.members[0].disk.calls(), 0, 0)

    def write_back(self) -> None:
        """Write member 0's dirty pages to its device."""
        subprocess.run(["sync", "--file-system", self._devices[0].path], check=True)

    def files(self) -> set[Path]:
        """Return the files in the data directory of member 0."""
        return set(self.cluster.members[0].plan.data_dir.rglob("*"))

    def settle(self, leader: int) -> None:
        """Wait until all members are running and caught up, and make the given member the leader."""
        members = self.cluster.members
        for member in members:
            if member.has_ended():
                member.stop()
                member.start()
        self.cluster.wait(lambda: all(map(_serves, members)), "all serve", _PATIENCE_SECONDS)
        self.cluster.let_lead(leader)

    def restart(self) -> tuple[float, float]:
        """Restart the last member, and return how many seconds it took to stop and then to start serving again."""
        member, began = self.cluster.members[-1], time.monotonic()
        member.stop(_PATIENCE_SECONDS)
        stopped = time.monotonic()
        member.start()
        self.cluster.wait(lambda: _serves(member), "the member serves", _PATIENCE_SECONDS)
        return stopped - began, time.monotonic() - stopped


def _impair(device: Device, case: Case) -> None:
    match case.fault:
        case "ms":
            delay = case.amount / 1000
            device.slow(delay, flush_seconds=delay if case.variant == "flush" else 0)
        case "MBps":
            device.slow(0.001, bytes_per_second=case.amount * 1e6)
        case "iops":
            device.slow(0.001 if case.amount > 1000 else 0.002, case.amount)
        case "stall":
            device.stall()
        case "freeze":
            device.freeze()


def _serves(member: Member) -> bool:
    """Return whether the member can serve a linearizable read."""
    try:
        with closing(tls.http_connection(member.plan.endpoint, timeout=2)) as connection:
            headers = {"Content-Type": "application/json"}
            connection.request("POST", "/v3/kv/range", '{"key": "AA=="}', headers)
            return connection.getresponse().status == http.HTTPStatus.OK
    except OSError, http.client.HTTPException:
        return False


@contextmanager
def started(system: str, setup: Setup, options: Options, fault_seconds: float) -> Iterator[Rig]:
    """Start a cluster from copies of the prefilled data. Faults must not last longer than ``fault_seconds``."""
    stores = filled(system, setup, options)
    options.say(f"{system}: starting a cluster of {setup.members} with {setup.keys:,} values")
    with ExitStack() as stack:
        cluster, devices = _cluster(system, setup, options), []
        stack.callback(cluster.directory.remove)
        for member in cluster.members:
            data = member.plan.data_dir
            if setup.file_system:
                devices.append(mount(member, setup.file_system, fault_seconds, stack))
            subprocess.run(["cp", "-a", stores / member.plan.name, data], check=True)
            subprocess.run(["sync", "--file-system", data], check=True)
        stack.enter_context(cluster if devices else cluster.with_slow_disks())
        # Kill the members on exit, so that they do not waste time saving stores that will be discarded.
        for member in cluster.members:
            stack.callback(member.stop, 0)
        yield Rig(cluster, devices)


def mount(member: Member, file_system: str, fault_seconds: float, stack: ExitStack) -> Device:
    """Mount a device for the member's data, configuration and log output."""
    home = member.plan.data_dir.parent
    files = {file: file.read_bytes() for file in home.glob("*.toml")}
    patience = fault_seconds + _PATIENCE_SECONDS
    device = stack.enter_context(Device(home, file_system, _DEVICE_BYTES, patience))
    for file, content in files.items():
        file.write_bytes(content)
    member.log = home / "log"
    return device


def _cluster(system: str, setup: Setup, options: Options) -> Cluster:
    """Return a cluster that is accessed only through the etcd API, which every build supports."""
    made = start_cluster(system, replace(options, builds=setup.builds), setup.members)
    plans = [member.plan for member in made.members]
    if system == ON_DISK:
        for file in made.directory.path.glob("*/config.toml"):
            config = load_config(file)
            on_disk = replace(config.apply, store_location="disk")
            file.write_text(replace(config, apply=on_disk).to_toml())
    cluster = Cluster(system, plans, made.directory)
    cluster.start_seconds_max = _PATIENCE_SECONDS
    return cluster


def filled(system: str, setup: Setup, options: Options) -> Path:
    """Return the directory that contains the prefilled data for all members, creating it on first use.

    All zetcd builds share one directory. Its name includes the port and TLS because the data holds the members' URLs.
    """
    system = ETCD if system == ETCD else ZETCD
    name = f"{system}-{setup.members}-{setup.keys}-{options.base_port}"
    stores = setup.stores_dir / (f"{name}-tls" if options.is_tls else name)
    if stores.exists():
        return stores
    options.say(f"{system}: writing {setup.keys:,} values; later runs reuse {stores}")
    draft = stores.with_suffix(".partial")
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(parents=True)
    with _cluster(system, setup, options) as cluster:
        fill(cluster.endpoints, setup.keys)
        Rig(cluster, []).settle(0)
        for member in reversed(cluster.members):
            member.stop(_PATIENCE_SECONDS)
            shutil.move(member.plan.data_dir, draft / member.plan.name)
    return draft.rename(stores)
