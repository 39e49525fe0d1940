"""Starts a temporary cluster, and injects faults into it."""

from __future__ import annotations

import contextlib
import os
import secrets
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Final, Self

import msgspec

from zetcd.client import AsyncClient, Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.forks import OwnerProcess
from zetcd.errors import InvalidArgument
from zetcd.runtime.processes.import_path import child_environment
from zetcd.testing.messages import ClusterError, Command, Member, Reply

#: The request timeout used by `Cluster.client`. It is long enough to allow for an election on a busy machine.
_CLIENT_SECONDS: Final = 30.0


class Cluster:
    """A one- or three-member cluster that runs on free 127.0.0.1 ports for the duration of a ``with`` block."""

    def __init__(self, members: int = 1, *, logins: bool = False) -> None:
        """Configure the cluster. It is not started until the ``with`` block is entered.

        With ``logins``, it has the encryption and authentication of ``zetcd init``, and `grant` gives access to it.
        """
        if type(members) is not int or members not in (1, 3):
            raise InvalidArgument(field="members", value=members, limit="1 or 3")
        self._size = members
        self._has_logins = bool(logins)
        self._root_password = secrets.token_hex(24)
        self._members: tuple[Member, ...] = ()
        self._keeper: subprocess.Popen[bytes] | None = None
        self._mutex = threading.Lock()

    def __enter__(self) -> Self:
        if self._keeper is not None:
            raise ClusterError("the cluster is already running")
        self._owner = OwnerProcess()
        arguments = (self._size, int(self._has_logins), os.getpid())
        self._keeper = subprocess.Popen(  # noqa: S603 - our own module
            [sys.executable, "-Pm", "zetcd.testing.keeper", *map(str, arguments)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=_environment(),
            start_new_session=True,
        )
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self._members = self._request(Command("start"))
            if self._has_logins:
                self._enable_logins()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        if self._keeper is not None and not self._owner.is_parent:
            keeper, self._keeper = self._keeper, None
            keeper.terminate()
            keeper.communicate()

    @property
    def members(self) -> tuple[Member, ...]:
        """All members, including those that were killed."""
        # Fail if the cluster is not running, because a client without endpoints would connect to the default port.
        self._running()
        return self._members

    @property
    def endpoints(self) -> str:
        """A comma-separated list of the ``tcp://`` endpoints."""
        return ",".join(each.endpoint for each in self.members)

    @property
    def http_endpoints(self) -> str:
        """A comma-separated list of the etcd API endpoints."""
        return ",".join(each.http_endpoint for each in self.members)

    def client(self) -> Client:
        """Return a new client of all members, which is root in a cluster with logins. The caller must close it."""
        return Client(self.endpoints, options=self._options())

    def async_client(self) -> AsyncClient:
        """Like `client`, but for asyncio."""
        return AsyncClient(self.endpoints, options=self._options())

    def grant(self, name: str, *prefixes: str, read_only: bool = False) -> Path:
        """Run ``zetcd grant``, and return the directory to pass to `Client.from_directory`."""
        if not self._has_logins:
            raise ClusterError("a grant needs a cluster with logins: use Cluster(logins=True)")
        directory = self._home.parent / "grants" / name
        options = [f"--dir={self._home}", f"--out={directory}"]
        options += [f"--prefix={each}" for each in prefixes]
        options += ["--read-only"] if read_only else []
        done = subprocess.run(  # noqa: S603 - our own module
            [sys.executable, "-Pm", "zetcd", "grant", *options, "--", name],
            env=_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise ClusterError(f"zetcd grant failed: {done.stderr.strip()}")
        return directory

    def snapshot(self, *, allow_unconfirmed: bool = False) -> Path:
        """Save a snapshot, and return its file, which is deleted with the cluster.

        Without a quorum, pass ``allow_unconfirmed`` to save whatever a running member has.
        """
        with (
            self.client() as client,
            tempfile.NamedTemporaryFile(suffix=".db", dir=self._home.parent, delete=False) as file,
        ):
            client.save_snapshot(file.write, allow_unconfirmed=allow_unconfirmed)
        return Path(file.name)

    def restore(self, snapshot: str | os.PathLike[str]) -> None:
        """Kill all members, restore them from a snapshot at the same endpoints, and wait until they are ready.

        As in any recovery, later writes and grants are lost, the revision jumps, and old leases cannot be renewed.
        """
        self._request(Command("restore", file=str(Path(snapshot).absolute())))

    def leader(self) -> Member:
        """Wait until there is a leader, and return it."""
        return self._request(Command("leader"))[0]

    def kill_leader(self) -> Member:
        """Kill the leader and return it, without waiting for the election."""
        leader = self.leader()
        self.kill(leader)
        return leader

    def kill(self, member: Member) -> None:
        """Kill all of a member's processes with SIGKILL."""
        self._request(Command("kill", self._name_of(member)))

    def restart(self, member: Member) -> None:
        """Restart a member with its existing data.

        If a majority of members are then running, wait for the restarted member to become ready.
        """
        self._request(Command("restart", self._name_of(member)))

    def pause(self, member: Member) -> None:
        """Suspend a member with SIGSTOP. Its connections remain open, but it stops responding."""
        self._request(Command("pause", self._name_of(member)))

    def resume(self, member: Member) -> None:
        """Resume a paused member."""
        self._request(Command("resume", self._name_of(member)))

    @property
    def _home(self) -> Path:
        """The directory of the first member, which holds its keys."""
        return Path(self.members[0].log_file).parent

    def _options(self) -> ClientOptions:
        if not self._has_logins:
            return ClientOptions(timeout=_CLIENT_SECONDS)
        curve = CurveOptions(server_keys_file=str(self._home / "members.pub"))
        return ClientOptions(
            timeout=_CLIENT_SECONDS, user="root", password=self._root_password, curve=curve
        )

    def _enable_logins(self) -> None:
        with self.client() as client:
            client.user_add("root", self._root_password)
            client.role_add("root")
            client.user_grant_role("root", "root")
            client.auth_enable()

    def _name_of(self, member: Member) -> str:
        if member not in self.members:
            raise InvalidArgument(field="member", value=member, limit="one of cluster.members")
        return member.name

    def _running(self) -> subprocess.Popen[bytes]:
        if self._keeper is None:
            raise ClusterError("the cluster is not running: use it in a with statement")
        return self._keeper

    def _request(self, command: Command) -> tuple[Member, ...]:
        keeper, line = self._running(), b""
        assert keeper.stdin is not None
        assert keeper.stdout is not None
        with self._mutex, contextlib.suppress(BrokenPipeError):
            keeper.stdin.write(msgspec.json.encode(command) + b"\n")
            keeper.stdin.flush()
            line = keeper.stdout.readline()
        if not line:
            raise ClusterError(
                f"the cluster exited with code {keeper.wait()}; see stderr for details"
            )
        reply = msgspec.json.decode(line, type=Reply)
        if reply.error:
            raise ClusterError(reply.error)
        return reply.members


def _environment() -> dict[str, str]:
    # Enable assertions, since members refuse to run without them.
    return child_environment() | {"PYTHONOPTIMIZE": ""}
