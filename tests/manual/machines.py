"""Simulated machines for running the commands in the manual.

Each machine has its own process, mount, host name and network namespaces. Its file system is an overlay on the host's,
so nothing that a command writes, installs or deletes affects the host. The machines can reach each other by name over a
bridge, but have no other network access.
"""

from __future__ import annotations

import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from bench.systems.namespaces import NetworkNamespace, as_init, on_machine
from tests import crashes
from tests.bounded import run_bounded

#: Timeout for one command block from the manual, in seconds.
BLOCK_SECONDS = 300
#: The administrator's home directory. It contains only the settings that the manual creates.
HOME = "/srv/administrator"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: The Python that the machines find. The tests' own may be in a home directory, which services cannot read.
PYTHON = shutil.which("python3.15", path=PATH)
_STAND_INS = {"systemctl": "systemctl.py", "journalctl": "systemctl.py", "scp": "scp.sh"}

#: The start of every boot script, which runs in the new namespaces.
_MOUNT_OVERLAY = """
set -eu
mount --make-rprivate /
mount -t overlay overlay -o "lowerdir=/,upperdir=$PWD/upper,workdir=$PWD/work" root
cd root
mount -t proc proc proc
"""
#: Makes the overlay the root file system. The final process reaps orphans, as init does.
_BOOT = """
mount --rbind /dev dev
mount -t tmpfs tmpfs dev/shm
mount -t tmpfs tmpfs run
mount -t tmpfs tmpfs tmp
mkdir -p mnt/outside
pivot_root . mnt/outside
umount -l /mnt/outside
hostname "$NAME"
mkdir "$HOME"
ip link set lo up
echo ready
exec python3.15 -c 'import os, signal, time
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
while True: time.sleep(3600)'
"""


class Machine:
    """A simulated machine that runs scripts, as root unless another user is given."""

    def __init__(self, name: str, directory: Path) -> None:
        """Boot the machine, storing its files under ``directory``."""
        self._boot(name, directory, _BOOT)
        crashes.follow(self.log)

    def _boot(self, name: str, directory: Path, script: str, prefix: Sequence[str] = ()) -> None:
        """Run ``script`` as the init process, and wait until it prints that it is ready."""
        self.name = name
        for part in ("upper", "work", "root"):
            (directory / part).mkdir(parents=True, exist_ok=True)
        self._holder = subprocess.Popen(
            [*prefix, *as_init(), "bash", "-c", _MOUNT_OVERLAY + script],
            cwd=directory,
            env=os.environ | {"NAME": name, "HOME": HOME},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._holder.stdout is not None
        assert self._holder.stdout.readline() == "ready\n", "the machine does not boot"
        children = Path(f"/proc/{self._holder.pid}/task/{self._holder.pid}/children").read_text()
        #: The host pid of the machine's init process.
        self.pid = int(children)
        self.network = NetworkNamespace.of(self.pid)

    def plug_into(self, switch: Machine, address: str, bridge: str = "lan") -> None:
        """Connect this machine to a bridge on another machine."""
        self.network.plug_into(switch.network, device="lan", bridge=bridge, port=f"to{self.pid}")
        self.network.bring_up("lan", address)

    def _shell(self, script: str, user: str) -> list[str]:
        """Return the command that runs ``script`` in a login shell as ``user``."""
        entering = [*on_machine(self.pid), "--root", "--wd"]
        if user != "root":
            entering += ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"]
        shell = [
            "env",
            "-i",
            f"HOME={HOME if user == 'root' else f'/home/{user}'}",
            "TERM=dumb",
            f"PATH={PATH}",
        ]
        return [*entering, *shell, "bash", "--login", "-c", f"set -eu -o pipefail; cd\n{script}"]

    def type(
        self, script: str, seconds: float = BLOCK_SECONDS, user: str = "root"
    ) -> tuple[int | None, str]:
        """Run ``script`` and return its exit code and output."""
        return run_bounded(self._shell(script, user), Path("/"), seconds)

    def run(self, script: str, user: str = "root") -> str:
        """Run ``script``, assert that it succeeds, and return its output."""
        code, said = self.type(script, user=user)
        assert code == 0, f"on {self.name}: exit code {code}\n{script}\n--- said:\n{said[-8000:]}"
        return said

    @contextmanager
    def running(self, script: str, user: str) -> Iterator[str]:
        """Start ``script``, yield its first line of output, and kill it on exit."""
        with subprocess.Popen(
            self._shell(script, user),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            assert process.stdout is not None
            try:
                yield process.stdout.readline()
            finally:
                os.killpg(process.pid, signal.SIGKILL)

    @contextmanager
    def program(self, path: str) -> Iterator[Path]:
        """Yield a wrapper that runs the host program at ``path`` in this machine's network namespace."""
        with tempfile.TemporaryDirectory() as directory:
            wrapper = Path(directory, "program")
            wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(self.network.prefix)} {path} "$@"\n')
            wrapper.chmod(0o755)
            yield wrapper

    def path(self, inside: str) -> Path:
        """Return the host path that corresponds to the path ``inside`` on this machine."""
        return Path(f"/proc/{self.pid}/root") / inside.lstrip("/")

    def copy(self, source: Path, target: str) -> None:
        """Copy the file or directory ``source`` from the host to ``target`` on this machine."""
        inside = self.path(target)
        inside.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, inside, dirs_exist_ok=True)
        else:
            shutil.copy(source, inside)

    def log(self) -> str:
        """Return what the machine's services have logged."""
        return self.type("cat /run/services/*.log")[1]

    def power_off(self) -> None:
        """Kill all of the machine's processes at once and discard its disk."""
        crashes.unfollow(self.log)
        self._holder.kill()
        self._holder.wait()
        assert self._holder.stdout is not None
        self._holder.stdout.close()


def why_not() -> str | None:
    """Return why this host cannot run simulated machines, or None if it can."""
    if os.getuid() != 0:
        return "namespaces and mounts need root"
    if PYTHON is None:
        return 'python3.15 is not installed for all users; see "Install Python" in docs/setup.md'
    for program in ("unshare", "nsenter", "ip", "pivot_root", "setpriv"):
        if shutil.which(program) is None:
            return f"{program} is not installed"
    probe = """
mount --make-rprivate /
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
ip link add type bridge
"""
    code, said = run_bounded(["unshare", "--mount", "--net", "bash", "-c", probe], Path("/"), 30)
    return None if code == 0 else f"no overlay or bridge can be made here: {said.strip()[-200:]}"


@contextmanager
def machines(names: Sequence[str], directory: Path) -> Iterator[dict[str, Machine]]:
    """Yield machines with the given names, connected by a private network."""
    booted: dict[str, Machine] = {}
    try:
        for name in names:
            booted[name] = Machine(name, directory / name)
        _join(list(booted.values()))
        for machine in booted.values():
            _furnish(machine, list(booted))
        yield booted
    finally:
        for machine in booted.values():
            machine.power_off()


def _join(booted: Sequence[Machine]) -> None:
    """Connect the machines through a bridge on the first one. Machine n gets the address 10.0.0.n."""
    first, *others = booted
    first.network.configure("link add lan type bridge")
    first.network.bring_up("lan", "10.0.0.1")
    for number, machine in enumerate(others, start=2):
        machine.plug_into(first, f"10.0.0.{number}")


def _furnish(machine: Machine, names: Sequence[str]) -> None:
    """Set up name resolution for the other machines, and install stand-ins for a service manager and scp."""
    hosts = "".join(f"10.0.0.{number} {name}\n" for number, name in enumerate(names, start=1))
    machine.run(f"printf '%s' '127.0.0.1 localhost\n{hosts}' >/etc/hosts")
    machine.run("rm -f /etc/profile.d/*")
    for command, stand_in in _STAND_INS.items():
        machine.copy(Path(__file__).with_name(stand_in), f"/usr/local/sbin/{command}")
        machine.run(f"chmod 755 /usr/local/sbin/{command}")


def deliver(booted: dict[str, Machine], parcels: Path) -> None:
    """Deliver the files that the fake ``scp`` queued in the directory ``parcels`` to their destinations."""
    for parcel in sorted(parcels.glob("parcels.*")):
        name, _, folder = (parcel / "to").read_text().partition(":")
        for each in (parcel / "files").iterdir():
            target = Path(HOME, folder)
            is_folder = not folder or folder.endswith("/")
            booted[name].copy(each, str(target / each.name if is_folder else target))
        shutil.rmtree(parcel)
