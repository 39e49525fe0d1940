"""Starts a temporary cluster, and injects faults into it."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import threading
from typing import Final, Self

import msgspec

from zetcd.client import Client
from zetcd.client.forks import OwnerProcess
from zetcd.errors import InvalidArgument
from zetcd.runtime.processes.import_path import child_environment
from zetcd.testing.messages import Action, ClusterError, Command, Member, Reply

#: The request timeout used by `Cluster.client`. It is long enough to allow for an election on a busy machine.
_CLIENT_SECONDS: Final = 30.0


class Cluster:
    """A one- or three-member cluster that runs on free 127.0.0.1 ports for the duration of a ``with`` block."""

    def __init__(self, members: int = 1) -> None:
        """Configure the cluster. It is not started until the ``with`` block is entered."""
        if type(members) is not int or members not in (1, 3):
            raise InvalidArgument(field="members", value=members, limit="1 or 3")
        self._size = members
        self._members: tuple[Member, ...] = ()
        self._keeper: subprocess.Popen[bytes] | None = None
        self._mutex = threading.Lock()

    def __enter__(self) -> Self:
        if self._keeper is not None:
            raise ClusterError("the cluster is already running")
        self._owner = OwnerProcess()
        # Enable assertions, since members refuse to run without them.
        self._keeper = subprocess.Popen(  # noqa: S603 - our own module
            [sys.executable, "-Pm", "zetcd.testing.keeper", str(self._size), str(os.getpid())],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=child_environment() | {"PYTHONOPTIMIZE": ""},
            start_new_session=True,
        )
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self._members = self._request("start")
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
        """Return a new client configured with every member's endpoint. The caller must close it."""
        return Client(self.endpoints, timeout=_CLIENT_SECONDS)

    def leader(self) -> Member:
        """Wait until there is a leader, and return it."""
        return self._request("leader")[0]

    def kill_leader(self) -> Member:
        """Kill the leader and return it, without waiting for the election."""
        leader = self.leader()
        self.kill(leader)
        return leader

    def kill(self, member: Member) -> None:
        """Kill all of a member's processes with SIGKILL."""
        self._request("kill", self._name_of(member))

    def restart(self, member: Member) -> None:
        """Restart a member with its existing data.

        If a majority of members are then running, wait for the restarted member to become ready.
        """
        self._request("restart", self._name_of(member))

    def pause(self, member: Member) -> None:
        """Suspend a member with SIGSTOP. Its connections remain open, but it stops responding."""
        self._request("pause", self._name_of(member))

    def resume(self, member: Member) -> None:
        """Resume a paused member."""
        self._request("resume", self._name_of(member))

    def _name_of(self, member: Member) -> str:
        if member not in self.members:
            raise InvalidArgument(field="member", value=member, limit="one of cluster.members")
        return member.name

    def _running(self) -> subprocess.Popen[bytes]:
        if self._keeper is None:
            raise ClusterError("the cluster is not running: use it in a with statement")
        return self._keeper

    def _request(self, action: Action, name: str = "") -> tuple[Member, ...]:
        keeper, line = self._running(), b""
        assert keeper.stdin is not None
        assert keeper.stdout is not None
        with self._mutex, contextlib.suppress(BrokenPipeError):
            keeper.stdin.write(msgspec.json.encode(Command(action, name)) + b"\n")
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
