"""Runs a cluster on the local machine, for experiments and tests.

How it works
    This process imports all modules once and then forks the nodes. Each node runs its own supervisor, just as with
    `zetcd supervise`. This process monitors the nodes but never restarts them. If the user kills a node, it is shown as
    down, along with the command to restart it. A node restarted with that command rejoins the cluster and is shut down
    with the other nodes.

    Given a base port P, node i serves the etcd API on port P+10·i, and uses the next two ports for peer traffic and the
    native protocol. Its configuration is stored in ``<dir>/node<i>/config.toml`` and its data in
    ``<dir>/node<i>/data``. Logs go to ``<dir>/node<i>/log`` when running in a terminal or with ``--demo``, and to
    standard error otherwise.

Invariant: no child outlives this process, even if this process is killed with SIGKILL (see PDEATHSIG).
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import select
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Final

import click
import psutil

from zetcd.commands.local_view import LocalView, view_for
from zetcd.commands.status import local_configs
from zetcd.commands.supervise import ACTORS, ActorProgram, supervise
from zetcd.common.presence import exists, matching
from zetcd.config import Config
from zetcd.config.loading import parse_toml, read_text
from zetcd.config.rules import value_text
from zetcd.errors import ConfigError, ExitCode, Problem, ZetcdError, require_asserts
from zetcd.runtime.files.remembered import replace_durably
from zetcd.runtime.processes.process import (
    die_with_parent,
    process_age_seconds,
    set_process_name,
    sibling_command,
)
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals
from zetcd.supervision.status_query import NodeReply, query_status

#: With this base port, node 0 listens for peers on port 2381 and for native clients on port 2382, the default native
#: port.
BASE_PORT_DEFAULT: Final = 2380
_PORTS_PER_NODE: Final = 10
_HOST: Final = "127.0.0.1"
#: How often the nodes are polled during startup.
_START_POLL_SECONDS: Final = 0.05
#: How often the nodes are polled after startup.
_POLL_SECONDS: Final = 1.0
#: A node that does not respond within this timeout is shown with "no reply", so that it does not hold up polling of
#: the other nodes.
_QUERY_SECONDS: Final = 0.3
#: Extra time that the nodes are given to exit, on top of the drain timeout, before they are killed.
_STOP_TIMEOUT_SECONDS: Final = 3.0


@dataclasses.dataclass(frozen=True, slots=True)
class LocalOptions:
    """Options for `zetcd local`."""

    nodes: int = 1
    #: The cluster directory, or None to use a temporary directory that is removed on exit.
    directory: Path | None = None
    base_port: int = BASE_PORT_DEFAULT
    #: A callback to run once the cluster is healthy. It is passed the nodes' native client URLs and a function for
    #: printing a line.
    demo: Callable[[list[str], Callable[[str], None]], None] | None = None
    program: ActorProgram = ACTORS
    console: str = "read"


class LocalNode:
    """Tracks a local node's configuration and, while it is running, its child process."""

    def __init__(self, config: Config, file: Path) -> None:
        """Initialize the node without starting it. ``file`` is the path of its configuration file."""
        self.config = config
        self.file = file
        #: The process id, or 0 if the node is not currently running as a child of this process.
        self.pid = 0
        self.exit_code: int | None = None

    @property
    def log_file(self) -> Path:
        """The node's log file in interactive mode."""
        return self.file.parent / "log"

    def start(self, program: ActorProgram, log_file: Path | None) -> None:
        """Fork the node, redirecting its output to ``log_file`` if one is given."""
        parent = os.getpid()
        self.pid = os.fork()
        if self.pid == 0:
            self._run(program, parent, log_file)

    def _run(self, program: ActorProgram, parent: int, log_file: Path | None) -> None:
        code = int(ExitCode.FAILED)
        try:
            die_with_parent(parent)
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            if log_file is not None:
                file = os.open(log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
                os.dup2(file, 1)
                os.dup2(file, 2)
                os.close(file)
            # Ctrl-C signals the whole process group, but only the parent should stop the nodes.
            code = int(supervise(self.config, program=program, ignores_interrupt=True))
        except Exception:  # noqa: BLE001 - the exit below would discard it
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)

    def reap(self) -> bool:
        """Reap the node's process if it has exited, and return whether it was reaped."""
        if not self.pid:
            return False
        pid, status = os.waitpid(self.pid, os.WNOHANG)
        if pid == 0:
            return False
        self.pid = 0
        self.exit_code = os.waitstatus_to_exitcode(status)
        return True

    def start_command(self) -> str:
        """Return the command that restarts the node."""
        return shlex.join([sibling_command("zetcd"), "supervise", str(self.file)])


def node_config(number: int, options: LocalOptions, directory: Path) -> Config:
    """Build the configuration to write for node ``number``."""

    def url(node: int, offset: int, scheme: str = "tcp") -> str:
        return f"{scheme}://{_HOST}:{options.base_port + _PORTS_PER_NODE * node + offset}"

    members = ",".join(f"node{each}={url(each, 1)}" for each in range(options.nodes))
    own = url(number, 0, "http")
    return Config(
        name=f"node{number}",
        data_dir=str(directory / f"node{number}" / "data"),
        listen_client_urls=(own,),
        console=options.console,
        listen_peer_urls=(url(number, 1),),
        listen_native_client_urls=(url(number, 2),),
        initial_cluster=members,
        log_format="console",
    )


def prepare(options: LocalOptions, directory: Path) -> list[LocalNode]:
    """Write the nodes' configuration files, or load the ones left by a previous run.

    Raises:
        ConfigError: the directory contains a cluster with a different size or different ports, or a configuration file
            has been edited and is no longer valid.
    """
    written = matching(directory, "node*/config.toml")
    if not written:
        for number in range(options.nodes):
            home = directory / f"node{number}"
            home.mkdir(mode=0o700, parents=True, exist_ok=True)
            config = node_config(number, options, directory)
            (home / "config.toml").write_text(config.to_toml(), encoding="utf-8")
    elif len(written) != options.nodes:
        fix = f"use --nodes {len(written)} or a different --dir"
        problem = Problem(
            "--nodes",
            str(options.nodes),
            f"{directory} already contains a cluster of a different size",
            fix,
        )
        raise ConfigError(problems=[problem], source=str(directory))
    for file in written:
        _point_at_own_data(file)
    configs = local_configs(directory)
    _check_base_port(configs[0], options, directory)
    return [LocalNode(each, directory / each.name / "config.toml") for each in configs]


def _point_at_own_data(file: Path) -> None:
    """Correct ``data-dir`` in a node's file if the cluster's directory has been copied or moved.

    The path must be absolute, because `zetcd supervise` and `zetcd status` read the file from any directory.
    """
    own = file.with_name("data")
    try:
        text = read_text(file)
        line = re.search(rf'(?m)^data-dir = ".*/{re.escape(file.parent.name)}/data"', text)
        if line and _is_former_place(Path(str(parse_toml(line[0])["data-dir"])), own):
            corrected = f"data-dir = {value_text(str(own))}"
            replace_durably(file, text.replace(line[0], corrected).encode())
            click.echo(f"{file}: replaced {line[0]} with {corrected}", err=True)
    except (OSError, ValueError) as error:
        mend = "correct the file or its permissions, or use a different --dir"
        raise ConfigError(problems=[Problem("file", str(file), str(error), mend)]) from error


def _is_former_place(named: Path, own: Path) -> bool:
    """Return whether ``named`` is gone or is the original's. Data without a node's file was put there on purpose."""
    if named.resolve() == own.resolve():
        return False
    try:
        return not exists(named) or exists(named.with_name("config.toml"))
    except PermissionError:
        # The original may belong to another user.
        return exists(own)


def _check_base_port(config: Config, options: LocalOptions, directory: Path) -> None:
    expected = node_config(0, options, directory)
    if config.listen_native_client_urls != expected.listen_native_client_urls:
        found = ", ".join(config.listen_native_client_urls)
        fix = "use the original --base-port or a different --dir"
        why = f"the cluster in {directory} is configured to listen on {found}"
        raise ConfigError(problems=[Problem("--base-port", str(options.base_port), why, fix)])


class LocalCluster:
    """The main loop of `zetcd local`."""

    def __init__(self, nodes: list[LocalNode], view: LocalView, options: LocalOptions) -> None:
        self._nodes = nodes
        self._view = view
        self._options = options
        self._logs_to_files = view.owns_terminal or options.demo is not None
        self._was_healthy = False
        self._replies: list[NodeReply] = []

    def run(self, signals: int) -> ExitCode:
        """Start the nodes, monitor them until a signal is received, and then stop them."""
        for node in self._nodes:
            node.start(self._options.program, node.log_file if self._logs_to_files else None)
        code = ExitCode.OK
        try:
            with self._view:
                while code is ExitCode.OK and not received_signals(signals):
                    code = self._poll()
                    seconds = _POLL_SECONDS if self._was_healthy else _START_POLL_SECONDS
                    select.select([signals], [], [], seconds)
        finally:
            self._stop(signals)
        return code

    def _poll(self) -> ExitCode:
        """Poll every node once. A result other than OK means that the cluster failed to start."""
        for node in self._nodes:
            if not node.reap():
                continue
            if not self._was_healthy:
                return self._report_failure(node)
            self._view.print_line(
                f"{node.config.name} exited with code {node.exit_code}; to restart it, run: {node.start_command()}"
            )
        self._replies = [query_status(node.config, _QUERY_SECONDS) for node in self._nodes]
        self._view.show(self._replies, time.monotonic())
        if not self._was_healthy and all(map(_is_ready, self._replies)):
            self._was_healthy = True
            return self._report_healthy()
        return ExitCode.OK

    def _report_failure(self, node: LocalNode) -> ExitCode:
        self._view.print_line(f"{node.config.name} failed to start: exit code {node.exit_code}")
        if self._logs_to_files:
            lines = node.log_file.read_text(errors="replace").splitlines()
            for line in lines[-5:]:
                self._view.print_line(f"  {line}")
        if node.exit_code == ExitCode.PORT_IN_USE:
            self._view.print_line(
                "Free the port, or start a new cluster with a different --base-port (BASE_PORT= for make run)."
            )
        known = {int(each): each for each in ExitCode}
        code = known.get(node.exit_code or 0, ExitCode.FAILED)
        return code if code is not ExitCode.OK else ExitCode.FAILED

    def _report_healthy(self) -> ExitCode:
        """Report that the cluster is healthy. A result other than OK means that the demo failed."""
        leader = next(
            (r.name for r in self._replies if r.status and r.status.role == "leader"), "?"
        )
        count = len(self._nodes)
        self._view.print_line(
            f"cluster is healthy: {count} node{'s' * (count > 1)}, leader {leader}"
        )
        self._view.print_line(f"  started in {process_age_seconds():.2f} s")
        urls = [url for n in self._nodes for url in n.config.advertise_native_client_urls]
        self._view.print_line(f"  endpoints {','.join(urls)}")
        if console_url := self._nodes[0].config.console_url():
            self._view.print_line(f"  console {console_url}")
        directory = self._nodes[0].file.parent.parent
        if self._logs_to_files:
            self._view.print_line(
                f"  logs {shlex.quote(str(directory))}/{'node*' if count > 1 else 'node0'}/log"
            )
        if self._options.demo is not None:
            try:
                self._options.demo(urls, self._view.print_line)
            except ZetcdError as error:
                self._view.print_line(f"the demo failed: {error}")
                return ExitCode.FAILED
        status = [sibling_command("zetcd"), "status", "--dir", str(directory)]
        self._view.print_line(f"  {shlex.join(status)}")
        self._view.print_line("Press Ctrl-C to stop the cluster.")
        return ExitCode.OK

    def _stop(self, signals: int) -> None:
        """Stop all nodes, including manually restarted ones, and kill any that do not exit in time."""
        self._view.print_line("stopping")
        drain = max(node.config.supervisor.drain_seconds for node in self._nodes)
        processes = [psutil.Process(node.pid) for node in self._nodes if node.pid]
        processes += self._restarted_supervisors()
        _send_all(processes, signal.SIGTERM)
        deadline = time.monotonic() + drain + _STOP_TIMEOUT_SECONDS
        while processes and time.monotonic() < deadline:
            _, processes = psutil.wait_procs(processes, timeout=0.05)
            processes = [process for process in processes if not _is_zombie(process)]
            if received_signals(signals):
                _send_all(processes, signal.SIGTERM)
        _send_all(processes, signal.SIGKILL)
        psutil.wait_procs(processes, timeout=1)

    def _restarted_supervisors(self) -> list[psutil.Process]:
        """Return the supervisor processes of nodes that were restarted manually."""
        found = []
        for node in self._nodes:
            if node.pid:
                continue
            reply = query_status(node.config, _QUERY_SECONDS)
            status = (query_status(node.config) if reply.is_silent else reply).status
            if status is not None:
                with contextlib.suppress(psutil.NoSuchProcess):
                    found.append(psutil.Process(status.pid))
        return found


def _is_ready(reply: NodeReply) -> bool:
    return reply.status is not None and reply.status.state == "ready"


def _is_zombie(process: psutil.Process) -> bool:
    """Return whether a process has exited but has not yet been reaped by its parent, such as a shell."""
    try:
        return bool(process.status() == psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return True


def _send_all(processes: list[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.send_signal(number)


def run_local(options: LocalOptions) -> ExitCode:
    """Run a cluster until SIGTERM or SIGINT is received, and return the process exit code."""
    require_asserts()
    with contextlib.ExitStack() as stack:
        directory = options.directory
        if directory is None:
            directory = Path(tempfile.mkdtemp(prefix="zetcd-local-"))
            stack.callback(shutil.rmtree, directory, ignore_errors=True)
        try:
            nodes = prepare(options, directory.absolute())
        except ConfigError as error:
            click.echo(str(error), err=True)
            return ExitCode.CONFIG
        signals = stack.enter_context(stop_signals())
        set_process_name("zetcd:local", "zetcd: local")
        # Import the modules once here, instead of in each node.
        options.program.preload()
        return LocalCluster(nodes, view_for(sys.stdout), options).run(signals)
