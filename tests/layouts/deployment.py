"""Starts one system in a layout: its members, their devices and their containers."""

from __future__ import annotations

import base64
import http.client
import json
import os
import re
import socket
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

from bench.drivers import MemberView
from bench.guard import Directory
from bench.peers.build import build_program
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.device import Device
from bench.systems.etcd import etcd_cluster
from bench.systems.member import Member
from bench.systems.zetcd import zetcd_cluster
from tests.kubernetes.rig.cgroups import remove_cgroup
from tests.layouts.layout import Layout
from tests.layouts.verdict import ETCD
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

PATIENCE_SECONDS = 180
#: Every system has its own network namespace, so all use the same ports.
_BASE_PORT = 12_000
_BEHIND_MIB = 90
_WRITERS = 4
_OOM_FILES = ("memory.oom_control", "memory.events")
_CONTAINER_BYTES = 512 << 20
_ENTER = 'echo $$ >"$0/cgroup.procs" && mount -t tmpfs -o size=64m shm /dev/shm && exec "$@"'


class Deployment(Cluster):
    """A cluster of either system, which is controlled through the JSON API."""

    def __init__(self, system: str, layout: Layout, logs: Path, stack: ExitStack) -> None:
        """Prepare the members. Closing ``stack`` removes everything except their logs."""
        # With a short path, the members keep their sockets in their data directories, as they do in production.
        directory = Directory("layout", Path(tempfile.gettempdir()))
        stack.callback(directory.remove)
        if system == ETCD:
            made = etcd_cluster(build_program("etcd"), directory, _BASE_PORT, members=layout.size)
        else:
            made = zetcd_cluster(directory, _BASE_PORT, layout.size)
        super().__init__(system, [each.plan for each in made.members], directory)
        self.layout = layout
        self._cgroups: list[Path] = []
        if layout.store == "disk":
            for file in directory.path.glob("*/config.toml"):
                file.write_text(f'{file.read_text()}\n[apply]\nstore-location = "disk"\n')
        self.devices = [self._mount(self.members[each], stack) for each in layout.impaired]
        for member in self.members:
            member.log = logs / member.log.name
            if layout.store == "container":
                self._cgroups.append(_cgroup(member, stack))
                _wrap(member, "unshare", "--mount", "sh", "-c", _ENTER, str(self._cgroups[-1]))
            stack.callback(member.stop, 0)
        for device in self.devices:
            stack.callback(device.heal)

    def _mount(self, member: Member, stack: ExitStack) -> Device:
        home = member.plan.data_dir.parent
        configs = {file: file.read_text() for file in home.glob("*.toml")}
        patience = self.layout.seconds + PATIENCE_SECONDS
        device = stack.enter_context(Device(home, patience_seconds=patience))
        for file, text in configs.items():
            file.write_text(text)
        return device

    def start(self, environment: dict[str, str]) -> None:
        """Start the members, and stop the last one again if it is to be down or behind."""
        for member in self.members:
            _wrap(member, "env", *(f"{name}={value}" for name, value in environment.items()))
            member.start()
        self.wait_serving()
        self.let_lead(0, PATIENCE_SECONDS)
        if self.layout.members in ("one-down", "one-behind"):
            self.members[-1].stop(PATIENCE_SECONDS)
        if self.layout.members == "one-behind":
            self._advance_log()
        if self.layout.store != "container" and self.stores() not in ("", self.layout.store):
            raise ClusterFailed(f"the store's location is {self.stores()}, not {self.layout.store}")

    def _advance_log(self) -> None:
        def write(_: int) -> None:
            self.wait(lambda: _grow_log(client), "the log grows", PATIENCE_SECONDS)

        url = self.native[0] if self.native else f"http://{self.endpoints[0]}"
        with Client(url, timeout=30) as client, ThreadPoolExecutor(_WRITERS) as pool:
            list(pool.map(write, range(_BEHIND_MIB)))

    def oom_kills(self) -> int:
        """Return how many processes the kernel has killed for exceeding a container's memory limit."""
        files = (path / name for path in self._cgroups for name in _OOM_FILES)
        text = "".join(each.read_text() for each in files if each.exists())
        return sum(map(int, re.findall(r"oom_kill (\d+)", text)))

    def bring_back(self) -> None:
        """Start the member that is behind, and return when it opens its peer port, before it can catch up."""
        self.members[-1].start()
        host, port = self.endpoints[-1].split(":")
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            with suppress(ConnectionError), socket.create_connection((host, int(port) + 1)):
                return
            time.sleep(0.01)
        raise ClusterFailed(f"the member did not return:\n{self.members[-1].log_tail()}")

    def running(self) -> list[int]:
        return [number for number, member in enumerate(self.members) if member.pid]

    def wait_serving(self) -> None:
        for number in self.running():
            self.insist(number, "kv/put", key=b"serving")

    def view(self) -> list[MemberView]:
        statuses = {self.endpoints[n]: self.call(n, "maintenance/status") for n in self.running()}
        return [
            MemberView(at, "", each.get("header", {}).get("member_id", ""), each.get("leader", ""))
            for at, each in statuses.items()
        ]

    def hand_over(self, view: list[MemberView], number: int) -> None:
        for asked, each in enumerate(view):
            if each.leader == each.member_id:
                self.call(asked, "maintenance/transfer-leadership", targetID=view[number].member_id)

    def stores(self) -> str:
        """Return where the members keep their stores, or "" for etcd."""
        pages = b"".join(self._request(each, "GET", "/metrics") for each in self.running())
        places = enumerate(("disk", "memory"))
        return " and ".join(
            name for n, name in places if b"\nzetcd_store_in_memory %d" % n in pages
        )

    def call(self, number: int, path: str, **fields: object) -> dict:
        """Return a member's response, which is empty if the call failed."""
        body = json.dumps(fields, default=lambda value: base64.b64encode(value).decode())
        return json.loads(self._request(number, "POST", f"/v3/{path}", body) or "{}")

    def insist(self, number: int, path: str, **fields: object) -> dict:
        """Repeat a call until it succeeds."""
        response = {}

        def succeeds() -> bool:
            response.update(self.call(number, path, **fields))
            return bool(response)

        self.wait(succeeds, f"member {number} answers {path}", PATIENCE_SECONDS)
        return response

    def _request(self, number: int, method: str, path: str, body: str | None = None) -> bytes:
        connection = http.client.HTTPConnection(self.endpoints[number], timeout=10)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request(method, path, body, {"Content-Type": "application/json"})
            if (response := connection.getresponse()).status == http.HTTPStatus.OK:
                return response.read()
        return b""


def _grow_log(client: Client) -> bool:
    """Add 1 MiB to the log. It is in the branch that is not taken, so the store stays small and stays where it is."""
    small, large = PutRequest(b"filler", b""), PutRequest(b"filler", os.urandom(1 << 20))
    try:
        client.call(TxnRequest(success=(small,), failure=(large,)), TxnResponse)
    except ZetcdError:
        return False
    return True


def _wrap(member: Member, *prefix: str) -> None:
    member.plan = replace(member.plan, command=(*prefix, *member.plan.command))


def _cgroup(member: Member, stack: ExitStack) -> Path:
    """Create a memory cgroup below this process's own, and return its path."""
    own = dict(
        each.split(":", 2)[1:] for each in Path("/proc/self/cgroup").read_text().splitlines()
    )
    controller = "memory" if "memory" in own else ""
    name = f"zetcd-layout-{os.getpid()}-{member.plan.name}"
    path = Path(f"/sys/fs/cgroup/{controller}{own[controller]}/{name}")
    path.mkdir()
    stack.callback(remove_cgroup, path)
    limit = path / ("memory.limit_in_bytes" if controller else "memory.max")
    limit.write_text(str(_CONTAINER_BYTES))
    return path
