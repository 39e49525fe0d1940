"""Starts, stops and queries one real member, on the disk, machine and memory that a test gives it."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import psutil

from bench.systems.device import Device
from bench.systems.member import MemberProcess
from bench.systems.namespaces import in_cgroups
from bench.systems.network import Machine, Network
from bench.systems.slow_disk import SlowDisk
from tests.logs import drain_log_queue, whole_lines
from tests.rig.cgroups import Cgroup, memory_cgroup
from tests.rig.systems import TREE
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client
from zetcd.config import Config, load_config
from zetcd.errors import ZetcdError
from zetcd.runtime.files.runtime_directory import remove_runtime_dir
from zetcd.runtime.files.served import record_path
from zetcd.runtime.lmdb.memory_directory import remove_orphans
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import query_status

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
    """A member of zetcd or etcd, with its configuration, its directory and (while running) its top-level process.

    The queries about actors work only for zetcd.
    """

    def __init__(
        self, name: str, directory: Path, ports: Sequence[int], machine: Machine | None = None
    ) -> None:
        #: The machine that the node runs on, or None to use the test's own loopback interface.
        self.machine = machine
        self.host = machine.address if machine else "127.0.0.1"
        self.name = name
        #: The node's position in its cluster.
        self.number = 0
        #: What the next start runs.
        self.system = TREE
        #: A command prefix for the next start, such as ``strace``.
        self.prefix: Sequence[str] = ()
        #: Top-level lines and sections that are added to every configuration that `write_config` writes.
        self.parameters, self.settings = "", ""
        #: Another address of the node's machine, at which its proxies listen.
        self.proxy_host = ""
        #: The port that the configuration gives to snapshots, or 0 if they share the peer port.
        self.snapshot_port = 0
        #: If set, the machine of a killed node sends no packets, not even TCP resets, until the node starts again.
        self.vanishes_from: Network | None = None
        self.directory = directory
        self.client_port, self.peer_port, self.native_port = ports
        self.client_scheme, self.peer_scheme = "http", "tcp"
        self.process: MemberProcess | None = None
        self.is_frozen = False
        self._is_starting = False
        #: Environment variables for the node's processes, in addition to those inherited from the tests.
        self.environment: Mapping[str, str] = {}
        #: Environment variables for every process on the node's machine, such as clock settings.
        self.machine_environment: Mapping[str, str] = {}
        self.data_dir = directory / "data"
        self.log_path = directory / "log"
        self.config_path = directory / "config.toml"
        self.device: Device | None = None
        self.cgroup: Cgroup | None = None
        self.slow_disk: SlowDisk | None = None
        self._hardware: list[str] = []
        self._resources = contextlib.ExitStack()

    @property
    def endpoint(self) -> str:
        """The URL at which zetcd's own client reaches the node."""
        return self.client_url if self.system.etcd else f"tcp://{self.host}:{self.native_port}"

    @property
    def client_url(self) -> str:
        return f"{self.client_scheme}://{self.host}:{self.client_port}"

    @property
    def peer_url(self) -> str:
        return f"{self.peer_scheme}://{self.host}:{self.peer_port}"

    @property
    def advertised_url(self) -> str:
        """The URL at which the other members reach the node."""
        return self.peer_url.replace(self.host, self.proxy_host or self.host)

    @property
    def config(self) -> Config:
        return load_config(self.config_path)

    @property
    def is_running(self) -> bool:
        return self.process is not None

    @property
    def has_ended(self) -> bool:
        """Whether the node has exited on its own or is not started."""
        return self.process is None or self.process.poll() is not None

    def write_config(self, initial_cluster: str = "", extra: str = "") -> None:
        """Write the configuration. etcd receives its top-level lines and the clients' certificates as flags."""
        self.directory.mkdir(parents=True, exist_ok=True)
        own = self.parameters + ("allow-clear-native-clients = true\n" if self.machine else "")
        if self.proxy_host:
            own += f'initial-advertise-peer-urls = ["{self.advertised_url}"]\n'
        self.config_path.write_text(
            f"""
name = "{self.name}"
data-dir = "{self.data_dir}"
listen-peer-urls = ["{self.peer_url}"]
listen-native-client-urls = ["{self.endpoint}"]
listen-client-urls = ["{self.client_url}"]
initial-cluster = "{initial_cluster}"
{own}{extra}
{self.settings}"""
        )

    # --- where it runs; call these before the configuration is written ------------------------

    def place(self, machine: Machine) -> None:
        """Run the node in a network namespace."""
        self.machine, self.host = machine, machine.address

    def mount(self, file_system: str = "ext4", **options: float) -> Device:
        """Put the data directory on a block device of its own."""
        mounted = member_device(self.directory, file_system, **options)
        self.device = self._resources.enter_context(mounted)
        self.data_dir = self.device.path / "data"
        return self.device

    def slow_syncs(self) -> SlowDisk:
        """Return the control of a delay, initially zero, that is added to each of the node's syncs."""
        if self.slow_disk is None:
            self.directory.mkdir(parents=True, exist_ok=True)
            self.slow_disk = SlowDisk(self.directory / "sync-delay")
            self._hardware += self.slow_disk.command()
        return self.slow_disk

    def limit_memory(self, limit_bytes: int, shared_bytes: int = 0) -> Cgroup:
        """Run the node in a memory cgroup. With ``shared_bytes``, it has its own ``/dev/shm``, as in a container."""
        self.cgroup = self._resources.enter_context(memory_cgroup(limit_bytes))
        self._hardware += in_cgroups([self.cgroup.path])
        if shared_bytes:
            script = f'mount -t tmpfs -o size={shared_bytes} shm /dev/shm && exec "$@"'
            self._hardware += ["unshare", "--mount", "sh", "-c", script, "sh"]
        return self.cgroup

    def close(self) -> None:
        """Kill the node, and remove its device, its cgroup and its runtime directory."""
        with self._resources:
            if self.is_running:
                self.kill()
            # The runtime directory is outside the test's directory if the socket paths would otherwise be too long.
            # Ignore errors, because a test may have broken the configuration file.
            with contextlib.suppress(ZetcdError, OSError):
                remove_runtime_dir(Path(self.config.runtime_dir))

    # --- lifecycle ----------------------------------------------------------------------------

    def start(self) -> None:
        """Start the node without waiting for it to become ready."""
        assert self.process is None
        self._is_starting, self.is_frozen = not self.system.etcd, False
        command = [*self._hardware, *self.prefix, *self.system.command(self.config_path)]
        variables = {**self.machine_environment, **self.system.environment, **self.environment}
        if self.vanishes_from:
            self.vanishes_from.rejoin(self.machine)
        with self.on_machine():
            self.process = MemberProcess(
                command, self.log_path, environment=os.environ | variables, has_own_session=True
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
        if self.vanishes_from:
            self.vanishes_from.isolate(self.machine)
        if self.is_frozen:
            signal_all(processes, signal.SIGKILL)
        self.process.end(signal.SIGKILL)
        self.process = None
        self._assert_gone(processes)

    def stop(self) -> int:
        """Send SIGTERM to the supervisor and return its exit code."""
        assert self.process is not None
        processes = self.processes()
        self.process.send_signal(signal.SIGTERM)
        return self.wait_exit(processes)

    def freeze(self) -> None:
        """Suspend all of the node's processes, as when its virtual machine is paused."""
        signal_all(self.processes(), signal.SIGSTOP)
        self.is_frozen = True

    def thaw(self) -> None:
        signal_all(self.processes(), signal.SIGCONT)
        self.is_frozen = False

    def wipe(self) -> None:
        """Replace the disk of a node that is not running with an empty one, and let the node start on it."""
        shutil.rmtree(self.data_dir, ignore_errors=True)
        record_path(self.config_path).unlink(missing_ok=True)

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

    def attempt[Result](
        self, call: Callable[[Client], Result], seconds: float = 2.0
    ) -> Result | None:
        """Return the result of ``call`` with a new client of this node, or None if a request fails."""
        with contextlib.suppress(ZetcdError), Client(self.endpoint, timeout=seconds) as client:
            return call(client)
        return None

    def is_serving(self) -> bool:
        """Return whether the node can serve a linearizable read, and its other gateways have bound their ports."""
        self.assert_running()
        if self.attempt(lambda client: client.get(b"health")) is None:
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

    def member_id(self) -> int:
        if self.system.etcd:
            return wait_until(self.leadership, f"{self.name} responds")[0]
        return self.config.member_id()

    def leadership(self) -> tuple[int, int, int] | None:
        """Return (member id, leader id, term), or None if the node does not respond."""

        def ask(client: Client) -> tuple[int, int, int]:
            status = client.status()
            return client.member_id, status.leader, status.raft_term

        return self.attempt(ask)


@contextlib.contextmanager
def member_device(directory: Path, file_system: str, **options: float) -> Iterator[Device]:
    """Mount a device at ``directory/disk``. On exit, copy its ``log`` file to ``directory``."""
    with Device(directory / "disk", file_system, **options) as device:
        try:
            yield device
        finally:
            remove_orphans(abandoned=device.path)
            with contextlib.suppress(OSError):
                (directory / "log").write_bytes((device.path / "log").read_bytes())


def kill_processes(nodes: Iterable[Node]) -> list[psutil.Process]:
    """Send SIGKILL to every process of the members, and return the processes without waiting for them."""
    processes = [each for node in nodes if node.is_running for each in node.processes()]
    signal_all(processes, signal.SIGKILL)
    return processes


def lose_power(*machines: tuple[Node, Device]) -> None:
    """Cut the power to all given members at once, losing unflushed data and any in-memory store."""
    for _, device in machines:
        device.stall()
    processes = kill_processes(node for node, _ in machines)
    for _, device in machines:
        device.cut_power()
    for node, device in machines:
        if node.is_running:
            node.wait_exit(processes)
        device.remount()
        remove_orphans(abandoned=device.path)


def signal_all(processes: Iterable[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.send_signal(number)
