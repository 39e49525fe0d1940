"""Manages a lifecycle test's archiver and members. The members use TLS, users and disk encryption."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from ipaddress import ip_network
from pathlib import Path
from random import Random
from typing import Final, TypeVar

import psutil

from tests.certificates import Authority, Issued
from tests.logs import whole_lines
from tests.peer_security import member_certificate, peer_security
from tests.ports import free_ports
from tests.rig.bystanders import Bystanders, Spec
from tests.surroundings.site import Site, SiteNode
from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions
from zetcd.core.archive.object_names import exact_name_of
from zetcd.errors import ZetcdError
from zetcd.runtime.files.runtime_directory import remove_runtime_dir

PASSWORDS: Final = {"root": "password of root", "app": "password of app"}
#: This timeout is only reached if a lifecycle is stuck.
PATIENCE_SECONDS: Final = 120.0
#: Poll slowly, because checking most conditions requires a new connection and a login.
_POLL_SECONDS: Final = 0.15
#: Small limits, so that even a short lifecycle creates checkpoints, releases log segments and transfers snapshots.
_SETTINGS: Final = """
bcrypt-cost = 4
max-request-bytes = 131072
snapshot-count = 50
snapshot-catchup-entries = 20
[wal]
segment-bytes = 262144
batch-bytes-max = 262144
[gateway]
batch-bytes-max = 65536
[raft]
append-bytes-max = 65536
[snapshot]
log-bytes-min = 0
"""

Result = TypeVar("Result")


class Member(SiteNode):
    """One machine, with the version of zetcd that is installed on it."""

    def __init__(self, name: str, directory: Path, site: Site | None) -> None:
        super().__init__(name, directory / name, free_ports(3))
        if site is not None:
            site.place(self)
        self.client_scheme = self.peer_scheme = "https"
        self.is_paused = False
        #: The code of the finding that explains why clients cannot write through this member, or an empty string if
        #: they can.
        self.trouble = ""

    @property
    def is_up(self) -> bool:
        return self.is_running and not self.is_paused

    @property
    def is_rolled_back(self) -> bool:
        return bool(self.environment)

    def set_paused(self, *, is_paused: bool) -> None:
        for process in self.processes():
            with contextlib.suppress(psutil.NoSuchProcess):
                process.send_signal(signal.SIGSTOP if is_paused else signal.SIGCONT)
        self.is_paused = is_paused

    def wipe(self) -> None:
        shutil.rmtree(self.data_dir, ignore_errors=True)


class World:
    """Owns all of the running processes and tracks the cluster's actual state."""

    def __init__(self, directory: Path, rng: Random, site: Site | None = None) -> None:
        self.site = site
        #: The timeout for clients that should fail fast. It allows ten round trips for a login and a write.
        self.short_timeout = 2 + (10 * site.surroundings.rtt / 1000 if site else 0)
        self.directory = directory
        self.rng = rng
        self.authority = Authority(directory / "certificates")
        self.certificate = self.issue("member")
        spec = Spec(
            "app/", ["app/", "app/quiet"], str(self.authority.file), "app", PASSWORDS["app"]
        )
        self.bystanders = Bystanders(spec, directory)
        self.disk_keys = directory / "disk.keys"
        self.disk_keys.touch(mode=0o600)
        self.add_disk_key()
        self.archive, self.archive_key = directory / "archive", directory / "archive.key"
        self.archive.mkdir()
        self._recipient = self.run("zetcd", "backup", "key", self.archive_key).strip()
        self._archiver: subprocess.Popen[bytes] | None = None
        self.archiving: Member | None = None
        self._machines: list[Member] = []
        #: A restore reuses the founders' URLs, so the restored cluster gets the same id.
        self.founders = tuple(self.new_machine() for _ in range(3))
        #: The voters.
        self.members = list(self.founders)
        #: Stopped machines whose data must never be used again, because they were removed or belong to an earlier
        #: history.
        self.former: list[Member] = []

    def close(self) -> None:
        """Kill all processes."""
        self.bystanders.close()
        if self._archiver is not None:
            self._archiver.kill()
            self._archiver.wait()
        for machine in self._machines:
            if machine.is_running:
                machine.kill()
            with contextlib.suppress(ZetcdError, OSError):
                remove_runtime_dir(Path(machine.config.runtime_dir))

    # --- machines ---------------------------------------------------------------------------------

    def new_machine(self) -> Member:
        self._machines.append(Member(f"node{len(self._machines)}", self.directory, self.site))
        return self._machines[-1]

    def issue(self, name: str) -> Issued:
        """Issue a certificate that is valid for all members, including any that are added later."""
        if self.site is None:
            return member_certificate(self.authority, name)
        subnet = ip_network(f"{self.site.network.home.address}/26", strict=False)
        return self.authority.issue(name, addresses=tuple(map(str, subnet.hosts())))

    def configure(self, member: Member, cluster: Sequence[Member], state: str) -> None:
        """Write a member's configuration, using only settings that every release with disk encryption supports."""
        member.directory.mkdir(exist_ok=True)
        member.config_path.write_text(f"""
name = "{member.name}"
data-dir = "{member.data_dir}"
listen-peer-urls = ["{member.peer_url}"]
listen-native-client-urls = ["{member.endpoint}"]
listen-client-urls = ["{member.client_url}"]
initial-cluster = "{initial_cluster(cluster)}"
initial-cluster-state = "{state}"
encryption-key-file = "{self.disk_keys}"
{member.clear_clients_setting}{self.site.settings if self.site else ""}{_SETTINGS}
[client-transport-security]
cert-file = "{self.certificate.certificate}"
key-file = "{self.certificate.key}"
{peer_security(self.authority, self.certificate)}
""")

    def add_disk_key(self) -> None:
        key = base64.b64encode(self.rng.randbytes(32)).decode()
        self.disk_keys.write_text(f"{key}\n{self.disk_keys.read_text()}")

    def start(self, *members: Member) -> None:
        """Start ``members`` and wait until all of them are ready."""
        for member in members:
            member.start()
        for member in members:
            self.wait(lambda member=member: _is_ready(member), f"{member.name} is ready")

    def restart(self, member: Member) -> None:
        assert member.stop() == 0, f"{member.name} did not stop cleanly"
        self.start(member)

    @property
    def up(self) -> list[Member]:
        return [each for each in self.members if each.is_up]

    @property
    def is_mixed(self) -> bool:
        """Whether any member is running the previous release."""
        return any(each.is_rolled_back for each in self.members)

    # --- the archiver -----------------------------------------------------------------------------

    def keep_archiving(self) -> None:
        """Restart the archiver as a service manager would, and move it if its machine is no longer a member."""
        if self.archiving not in self.members:
            self.stop_archiver()
            self.archiving = self.members[0]
        if self._archiver is None or self._archiver.poll() is not None:
            command = [sys.executable, "-m", "zetcd", "backup", "run", self.archiving.config_path]
            command += ["--to", self.archive, "--every", "1", "--recipient", self._recipient]
            environment = {**os.environ, **self.archiving.machine_environment}
            with (self.directory / "archiver.log").open("ab") as log:
                self._archiver = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def archive_flags(self) -> tuple[str | Path, ...]:
        """Return the flags that make a command read the archive's most recent history.

        If a clock is wrong, an older history can appear to be the most recently modified one. In that case, commands
        require an explicit cluster name.
        """
        flags = ("--identity", self.archive_key)
        if self.site is None or self.site.clock is None:
            return flags
        log = whole_lines(self.directory / "archiver.log").splitlines()
        folders = [json.loads(line)["folder"] for line in log if '"event": "archiving"' in line]
        return (*flags, "--cluster", exact_name_of(folders[-1])) if folders else flags

    def stop_archiver(self) -> None:
        if self._archiver is not None:
            self._archiver.terminate()
            self._archiver.wait(PATIENCE_SECONDS)
        self._archiver = self.archiving = None

    # --- clients and commands ---------------------------------------------------------------------

    def start_bystanders(self) -> None:
        """Give each member a bystander, unless it runs an earlier release, whose bugs cannot be fixed."""
        current = (each for each in self.members if not each.is_rolled_back)
        self.bystanders.attend({each.name: each.client_url for each in current})

    def client(self, members: Sequence[Member], user: str = "root", timeout: float = 10) -> Client:
        """Return an etcd API client that uses TLS. If ``user`` is empty, the client does not log in."""
        options = ClientOptions(tls=TlsOptions(ca_file=str(self.authority.file)))
        urls = [each.client_url for each in members]
        password = PASSWORDS.get(user, "")
        return Client(urls, options=options, timeout=timeout, user=user, password=password)

    def ask(self, call: Callable[[Client], Result], member: Member | None = None) -> Result:
        """Retry ``call`` until it succeeds, and return its result."""
        answers: list[Result] = []

        def is_answered() -> bool:
            with self.client([member] if member else self.up) as client:
                answers.append(call(client))
            return True

        self.wait(is_answered, f"{member.name if member else 'the cluster'} answers")
        return answers[0]

    def wait(self, condition: Callable[[], bool], what: str) -> None:
        """Wait until ``condition`` is true, retrying on errors. Fail the lifecycle if a member exits."""
        deadline, last = time.monotonic() + PATIENCE_SECONDS, ""
        while True:
            for member in self.up:
                member.assert_running()
            try:
                if condition():
                    return
            except (ZetcdError, NotYet) as error:
                last = f"; last: {error}"
            assert time.monotonic() < deadline, f"not within {PATIENCE_SECONDS} s: {what}{last}"
            time.sleep(_POLL_SECONDS)

    def run(self, program: str, *arguments: object) -> str:
        """Run a program from the current version and return its output.

        Raises:
            NotYet: the program failed.
        """
        command = [Path(sys.executable).with_name(program), *map(str, arguments)]
        environment = {**os.environ, "ZETCD_ENCRYPTION_KEY_FILE": str(self.disk_keys)}
        done = subprocess.run(
            command, env=environment, capture_output=True, check=False, text=True, timeout=300
        )
        if done.returncode:
            raise NotYet(f"{program} {arguments[:2]} exits {done.returncode}: {done.stderr}")
        return done.stdout

    def zetcdctl(self, members: Sequence[Member], *arguments: object) -> str:
        flags = ["--endpoints", ",".join(each.client_url for each in members)]
        flags += ["--cacert", str(self.authority.file), "--user", f"root:{PASSWORDS['root']}"]
        return self.run("zetcdctl", *flags, *arguments)


class NotYet(AssertionError):
    """A possibly transient failure, which `World.wait` retries until its timeout expires."""


def initial_cluster(members: Sequence[Member]) -> str:
    return ",".join(f"{each.name}={each.peer_url}" for each in members)


def _is_ready(member: Member) -> bool:
    member.assert_running()
    status = member.status()
    return status is not None and status.state == "ready"
