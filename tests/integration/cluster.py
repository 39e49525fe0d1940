"""Runs clusters for the integration tests, using real processes, sockets, files and signals."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

import psutil

from bench.systems.member import MemberProcess
from bench.systems.network import Machine
from tests.logs import drain_log_queue, whole_lines
from tests.ports import free_ports
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.config import Config, load_config
from zetcd.errors import Unhealthy, ZetcdError
from zetcd.runtime.files.runtime_directory import remove_runtime_dir
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import query_status

#: Timeout, in seconds, for any condition that a test waits for.
PATIENCE_SECONDS = 60.0
#: Number of characters to show from the end of each node's log when a test fails.
_LOG_TAIL_MAX = 8_000
#: Number of attempts to query a running supervisor's status, since it may respond slowly on a busy machine.
_STATUS_ATTEMPTS = 4


def has_ended(process: psutil.Process) -> bool:
    """Return whether a process has exited, even if it has not been reaped yet.

    The status of a multithreaded process only reflects its main thread, which may exit before the others. The process's
    files, locks and sockets remain open until its last thread has exited.
    """
    try:
        if not process.is_running():
            return True
        return process.status() == psutil.STATUS_ZOMBIE and process.num_threads() <= 1
    except psutil.NoSuchProcess:
        return True


class Node:
    """A test member, with its configuration, its directory and (while running) its supervisor process."""

    def __init__(
        self, name: str, directory: Path, ports: Sequence[int], machine: Machine | None = None
    ) -> None:
        #: The machine that the node runs on, or None to use the test's own loopback interface.
        self.machine = machine
        self.host = machine.address if machine else "127.0.0.1"
        self.name = name
        self.directory = directory
        self.client_port, self.peer_port, self.native_port = ports
        self.peer_scheme = "tcp"
        self.process: MemberProcess | None = None
        self._is_starting = False
        #: Environment variables for the node's processes, in addition to those inherited from the tests.
        self.environment: Mapping[str, str] = {}
        #: Environment variables for every process on the node's machine, such as clock settings.
        self.machine_environment: Mapping[str, str] = {}
        self.log_path = directory / "log"
        self.config_path = directory / "config.toml"

    @property
    def endpoint(self) -> str:
        return f"tcp://{self.host}:{self.native_port}"

    @property
    def peer_url(self) -> str:
        return f"{self.peer_scheme}://{self.host}:{self.peer_port}"

    @property
    def clear_clients_setting(self) -> str:
        """The configuration line that allows the test's native clients to connect from another machine."""
        return "allow-clear-native-clients = true\n" if self.machine else ""

    @property
    def data_dir(self) -> Path:
        return self.directory / "data"

    @property
    def config(self) -> Config:
        return load_config(self.config_path)

    @property
    def is_running(self) -> bool:
        return self.process is not None

    def write_config(self, initial_cluster: str = "", extra: str = "") -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.config_path.write_text(
            f"""
name = "{self.name}"
data-dir = "{self.data_dir}"
listen-peer-urls = ["{self.peer_url}"]
listen-native-client-urls = ["{self.endpoint}"]
listen-client-urls = ["http://{self.host}:{self.client_port}"]
initial-cluster = "{initial_cluster}"
{self.clear_clients_setting}{extra}
"""
        )

    # --- lifecycle ----------------------------------------------------------------------------

    def start(self) -> None:
        """Start the supervisor without waiting for it to become ready."""
        self._supervise([sys.executable, "-m", "zetcd"], self.environment)

    def _supervise(self, zetcd: Sequence[str], variables: Mapping[str, str]) -> None:
        assert self.process is None
        self._is_starting = True
        command = [*zetcd, "supervise", self.config_path]
        environment = {**os.environ, **self.machine_environment, **variables}
        with self.on_machine():
            self.process = MemberProcess(
                command, self.log_path, environment=environment, has_own_session=True
            )

    def on_machine(self) -> contextlib.AbstractContextManager[None]:
        """Return a context manager inside which processes and sockets are created on the node's machine."""
        return self.machine.entered() if self.machine else contextlib.nullcontext()

    def start_serving(self) -> None:
        """Start the node and wait until it serves linearizable reads."""
        self.start()
        wait_until(self.is_serving, f"{self.name} serves")

    def run_refused(self) -> tuple[int, str]:
        """Run a supervisor that is expected to refuse to start, and return its exit code and output."""
        command = [sys.executable, "-m", "zetcd", "supervise", str(self.config_path)]
        done = subprocess.run(
            command, capture_output=True, check=False, timeout=PATIENCE_SECONDS, text=True
        )
        return done.returncode, done.stdout + done.stderr

    def processes(self) -> list[psutil.Process]:
        """Return the supervisor and all of its descendant processes."""
        assert self.process is not None
        return self.process.tree()

    def kill(self) -> None:
        """Send SIGKILL to the supervisor and wait until all of the node's processes have exited."""
        assert self.process is not None
        processes = self.processes()
        self.process.end(signal.SIGKILL)
        self.process = None
        self._assert_gone(processes)

    def stop(self) -> int:
        """Send SIGTERM to the supervisor and return its exit code."""
        assert self.process is not None
        processes = self.processes()
        self.process.send_signal(signal.SIGTERM)
        return self.wait_exit(processes)

    def wait_exit(self, processes: Sequence[psutil.Process]) -> int:
        """Wait for the supervisor and all ``processes`` to exit, and return the supervisor's exit code."""
        assert self.process is not None
        code = self.process.wait(timeout=PATIENCE_SECONDS)
        self.process = None
        self._assert_gone(processes)
        return code

    def _assert_gone(self, processes: Sequence[psutil.Process]) -> None:
        wait_until(lambda: all(map(has_ended, processes)), f"{self.name} leaves no orphan")

    # --- queries ------------------------------------------------------------------------------

    def _is_active(self) -> bool:
        """Return whether the supervisor is running and not paused."""
        process = self.process
        with contextlib.suppress(psutil.NoSuchProcess):
            inactive = (psutil.STATUS_STOPPED, psutil.STATUS_ZOMBIE)
            return process is not None and psutil.Process(process.pid).status() not in inactive
        return False

    def log(self) -> str:
        if (process := self.process) is not None:
            drain_log_queue(process.pid)
        return whole_lines(self.log_path) if self.log_path.exists() else ""

    def log_tail(self) -> str:
        return self.log()[-_LOG_TAIL_MAX:]

    def status(self) -> NodeStatus | None:
        """Return the status that the supervisor reports, or None if it does not respond."""
        config = self.config
        for _ in range(_STATUS_ATTEMPTS):
            if (status := query_status(config).status) is not None or not self._is_active():
                break
        return status

    def wait_settled(self) -> None:
        """Wait until all actors have started and the store uses the current format.

        A node begins serving requests before it reaches this point.
        """

        def is_settled() -> bool:
            self.assert_running()
            status = self.status()
            return (
                status is not None
                and status.state == "ready"
                and status.fact("apply", "checksums") == "true"
            )

        wait_until(is_settled, f"{self.name} has finished starting")

    def actor(self, name: str) -> ActorStatus:
        """Return the status of an actor, such as ``raft-0``. If the actor does not exist, the status has no pid."""
        status = self.status()
        found = [each for each in status.actors if each.actor == name] if status else []
        return found[0] if found else ActorStatus(name)

    def actors(self) -> dict[str, int]:
        """Return the pids of all actors, by name."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while (status := self.status()) is None:
            assert time.monotonic() < deadline, f"{self.name} does not answer"
            time.sleep(0.02)
        return {each.actor: each.pid for each in status.actors}

    def kill_actor(self, name: str) -> int:
        """Send SIGKILL to an actor and return the pid of the killed process."""
        pid = self.actor(name).pid
        assert pid, f"{name} of {self.name} is not running:\n{self.log_tail()}"
        os.kill(pid, signal.SIGKILL)
        return pid

    def wait_actor_back(self, name: str, old_pid: int) -> None:
        """Wait until the actor ``name`` has restarted and both it and the node are ready."""

        def is_back() -> bool:
            self.assert_running()
            status = self.status()
            actor = self.actor(name)
            is_new = actor.pid not in (0, old_pid) and actor.state == "ready"
            return is_new and status is not None and status.state == "ready"

        wait_until(is_back, f"{name} of {self.name} is back")

    def assert_running(self) -> None:
        assert self.process is not None
        code = self.process.poll()
        assert code is None, f"{self.name} ended with {code}:\n{self.log_tail()}"

    def is_serving(self) -> bool:
        """Return whether the node can serve a linearizable read, and its other gateways have bound their ports."""
        self.assert_running()
        try:
            with Client(self.endpoint, timeout=2.0) as client:
                client.get(b"health")
        except ZetcdError:
            return False
        self._is_starting = self._is_starting and self._has_starting_gateway()
        return not self._is_starting

    def _has_starting_gateway(self) -> bool:
        # A test may have broken the configuration file or stopped the supervisor.
        with contextlib.suppress(ZetcdError, OSError):
            if self._is_active() and (status := query_status(self.config).status):
                return any(
                    "gateway" in each.actor and each.state == "starting" for each in status.actors
                )
        return False

    def leadership(self) -> tuple[int, int, int] | None:
        """Return (member id, leader id, term), or None if the node does not respond."""
        try:
            with Client(self.endpoint, timeout=2.0) as client:
                status = client.status()
                return client.member_id, status.leader, status.raft_term
        except ZetcdError:
            return None


class Cluster:
    """A context manager that runs several nodes, on loopback or on ``machines``, and kills them on exit."""

    node_type = Node

    def __init__(
        self,
        directory: Path,
        size: int = 3,
        extra: str = "",
        extra_of: Mapping[int, str] | None = None,
        peer_scheme: str = "tcp",
        *,
        machines: Sequence[Machine] = (),
    ) -> None:
        """Write the configuration files, adding ``extra`` for all nodes and ``extra_of`` for specific nodes."""
        ports = free_ports(3 * size)
        self.nodes = [
            self.node_type(f"node{each}", directory / f"node{each}", ports[3 * each : 3 * each + 3])
            for each in range(size)
        ]
        for node in self.nodes:
            node.peer_scheme = peer_scheme
        for node, machine in zip(self.nodes, machines, strict=False):
            node.machine, node.host = machine, machine.address
        initial_cluster = ",".join(f"{node.name}={node.peer_url}" for node in self.nodes)
        for number, node in enumerate(self.nodes):
            node.write_config(initial_cluster, extra + (extra_of or {}).get(number, ""))

    def __enter__(self) -> Self:
        try:
            for node in self.nodes:
                node.start()
            self.wait_serving()
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._end()

    def _end(self) -> None:
        self.kill_all()
        for node in self.nodes:
            # The runtime directory is outside the test's directory if the socket paths would otherwise be too long.
            # Ignore errors, because a test may have broken the configuration file.
            with contextlib.suppress(ZetcdError, OSError):
                remove_runtime_dir(Path(node.config.runtime_dir))

    def kill_all(self) -> None:
        """Send SIGKILL to all supervisors, and only then wait for them to exit."""
        for node in self.running:
            assert node.process is not None
            node.process.kill()
        for node in self.running:
            node.kill()

    @property
    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.is_running]

    @property
    def endpoints(self) -> list[str]:
        return [node.endpoint for node in self.nodes]

    def endpoints_from(self, first: Node) -> list[str]:
        """Return all endpoints, starting with the node ``first``. Clients try endpoints in order."""
        return [first.endpoint, *(node.endpoint for node in self.nodes if node is not first)]

    def wait_serving(self) -> None:
        """Wait until every running node serves linearizable reads."""
        for node in self.running:
            wait_until(node.is_serving, f"{node.name} serves")

    def leader_and_term(self) -> tuple[Node, int]:
        """Wait until all running nodes agree on the leader and the term, and return both."""
        found: list[tuple[Node, int]] = []

        def agree() -> bool:
            answers = [(node, node.leadership()) for node in self.running]
            known = [(node, answer) for node, answer in answers if answer is not None]
            views = {(leader, term) for _, (_, leader, term) in known}
            found[:] = [(node, term) for node, (own, leader, term) in known if own == leader]
            return len(known) == len(answers) and len(views) == 1 and len(found) == 1

        wait_until(agree, "the nodes agree on a leader")
        return found[0]

    def leader(self) -> Node:
        return self.leader_and_term()[0]

    def followers(self) -> list[Node]:
        leader = self.leader()
        return [node for node in self.running if node is not leader]

    def move_leader(self, target: Node) -> None:
        """Transfer leadership to ``target`` and wait until it is the leader."""

        def moved() -> bool:
            leader = self.leader()
            if leader is target:
                return True
            with contextlib.suppress(ZetcdError), Client(leader.endpoint, timeout=3.0) as client:
                client.move_leader(target.config.member_id())
            return False

        wait_until(moved, f"{target.name} leads")


def hashes_at(cluster: Cluster, revision: int) -> list[int | None]:
    """Return each running member's history hash at ``revision``, or None for a member that is still behind."""

    def hash_of(node: Node) -> int | None:
        try:
            with Client(node.endpoint, timeout=5.0) as client:
                return client.hash_kv(revision).hash
        except ZetcdError:
            return None

    return [hash_of(node) for node in cluster.running]


def assert_same_history(cluster: Cluster) -> None:
    """Assert that all running members converge on the same history hash."""
    with Client(cluster.endpoints, timeout=10.0) as client:
        revision = client.get(b"health").header.revision
    wait_until(
        lambda: None not in hashes_at(cluster, revision), f"every member has revision {revision}"
    )
    assert len(set(hashes_at(cluster, revision))) == 1


def assert_refuses_reads(client: Client, reason: str, *, serializable: bool = False) -> None:
    """Assert that reads keep failing until one is rejected with ``reason``. Earlier reads may time out."""

    def is_refused() -> bool:
        try:
            client.get(b"k", serializable=serializable, timeout=2.0)
        except ZetcdError as error:
            return isinstance(error, Unhealthy) and reason in str(error)
        raise AssertionError("the member has answered a read")

    wait_until(is_refused, f"a refusal that says {reason!r}")


@contextlib.contextmanager
def client_of(cluster: Cluster, timeout: float = 10.0) -> Iterator[Client]:
    """Yield a client that uses all of the cluster's endpoints."""
    with Client(cluster.endpoints, timeout=timeout) as client:
        yield client
