"""Configures nodes on reserved loopback ports, and removes everything that they leave behind."""

from __future__ import annotations

import contextlib
import shutil
import signal
import socket
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import psutil

from zetcd.commands.local import LocalNode
from zetcd.commands.status import local_configs
from zetcd.config import Config
from zetcd.config.loading import used_fallback_runtime_dir
from zetcd.config.sections import RaftConfig
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: How long to wait for the processes of a killed node to exit.
_TIMEOUT_SECONDS: Final = 60.0
_POLL_SECONDS: Final = 0.02
_LOG_TAIL_CHARACTERS: Final = 2_000


@contextlib.contextmanager
def temporary_directory(prefix: str, parent: Path | None = None) -> Iterator[Path]:
    """Yield a private directory. Afterward, remove it and the stores that its members kept in memory."""
    with tempfile.TemporaryDirectory(prefix=prefix, dir=parent) as name:
        directory = Path(name).resolve()
        try:
            yield directory
        finally:
            remove_orphans(abandoned=directory)


@contextlib.contextmanager
def temporary_nodes(
    size: int,
    directory: Path,
    configure: Callable[[int, Path, contextlib.ExitStack], list[LocalNode]] | None = None,
) -> Iterator[list[LocalNode]]:
    """Yield the nodes of a new cluster in ``directory`` without starting them, and kill them afterward.

    ``configure`` replaces the default configuration, which has no encryption.
    """
    with contextlib.ExitStack() as stack:
        nodes = (configure or _configure)(size, directory, stack)
        for node in nodes:
            stack.callback(_remove, node)
        yield nodes


def with_log(text: str, name: str, log_file: Path) -> str:
    """Append the end of a member's log to the description of its failure."""
    log = log_file.read_text(errors="replace")[-_LOG_TAIL_CHARACTERS:]
    return f"{text}. Last log lines from {name}:\n{log}"


def signal_node(node: LocalNode, number: signal.Signals) -> list[psutil.Process]:
    """Send a signal to all of a member's processes and return them."""
    if not node.pid:
        return []
    supervisor = psutil.Process(node.pid)
    processes = [supervisor, *supervisor.children(recursive=True)]
    for each in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            each.send_signal(number)
    return processes


def kill_node(node: LocalNode) -> None:
    """Kill a member, and wait until its files and ports are closed."""
    # Suspend the member first, so that it cannot fork a process that SIGKILL would miss.
    signal_node(node, signal.SIGSTOP)
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    for each in signal_node(node, signal.SIGKILL):
        with contextlib.suppress(psutil.NoSuchProcess):
            while time.monotonic() < deadline and (
                each.status() != psutil.STATUS_ZOMBIE or each.num_threads() > 1
            ):
                time.sleep(_POLL_SECONDS)
    node.reap()


def _remove(node: LocalNode) -> None:
    """Kill a member and remove its sockets, which are stored elsewhere if the data directory path is long."""
    kill_node(node)
    shutil.rmtree(
        used_fallback_runtime_dir(node.config) or node.config.runtime_dir, ignore_errors=True
    )


def reserve_address(stack: contextlib.ExitStack, port: int = 0) -> str:
    """Reserve a free address for a member. The reservation lasts even while the member is down.

    The port is held by a socket that is bound but not listening. This lets the member bind to the port while preventing
    the kernel from assigning it to another process.
    """
    holder = stack.enter_context(socket.socket())
    holder.bind(("127.0.0.1", port))
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return f"127.0.0.1:{holder.getsockname()[1]}"


def _configure(size: int, directory: Path, stack: contextlib.ExitStack) -> list[LocalNode]:
    peers = {f"node{each}": f"tcp://{reserve_address(stack)}" for each in range(size)}
    for name, peer_url in peers.items():
        http = f"http://{reserve_address(stack)}"
        config = Config(
            name=name,
            data_dir=str(directory / name / "data"),
            listen_client_urls=(http,),
            listen_peer_urls=(peer_url,),
            listen_native_client_urls=(f"tcp://{reserve_address(stack)}",),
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
