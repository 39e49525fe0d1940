"""Simulates machines with namespaces. Each has its own network, mounts, processes, host name and cgroups.

All of a machine's state is stored in its directory, so that several processes can share one rig. A machine's disk is an
overlay on the downloaded Debian system and persists across reboots.
"""

import hashlib
import json
import os
import signal
import subprocess
import sys
import uuid
from contextlib import suppress
from pathlib import Path

from bench.systems.namespaces import NetworkNamespace, as_init, in_cgroups, on_machine
from tests import crashes
from tests.kubernetes.rig.cgroups import make_cgroup, own_cgroups, remove_cgroup
from tests.kubernetes.rig.programs import run
from tests.kubernetes.rig.waiting import until

_FIRST_PROCESS = Path(__file__).with_name("first_process.py")
_ENVIRONMENT = ("env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin:/tools/bin")
#: Kills a machine when the thread that started it exits or is killed.
_DIE_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")


class Machine:
    def __init__(self, downloads, disk):
        self.name = disk.name
        self.disk = disk
        self._downloads = downloads
        self._unshare = None

    def boot(self, binds, *, is_kept):
        """Boot the machine with its own network. Unless ``is_kept`` is set, it dies with the calling thread."""
        self._make_cgroups()
        command = self._start_command(["catatonit", "-P"], binds, has_network=True)
        prefix = ("setsid", "--fork") if is_kept else _DIE_WITH_PARENT
        with self._log("boot").open("a") as log:
            self._unshare = subprocess.Popen(
                [*prefix, *self._in_cgroups(command)],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        if is_kept:
            self._unshare.wait()
        until(self.pid, f"{self.name} to boot; see {self._log('boot')}", interval=0.2)
        crashes.follow(self.pod_logs)

    def pod_logs(self):
        """Return the output of the pods that are on this machine now."""
        texts = []
        # A pod can be deleted at any time.
        with suppress(OSError):
            for path in Path(f"/proc/{self.pid()}/root", "var/log/pods").glob("*/*/*.log"):
                texts += [path.read_text(errors="replace")]
        return "".join(texts)

    def run_once(self, command, binds):
        """Start the machine just to run one command, using the host's network."""
        return run(*_DIE_WITH_PARENT, *self._start_command(command, binds, has_network=False))

    def halt(self):
        """Simulate a power cut. Killing the init process removes all of the machine's processes and mounts."""
        crashes.unfollow(self.pod_logs)
        for pid in self._pids():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if self._unshare is not None:
            self._unshare.wait()
        for directory in self._cgroups().values():
            remove_cgroup(Path(directory))
        (self.disk / "cgroups.json").unlink(missing_ok=True)

    def pid(self):
        """Return the host pid of the machine's init process, or None if the machine has not booted."""
        for pid in self._pids():
            with suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text() == "catatonit\n":
                    return pid
        return None

    @property
    def network(self):
        return NetworkNamespace.of(self.pid())

    def run(self, *command, **options):
        return run(*self.entered(*command), **options)

    def start_service(self, name, *command):
        """Run a command in the background until the machine halts, restarting it whenever it exits."""
        forever = 'while :; do "$@"; sleep 1; done'
        with self._log(name).open("a") as log:
            subprocess.run(
                self.entered("setsid", "--fork", "sh", "-c", forever, name, *command),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=True,
            )

    def write(self, path, text):
        self.run("sh", "-ec", 'mkdir -p "${0%/*}"; cat > "$0"', path, stdin=text)

    def entered(self, *command):
        """Return the command line that runs ``command`` on this machine."""
        pid = self.pid()
        assert pid, f"{self.name} does not run"
        return self._in_cgroups([*on_machine(pid), *_ENVIRONMENT, *command])

    def _start_command(self, command, binds, *, has_network):
        for part in ("upper/etc", "work", "lib"):
            (self.disk / part).mkdir(parents=True, exist_ok=True)
        identity = uuid.uuid5(uuid.NAMESPACE_DNS, self.name).hex
        files = {
            "hosts": f"127.0.0.1 localhost {self.name}",
            "resolv.conf": "",
            "machine-id": identity,
        }
        for name, text in files.items():
            (self.disk / "upper/etc" / name).write_text(f"{text}\n")
        # Use a bind mount for /var/lib, because a container's upper layer cannot itself be on an overlay.
        own = {"/var/lib": (self.disk / "lib", "rw"), "/tools": (self._downloads / "tools", "ro")}
        plan = {
            "disk": self.disk,
            "lower": self._downloads / "machine",
            "binds": own | binds,
            "cgroups": self._cgroups(),
            "has_network": has_network,
            "command": command,
        }
        first = (sys.executable, "-I", _FIRST_PROCESS, json.dumps(plan, default=str))
        return [*as_init(has_network=has_network), *_ENVIRONMENT, *first]

    def _log(self, name):
        return self.disk.parent / f"{self.name}-{name}.log"

    def _make_cgroups(self):
        name = f"zetcd-{hashlib.sha256(bytes(self.disk)).hexdigest()[:8]}-{self.name}"
        cgroups = {controller: own / name for controller, own in own_cgroups().items()}
        self.disk.mkdir(parents=True, exist_ok=True)
        (self.disk / "cgroups.json").write_text(json.dumps(cgroups, default=str))
        for directory in cgroups.values():
            make_cgroup(directory)

    def _cgroups(self):
        file = self.disk / "cgroups.json"
        return json.loads(file.read_text()) if file.exists() else {}

    def _in_cgroups(self, command):
        return [*in_cgroups(self._cgroups().values()), *map(str, command)]

    def _pids(self):
        """Return the machine's pids, excluding container processes, which are in nested cgroups."""
        try:
            return list(map(int, Path(self._cgroups()["pids"], "cgroup.procs").read_text().split()))
        except KeyError, FileNotFoundError:
            return []
