"""The helper process that runs a test cluster's members and cleans them up when the test process exits.

The keeper takes the number of members and the pid of the test process as arguments. It monitors this pid instead of
relying on EOF on stdin, because a child forked by the test could hold the pipe open.
"""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
import psutil

from zetcd.commands.local import LocalNode
from zetcd.commands.status import local_configs
from zetcd.commands.supervise import ACTORS
from zetcd.config import Config
from zetcd.config.loading import used_fallback_runtime_dir
from zetcd.config.sections import RaftConfig
from zetcd.runtime.lmdb.memory_directory import remove_orphans
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import query_status
from zetcd.testing.messages import ClusterError, Command, Member, Reply

#: How long to wait for a member to start or for a leader to be elected.
_TIMEOUT_SECONDS: Final = 60.0
_POLL_SECONDS: Final = 0.02
#: How often an idle keeper checks that the test process still exists.
_IDLE_SECONDS: Final = 0.2
#: The timeout for a member's status response.
_STATUS_TIMEOUT_SECONDS: Final = 0.3
_LOG_TAIL_CHARACTERS: Final = 2_000


class Keeper:
    """Executes the commands of a test process."""

    def __init__(self, nodes: list[LocalNode], is_ending: Callable[[], bool]) -> None:
        """Take ownership of ``nodes``. The keeper exits if ``is_ending`` returns True while it is waiting."""
        self._nodes = {each.config.name: each for each in nodes}
        self._paused: set[str] = set()
        self._is_ending = is_ending

    def serve(self, signals: int) -> None:
        """Process commands until the test process exits or signals the keeper to stop."""
        while not self._is_ending():
            if sys.stdin in select.select([sys.stdin, signals], [], [], _IDLE_SECONDS)[0]:
                line = sys.stdin.readline()
                if not line:
                    return
                try:
                    nodes = self._execute(msgspec.json.decode(line, type=Command))
                    reply = Reply(tuple(map(_member, nodes)))
                except ClusterError as error:
                    reply = Reply(error=str(error))
                os.write(sys.stdout.fileno(), msgspec.json.encode(reply) + b"\n")

    def _execute(self, command: Command) -> list[LocalNode]:
        if command.action == "start":
            return self._start(list(self._nodes.values()))
        if command.action == "leader":
            return [self._leader()]
        node = self._nodes[command.name]
        self._paused.discard(command.name)
        if command.action == "pause":
            self._paused.add(command.name)
            _signal(node, signal.SIGSTOP)
        elif command.action == "resume":
            _signal(node, signal.SIGCONT)
        else:
            _kill(node)
        return self._start([node]) if command.action == "restart" else [node]

    def _start(self, nodes: list[LocalNode]) -> list[LocalNode]:
        for node in nodes:
            node.start(ACTORS, node.log_file)
        if self._has_quorum():
            for node in nodes:
                self._wait([node], _is_ready, f"{node.config.name} did not become ready")
        return nodes

    def _leader(self) -> LocalNode:
        if not self._has_quorum():
            raise ClusterError(
                "there is no leader because a majority of members have been killed or paused"
            )
        return self._wait(
            self._active(), lambda status: status.role == "leader", "no leader was elected"
        )

    def _active(self) -> list[LocalNode]:
        return [node for name, node in self._nodes.items() if node.pid and name not in self._paused]

    def _has_quorum(self) -> bool:
        return 2 * len(self._active()) > len(self._nodes)

    def _wait(
        self, nodes: list[LocalNode], fits: Callable[[NodeStatus], bool], failure: str
    ) -> LocalNode:
        """Wait until exactly one of ``nodes`` has a status that satisfies ``fits``, and return that node."""
        deadline = time.monotonic() + _TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            if self._is_ending():
                raise SystemExit
            for node in self._active():
                if node.reap():
                    raise _error(node, f"{node.config.name} exited with code {node.exit_code}")
            statuses = [
                (each, query_status(each.config, _STATUS_TIMEOUT_SECONDS).status) for each in nodes
            ]
            found = [each for each, status in statuses if status is not None and fits(status)]
            if len(found) == 1:
                return found[0]
            time.sleep(_POLL_SECONDS)
        raise _error(nodes[0], f"{failure} within {_TIMEOUT_SECONDS:g} s")


def _is_ready(status: NodeStatus) -> bool:
    return status.state == "ready"


def _error(node: LocalNode, text: str) -> ClusterError:
    log = node.log_file.read_text(errors="replace")[-_LOG_TAIL_CHARACTERS:]
    return ClusterError(f"{text}. Last log lines from {node.config.name}:\n{log}")


def _member(node: LocalNode) -> Member:
    config = node.config
    native, http = config.listen_native_client_urls[0], config.listen_client_urls[0]
    return Member(config.name, native, http, str(node.log_file))


def _signal(node: LocalNode, number: signal.Signals) -> list[psutil.Process]:
    """Send a signal to all of a member's processes and return them."""
    if not node.pid:
        return []
    supervisor = psutil.Process(node.pid)
    processes = [supervisor, *supervisor.children(recursive=True)]
    for each in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            each.send_signal(number)
    return processes


def _kill(node: LocalNode) -> None:
    """Kill a member, and wait until its files and ports are closed."""
    # Suspend the member first, so that it cannot fork a process that SIGKILL would miss.
    _signal(node, signal.SIGSTOP)
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    for each in _signal(node, signal.SIGKILL):
        with contextlib.suppress(psutil.NoSuchProcess):
            while time.monotonic() < deadline and (
                each.status() != psutil.STATUS_ZOMBIE or each.num_threads() > 1
            ):
                time.sleep(_POLL_SECONDS)
    node.reap()


def _remove(node: LocalNode) -> None:
    """Kill a member and remove its sockets, which are stored elsewhere if the data directory path is long."""
    _kill(node)
    shutil.rmtree(
        used_fallback_runtime_dir(node.config) or node.config.runtime_dir, ignore_errors=True
    )


def _reserve_address(stack: contextlib.ExitStack) -> str:
    """Reserve a free address for a member. The reservation lasts even while the member is down.

    The port is held by a socket that is bound but not listening. This lets the member bind to the port while preventing
    the kernel from assigning it to another process.
    """
    holder = stack.enter_context(socket.socket())
    holder.bind(("127.0.0.1", 0))
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return f"127.0.0.1:{holder.getsockname()[1]}"


def _configure(size: int, directory: Path, stack: contextlib.ExitStack) -> list[LocalNode]:
    peers = {f"node{each}": f"tcp://{_reserve_address(stack)}" for each in range(size)}
    for name, peer_url in peers.items():
        http = f"http://{_reserve_address(stack)}"
        config = Config(
            name=name,
            data_dir=str(directory / name / "data"),
            listen_client_urls=(http,),
            listen_peer_urls=(peer_url,),
            listen_native_client_urls=(f"tcp://{_reserve_address(stack)}",),
            initial_cluster=",".join(map("=".join, peers.items())),
            initial_cluster_token=directory.name,
            log_format="console",
            # The members never lose their disks, so they need not look for a running cluster.
            raft=RaftConfig(founding_wait=0.0),
        )
        (directory / name).mkdir(mode=0o700)
        (directory / name / "config.toml").write_text(config.to_toml(), encoding="utf-8")
    return [
        LocalNode(each, directory / each.name / "config.toml") for each in local_configs(directory)
    ]


def main(size: int, parent: int) -> None:
    """Run a cluster of ``size`` members for the process ``parent``."""
    ACTORS.preload()
    with stop_signals() as signals, contextlib.ExitStack() as stack:
        directory = Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="zetcd-test-"))
        ).resolve()
        stack.callback(remove_orphans, abandoned=directory)
        nodes = _configure(size, directory, stack)
        for node in nodes:
            stack.callback(_remove, node)
        with contextlib.suppress(BrokenPipeError):
            Keeper(nodes, lambda: os.getppid() != parent or bool(received_signals(signals))).serve(
                signals
            )


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
