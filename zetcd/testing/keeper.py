"""The helper process that runs a test cluster's members and cleans them up when the test process exits.

The keeper takes the number of members, 1 for a cluster with logins or else 0, and the pid of the test process as
arguments. It monitors this pid instead of relying on EOF on stdin, because a child forked by the test could hold the
pipe open.
"""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from zetcd.commands.local import LocalNode
from zetcd.commands.supervise import ACTORS
from zetcd.commands.temporary_nodes import (
    kill_node,
    signal_node,
    temporary_directory,
    temporary_nodes,
    with_log,
)
from zetcd.commands.zetcdutl.files import UnreadableFile, open_snapshot
from zetcd.common.revisions import Recovery
from zetcd.errors import ZetcdError
from zetcd.offline.restore import restore
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import query_status
from zetcd.testing.messages import ClusterError, Command, Member, Reply
lazy from zetcd.testing.secured import configure_secured

#: How long to wait for a member to start or for a leader to be elected.
_TIMEOUT_SECONDS: Final = 60.0
_POLL_SECONDS: Final = 0.02
#: How often an idle keeper checks that the test process still exists.
_IDLE_SECONDS: Final = 0.2
#: The timeout for a member's status response.
_STATUS_TIMEOUT_SECONDS: Final = 0.3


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
        if command.action == "restore":
            return self._restore(Path(command.file))
        node = self._nodes[command.name]
        self._paused.discard(command.name)
        if command.action == "pause":
            self._paused.add(command.name)
            signal_node(node, signal.SIGSTOP)
        elif command.action == "resume":
            signal_node(node, signal.SIGCONT)
        else:
            kill_node(node)
        return self._start([node]) if command.action == "restart" else [node]

    def _start(self, nodes: list[LocalNode]) -> list[LocalNode]:
        for node in nodes:
            node.start(ACTORS, node.log_file)
        if self._has_quorum():
            for node in nodes:
                self._wait([node], _is_ready, f"{node.config.name} did not become ready")
        return nodes

    def _restore(self, file: Path) -> list[LocalNode]:
        nodes = list(self._nodes.values())
        try:
            # Refuse a damaged file while the members still have their data.
            with open_snapshot(file, verifies=True, needs_digest=True):
                pass
            for node in nodes:
                kill_node(node)
            self._paused.clear()
            for node in nodes:
                with contextlib.suppress(FileNotFoundError):
                    shutil.rmtree(node.config.data_dir)
                with open_snapshot(file, verifies=False, needs_digest=True) as reader:
                    restore(node.config, reader, Recovery())
        except (ZetcdError, UnreadableFile) as error:
            raise ClusterError(f"cannot restore {file}: {error}") from None
        return self._start(nodes)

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
    return ClusterError(with_log(text, node.config.name, node.log_file))


def _member(node: LocalNode) -> Member:
    config = node.config
    native, http = config.listen_native_client_urls[0], config.listen_client_urls[0]
    return Member(config.name, native, http, str(node.log_file))


def main(size: int, has_logins: int, parent: int) -> None:
    """Run a cluster of ``size`` members for the process ``parent``."""
    ACTORS.preload()
    with (
        stop_signals() as signals,
        temporary_directory("zetcd-test-") as directory,
        temporary_nodes(size, directory, configure_secured if has_logins else None) as nodes,
        contextlib.suppress(BrokenPipeError),
    ):
        keeper = Keeper(nodes, lambda: os.getppid() != parent or bool(received_signals(signals)))
        keeper.serve(signals)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
