"""Clusters in which each member stores its data, log output and certificates on a real block device."""

from __future__ import annotations

from pathlib import Path

import psutil
import pytest

from bench.systems.device import device_missing
from tests.certificates import Authority
from tests.integration.cluster import Cluster, Node


def require_devices() -> None:
    """Skip the test if block devices cannot be created on this machine."""
    if reason := device_missing():
        pytest.skip(reason)


class DeviceNode(Node):
    """A member that stores its files on a `device`.

    The configuration file is stored elsewhere, because tests read it while the device is stalled.
    """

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

    def close(self) -> None:
        super().close()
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

        def equip(node: DeviceNode) -> None:
            node.log_path = node.mount(file_system).path / "log"

        super().__init__(directory, *arguments, equip=equip, **options)
        authority = Authority(directory / "authority")
        for node in self.nodes:
            if node.peer_scheme == "https":
                node.secure_peers(authority)


def waiting_in_kernel(pid: int) -> bool:
    """Return whether a process's main thread is in uninterruptible sleep, such as during disk I/O."""
    return psutil.Process(pid).status() == psutil.STATUS_DISK_SLEEP
