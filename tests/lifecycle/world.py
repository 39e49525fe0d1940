"""Manages a lifecycle test's archiver and members. The members use TLS, users and disk encryption."""

from __future__ import annotations

import base64
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from ipaddress import ip_network
from pathlib import Path
from random import Random
from typing import Final

from bench.systems.member import MemberProcess
from tests.certificates import Authority, Issued
from tests.logs import whole_lines
from tests.peer_security import member_certificate, peer_security
from tests.rig.bystanders import Bystanders, Spec
from tests.rig.cluster import Cluster
from tests.rig.conditions import Link
from tests.rig.events import take_away
from tests.rig.faults import Fault
from tests.rig.node import Node
from tests.rig.surroundings import Site
from tests.rig.systems import TREE
from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions
from zetcd.core.archive.object_names import exact_name_of
from zetcd.errors import ZetcdError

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


class Member(Node):
    """One machine, with the version of zetcd that is installed on it."""

    #: The code of the finding that explains why clients cannot write through this member, or "" if they can.
    trouble = ""

    @property
    def is_up(self) -> bool:
        return self.is_running and not self.is_frozen

    @property
    def is_rolled_back(self) -> bool:
        return self.system is not TREE


class World(Cluster):
    """Owns all of the running processes and tracks the cluster's actual state. Its `nodes` include former members."""

    node_type = Member

    def __init__(
        self,
        directory: Path,
        rng: Random,
        conditions: Sequence[Fault],
        equip: Callable[[Node], None],
    ) -> None:
        super().__init__(directory, size=0, peer_scheme="https", equip=equip)
        link = next((each for each in conditions if isinstance(each, Link)), None)
        self.site = link if isinstance(link, Site) else None
        #: The timeout for clients that should fail fast. It allows ten round trips for a login and a write.
        self.short_timeout = 2 + (10 * link.peers.round_trip_ms / 1000 if link else 0)
        self.directory = directory
        self.rng = rng
        #: A restore reuses the founders' URLs, so the restored cluster gets the same id.
        self.founders = tuple(self.new_node() for _ in range(3))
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
        self._archiver: MemberProcess | None = None
        self.archiving: Member | None = None
        #: The voters.
        self.members: list[Member] = list(self.founders)
        #: Stopped machines whose data must never be used again, because they were removed or belong to an earlier
        #: history.
        self.former: list[Member] = []

    def close(self) -> None:
        """Kill all processes."""
        self.bystanders.close()
        if self._archiver is not None:
            self._archiver.end(signal.SIGKILL)
        self._end()

    # --- machines ---------------------------------------------------------------------------------

    def issue(self, name: str) -> Issued:
        """Issue a certificate that is valid for all members, including any that are added later."""
        if self.founders[0].machine is None:
            return member_certificate(self.authority, name)
        subnet = ip_network(f"{self.founders[0].host}/26", strict=False)
        return self.authority.issue(name, addresses=tuple(map(str, subnet.hosts())))

    def configure(self, member: Member, cluster: Sequence[Member], state: str) -> None:
        """Write a member's configuration, using only settings that every release with disk encryption supports."""
        member.client_scheme = "https"
        extra = f"""
initial-cluster-state = "{state}"
encryption-key-file = "{self.disk_keys}"
{_SETTINGS}
[client-transport-security]
cert-file = "{self.certificate.certificate}"
key-file = "{self.certificate.key}"
{peer_security(self.authority, self.certificate)}
"""
        member.write_config(initial_cluster(cluster), extra)

    def add_disk_key(self) -> None:
        key = base64.b64encode(self.rng.randbytes(32)).decode()
        self.disk_keys.write_text(f"{key}\n{self.disk_keys.read_text()}")

    def start(self, *members: Member) -> None:
        """Start ``members`` and wait until all of them are ready."""
        for member in members:
            member.start()
        for member in members:
            self.wait(partial(_is_ready, member), f"{member.name} is ready")

    def restart(self, member: Member) -> None:
        take_away(member, "stopped")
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
            log = self.directory / "archiver.log"
            self._archiver = MemberProcess(command, log, environment=environment)

    def archive_flags(self) -> tuple[str | Path, ...]:
        """Return the flags that make a command read the folder that the archiver began last."""
        flags = ("--identity", self.archive_key)
        log = whole_lines(self.directory / "archiver.log").splitlines()
        folders = [json.loads(line)["folder"] for line in log if '"event": "archiving"' in line]
        return (*flags, "--cluster", exact_name_of(folders[-1])) if folders else flags

    def stop_archiver(self) -> None:
        if self._archiver is not None:
            self._archiver.end(signal.SIGTERM, PATIENCE_SECONDS)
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

    def ask[Result](self, call: Callable[[Client], Result], member: Member | None = None) -> Result:
        """Retry ``call`` until it succeeds, and return its result."""

        def answers() -> list[Result]:
            with self.client([member] if member else self.up) as client:
                return [call(client)]

        return self.wait(answers, f"{member.name if member else 'the cluster'} answers")[0]

    def wait[Result](self, condition: Callable[[], Result], what: str) -> Result:
        """Return the first true result of ``condition``, retrying on errors. Fail the lifecycle if a member exits."""
        deadline, last = time.monotonic() + PATIENCE_SECONDS, ""
        while True:
            for member in self.up:
                member.assert_running()
            try:
                if found := condition():
                    return found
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
