"""A filled cluster whose members each have a real block device, or else syncs that can be delayed."""

from __future__ import annotations

import http.client
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from bench.guard import ROOT
from bench.session import ETCD, ZETCD, Options, start_cluster
from bench.sweep.calls import fill
from bench.sweep.cases import MEMBERS_OF, Case
from bench.systems import Cluster
from bench.systems.device import Device
from bench.systems.member import Member
from zetcd.config import load_config

#: zetcd with its store on the disk.
ON_DISK = "zetcd-disk"
STORES_DIR = ROOT / "build/sweep-stores"
_DEVICE_BYTES = 16 << 30
_PATIENCE_SECONDS = 300.0


@dataclass(frozen=True)
class Setup:
    """What the clusters of a sweep have in common."""

    keys: int
    #: Empty if there are no devices, and syncs are delayed instead.
    file_system: str
    #: The directory that holds the package of another build of zetcd, by the name of its system.
    builds: Mapping[str, Path]
    #: Where filled data directories are kept for later runs.
    stores_dir: Path


class Rig:
    """A running cluster and its disks."""

    def __init__(self, cluster: Cluster, devices: list[Device]) -> None:
        self.cluster = cluster
        self._devices = devices

    @contextmanager
    def fault(self, case: Case) -> Iterator[None]:
        """Give the disks the fault of the case meanwhile."""
        count = MEMBERS_OF.get(case.who, 0)
        try:
            self.cluster.delay_syncs(case.amount, range(count))
            for device in self._devices[:count]:
                _impair(device, case)
            yield
        finally:
            self.cluster.delay_syncs(0)
            for device in self._devices:
                device.heal()

    def requests(self) -> int:
        """Return how many requests the device of member 0 has served, or how many syncs the member has made."""
        if self._devices:
            return self._devices[0].usage().requests
        return self.cluster.members[0].disk.calls()

    def settle(self, leader: int) -> None:
        """Return once all members run and have caught up, and this one leads."""
        members = self.cluster.members
        for member in members:
            if member.has_ended():
                member.stop()
                member.start()
        self.cluster.wait(lambda: all(map(_serves, members)), "all serve", _PATIENCE_SECONDS)
        self.cluster.let_lead(leader)

    def restart(self) -> tuple[float, float]:
        """Restart a follower; return the seconds until it has stopped, and from then until it serves."""
        member, began = self.cluster.members[-1], time.monotonic()
        member.stop(_PATIENCE_SECONDS)
        stopped = time.monotonic()
        member.start()
        self.cluster.wait(lambda: _serves(member), "the member serves", _PATIENCE_SECONDS)
        return stopped - began, time.monotonic() - stopped


def _impair(device: Device, case: Case) -> None:
    match case.fault:
        case "ms":
            device.slow(case.amount / 1000)
        case "iops":
            device.slow(0.001 if case.amount > 1000 else 0.002, case.amount)
        case "stall":
            device.stall()
        case "freeze":
            device.freeze()


def _serves(member: Member) -> bool:
    """Say whether the member answers a linearizable read."""
    try:
        with closing(http.client.HTTPConnection(member.plan.endpoint, timeout=2)) as connection:
            headers = {"Content-Type": "application/json"}
            connection.request("POST", "/v3/kv/range", '{"key": "AA=="}', headers)
            return connection.getresponse().status == http.HTTPStatus.OK
    except (OSError, http.client.HTTPException):
        return False


@contextmanager
def started(system: str, setup: Setup, options: Options, fault_seconds: float) -> Iterator[Rig]:
    """Start a cluster on copies of the filled data directories. No fault may exceed ``fault_seconds``."""
    stores = filled(system, setup, options)
    options.say(f"{system}: starting three members with {setup.keys:,} values")
    with ExitStack() as stack:
        cluster, devices = _cluster(system, setup, options), []
        stack.callback(cluster.directory.remove)
        for member in cluster.members:
            data = member.plan.data_dir
            if setup.file_system:
                devices.append(_mount(member, setup, fault_seconds, stack))
            subprocess.run(["cp", "-a", stores / member.plan.name, data], check=True)
            subprocess.run(["sync", "--file-system", data], check=True)
        stack.enter_context(cluster if devices else cluster.with_slow_disks())
        # Saving stores that nobody needs would only take time.
        for member in cluster.members:
            stack.callback(member.stop, 0)
        yield Rig(cluster, devices)


def _mount(member: Member, setup: Setup, fault_seconds: float, stack: ExitStack) -> Device:
    """Put the member's data, configuration and log output on a device."""
    home = member.plan.data_dir.parent
    files = {file: file.read_bytes() for file in home.glob("*.toml")}
    patience = fault_seconds + _PATIENCE_SECONDS
    device = stack.enter_context(Device(home, setup.file_system, _DEVICE_BYTES, patience))
    for file, content in files.items():
        file.write_bytes(content)
    member.log = home / "log"
    return device


def _cluster(system: str, setup: Setup, options: Options) -> Cluster:
    """Return a cluster that is asked only through etcd's API, which every build has."""
    made = start_cluster(ETCD if system == ETCD else ZETCD, options)
    plans = [member.plan for member in made.members]
    if system in setup.builds:
        prefix = ("env", "PYTHONSAFEPATH=1", f"PYTHONPATH={setup.builds[system]}")
        plans = [replace(plan, command=(*prefix, *plan.command)) for plan in plans]
    if system == ON_DISK:
        for file in made.directory.path.glob("*/config.toml"):
            config = load_config(file)
            on_disk = replace(config.apply, store_location="disk")
            file.write_text(replace(config, apply=on_disk).to_toml())
    cluster = Cluster(system, plans, made.directory)
    cluster.start_seconds_max = _PATIENCE_SECONDS
    return cluster


def filled(system: str, setup: Setup, options: Options) -> Path:
    """Return the directory with the data of three stopped members, which is made on first use.

    All builds of zetcd share theirs. The port is in its name because the data holds the members' addresses.
    """
    system = ETCD if system == ETCD else ZETCD
    stores = setup.stores_dir / f"{system}-{setup.keys}-{options.base_port}"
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
