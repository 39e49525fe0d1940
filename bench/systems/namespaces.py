"""Creates, enters and connects the Linux namespaces from which the benchmarks and tests build machines.

The machines in `network` have only a network namespace. Those in ``tests/manual`` and ``tests/kubernetes`` also have an
init process, which mounts their root file system. Everything here requires root privileges.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

_ALL_BUT_NETWORK: Final = ("--mount", "--uts", "--ipc", "--pid", "--cgroup")
#: A script that joins the cgroups listed before "--" and then runs the remaining arguments as a command.
_JOIN: Final = 'while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs"; shift; done; shift; exec "$@"'


def in_cgroups(directories: Iterable[str | Path]) -> list[str]:
    """Return a command prefix that joins the given cgroups."""
    return ["sh", "-ec", _JOIN, "sh", *map(str, directories), "--"]


def as_init(*, has_network: bool = True) -> list[str]:
    """Return a command prefix that runs the init process of a new machine. Killing the command ends the machine."""
    return ["unshare", *_ALL_BUT_NETWORK, *["--net"] * has_network, "--fork", "--kill-child"]


def on_machine(init_pid: int) -> list[str]:
    """Return a command prefix that enters all of a machine's namespaces."""
    return ["nsenter", f"--target={init_pid}", *_ALL_BUT_NETWORK, "--net"]


class NetworkNamespace:
    """A machine's network, in which the host's programs can run."""

    def __init__(self, path: str) -> None:
        self._path = path
        #: A command prefix that runs the rest of the command line in this network without changing the PID.
        self.prefix = ("nsenter", f"--net={path}")

    @classmethod
    def of(cls, pid: int) -> NetworkNamespace:
        return cls(f"/proc/{pid}/ns/net")

    def configure(self, *steps: str) -> None:
        """Run ``ip`` with each step as its arguments."""
        command = [*self.prefix, "ip", "-batch", "-"]
        subprocess.run(command, input="\n".join(steps), text=True, check=True)

    def bring_up(self, device: str, *addresses: str) -> None:
        """Enable the loopback interface and ``device``, and give the device addresses in /24 subnets."""
        assigning = (f"address add {each}/24 dev {device}" for each in addresses)
        self.configure("link set lo up", f"link set {device} up", *assigning)

    def plug_into(self, switch: NetworkNamespace, *, device: str, bridge: str, port: str) -> None:
        """Create ``device``, and connect it to a new ``port`` of a bridge in another namespace."""
        switch.configure(
            f"link add {port} type veth peer name {device} netns {self._path}",
            f"link set {port} master {bridge} up",
        )
