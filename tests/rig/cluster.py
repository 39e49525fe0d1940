"""Runs a cluster of real members. Every suite that runs members on one host starts them here."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from bench.systems.network import Machine
from tests.ports import free_ports
from tests.rig.node import Node
from tests.rig.systems import TREE, System
from tests.waiting import wait_until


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
        system: System = TREE,
        equip: Callable[[Node], None] | None = None,
    ) -> None:
        """Write the configuration files, adding ``extra`` for all nodes and ``extra_of`` for specific nodes.

        ``equip`` receives each node before its configuration is written.
        """
        self._directory, self._machines, self._equip = directory, machines, equip
        self._system, self._peer_scheme = system, "http" if system.etcd else peer_scheme
        self._numbers = itertools.count()
        self.nodes: list[Node] = []
        try:
            for _ in range(size):
                self.new_node()
            for node in self.nodes:
                own = (extra_of or {}).get(node.number, "")
                node.write_config(self.initial_cluster, extra + own)
        except BaseException:
            Cluster._end(self)
            raise

    def make_node(self, name: str, directory: Path) -> Node:
        node = self.node_type(name, directory, free_ports(3))
        node.system, node.peer_scheme = self._system, self._peer_scheme
        return node

    def new_node(self) -> Node:
        """Add a node to `nodes`. It has no configuration yet, and the running members do not know it."""
        number = next(self._numbers)
        node = self.make_node(f"node{number}", self._directory / f"node{number}")
        node.number = number
        self.nodes.append(node)
        if number < len(self._machines):
            node.place(self._machines[number])
        if self._equip is not None:
            self._equip(node)
        return node

    @property
    def initial_cluster(self) -> str:
        return ",".join(f"{node.name}={node.advertised_url}" for node in self.nodes)

    def node(self, name: str) -> Node:
        return next(each for each in self.nodes if each.name == name)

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
        with contextlib.ExitStack() as stack:
            for node in self.nodes:
                stack.callback(node.close)
            stack.callback(self.kill_all)
            # A process that waits for a blocked device cannot be killed.
            for device in filter(None, (node.device for node in self.nodes)):
                stack.callback(device.heal)

    def kill_all(self) -> None:
        """Send SIGKILL to all supervisors, and only then wait for them to exit."""
        for node in self.running:
            assert node.process is not None
            node.process.kill()
        for node in self.running:
            node.kill()

    def start_missing(self) -> None:
        """Start the nodes that are not running."""
        for node in self.nodes:
            if not node.is_running:
                node.start()

    def hashes(self, revision: int) -> dict[str, int | None]:
        """Return each running member's history hash at ``revision``, or None if it has none."""
        return {
            node.name: node.attempt(lambda client: client.hash_kv(revision).hash, 10.0)
            for node in self.running
        }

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

    def highest_term(self) -> int:
        """Return the highest term that any running member knows of."""
        found = [answer[2] for node in self.running if (answer := node.leadership()) is not None]
        return max(found, default=0)

    def move_leader(self, target: Node) -> int:
        """Transfer leadership to ``target``, wait until it is the leader, and return the number of requests."""
        requests = 0

        def moved() -> bool:
            nonlocal requests
            leader = self.leader()
            if leader is target:
                return True
            requests += 1
            leader.attempt(lambda client: client.move_leader(target.member_id()), 3.0)
            return False

        wait_until(moved, f"{target.name} leads")
        return requests
