"""Clusters in which each member stores its data, log output and certificates on a real block device."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from pathlib import Path

import psutil
import pytest

from bench.systems.device import Device, device_missing
from tests.certificates import Authority
from tests.integration.cluster import Cluster, Node
from zetcd.runtime.lmdb.memory_directory import remove_orphans


def require_devices() -> None:
    """Skip the test if block devices cannot be created on this machine."""
    if reason := device_missing():
        pytest.skip(reason)


@contextlib.contextmanager
def member_device(directory: Path, file_system: str) -> Iterator[Device]:
    """Mount a device at ``directory/disk``. On exit, copy its ``log`` file to ``directory``."""
    with Device(directory / "disk", file_system) as device:
        try:
            yield device
        finally:
            remove_orphans(abandoned=device.path)
            with contextlib.suppress(OSError):
                (directory / "log").write_bytes((device.path / "log").read_bytes())


class DeviceNode(Node):
    """A member that stores its files on a `device`.

    The configuration file is stored elsewhere, because tests read it while the device is stalled.
    """

    device: Device

    @property
    def data_dir(self) -> Path:
        return self.directory / "disk/data"

    def log(self) -> str:
        assert not self.device.is_blocked, "heal the device before reading the log on it"
        return super().log()

    def log_tail(self) -> str:
        try:
            return "(the device is blocked)" if self.device.is_blocked else super().log_tail()
        except OSError as error:
            return f"({error})"

    def _has_starting_gateway(self) -> bool:
        # A status query accesses the data directory, which could block the test before it heals the device.
        return not self.device.is_blocked and super()._has_starting_gateway()

    @contextlib.contextmanager
    def mounted(self, file_system: str) -> Iterator[None]:
        """Mount the node's device for the duration of the block."""
        with member_device(self.directory, file_system) as self.device:
            self.log_path = self.device.path / "log"
            try:
                yield
            finally:
                self.log_path = self.directory / "log"

    def secure_peers(self, authority: Authority) -> None:
        """Write the peer certificates to the device and add their paths to the configuration."""
        issued = authority.issue(self.name, addresses=("127.0.0.1",))
        files = {"cert": issued.certificate, "key": issued.key, "trusted-ca": authority.file}
        with self.config_path.open("a") as config:
            config.write("[peer-transport-security]\nclient-cert-auth = true\n")
            for name, source in files.items():
                target = self.device.path / f"{name}.pem"
                target.write_bytes(source.read_bytes())
                config.write(f'{name}-file = "{target}"\n')
        # Flush the certificates so that they survive a power loss.
        self.device.remount()


class DeviceCluster(Cluster):
    """A `Cluster` of `DeviceNode` members, which use certificates if ``peer_scheme="https"``."""

    node_type = DeviceNode
    nodes: list[DeviceNode]

    def __init__(self, directory: Path, *arguments, file_system: str = "ext4", **options) -> None:
        """Mount the devices, so that a test can put files on them before it starts the cluster."""
        require_devices()
        super().__init__(directory, *arguments, **options)
        authority = Authority(directory / "authority")
        with contextlib.ExitStack() as stack:
            for node in self.nodes:
                stack.enter_context(node.mounted(file_system))
                if node.peer_scheme == "https":
                    node.secure_peers(authority)
            self._devices = stack.pop_all()

    def _end(self) -> None:
        with self._devices, contextlib.ExitStack() as stack:
            stack.callback(super()._end)
            for node in self.nodes:
                stack.callback(node.device.heal)


def kill_processes(nodes: Iterable[Node]) -> list[psutil.Process]:
    """Send SIGKILL to every process of the members, and return the processes without waiting for them."""
    processes = [each for node in nodes if node.is_running for each in node.processes()]
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()
    return processes


def lose_power(*machines: tuple[Node, Device]) -> None:
    """Cut the power to all given members at once, losing unflushed data and any in-memory store."""
    for _, device in machines:
        device.stall()
    processes = kill_processes(node for node, _ in machines)
    for _, device in machines:
        device.cut_power()
    for node, device in machines:
        if node.is_running:
            node.wait_exit(processes)
        device.remount()
        remove_orphans(abandoned=device.path)


def waiting_in_kernel(pid: int) -> bool:
    """Return whether a process's main thread is in uninterruptible sleep, such as during disk I/O."""
    return psutil.Process(pid).status() == psutil.STATUS_DISK_SLEEP
