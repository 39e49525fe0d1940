"""Sets up a test's environment and places each node on a separate machine."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from random import Random
from typing import Final

from bench.systems.network import Line, Network, network_missing
from tests.integration.cluster import Node
from tests.surroundings.clock import WallClock
from tests.surroundings.description import Surroundings

_JUMP_SECONDS_MAX: Final = 3_600


class Site:
    """The network and clocks for one test. Any clock skew or clock jumps apply to the first node placed."""

    def __init__(self, surroundings: Surroundings, network: Network, seed: int) -> None:
        self.surroundings = surroundings
        self.network = network
        self._rng = Random(f"site {seed}")
        self.clock: WallClock | None = None

    @property
    def settings(self) -> str:
        """The lines to put at the top of every configuration file."""
        election = self.surroundings.election
        return f"election-timeout = {election}\nheartbeat-interval = {election // 10}\n"

    def place(self, node: SiteNode) -> None:
        """Assign a machine to a node. Call this before writing the node's configuration."""
        node.site, node.machine = self, self.network.machine()
        node.host = node.machine.address
        if self.clock is None and (self.surroundings.clock or self.surroundings.jumps):
            node.directory.mkdir(parents=True, exist_ok=True)
            self.clock = WallClock(node.directory / "clock", self.surroundings.clock)
            node.machine_environment = self.clock.environment

    def jump(self) -> None:
        """Make the clock jump, if clock jumps are enabled for this test."""
        if self.clock is not None and self.surroundings.jumps:
            self.clock.set(self._rng.randint(-_JUMP_SECONDS_MAX, _JUMP_SECONDS_MAX))

    @contextlib.contextmanager
    def one_way(self, nodes: Sequence[Node]) -> Iterator[None]:
        """Drop all packets from one of ``nodes`` to another while the context is active."""
        sender, receiver = self._rng.sample([each.machine for each in nodes if each.machine], 2)
        self.network.cut(sender, receiver, is_one_way=True)
        yield
        self.network.rejoin(sender)


class SiteNode(Node):
    """A node that a `Site` can place on a machine. Until then, it behaves like an ordinary node."""

    site: Site | None = None

    def kill(self) -> None:
        """Kill the node. With the vanish option, its machine also sends no packets until the node is restarted."""
        if self.site and self.machine and self.site.surroundings.vanish:
            self.site.network.isolate(self.machine)
        super().kill()

    def on_machine(self) -> contextlib.AbstractContextManager[None]:
        """Reconnect the machine if it has vanished, because a process is about to run on it."""
        if self.site and self.machine and self.site.surroundings.vanish:
            self.site.network.rejoin(self.machine)
        return super().on_machine()


@contextlib.contextmanager
def opened_site(
    surroundings: Surroundings | None, seed: int = 0, *, has_far_clients: bool = False
) -> Iterator[Site | None]:
    """Yield a site for ``surroundings``, or None if no surroundings are given.

    The caller's own connections always go through the firewall. The other link properties apply to them only if
    ``has_far_clients`` is true.
    """
    if surroundings is None:
        yield None
        return
    if network_missing():
        raise SystemExit(network_missing())
    line = surroundings.line
    home_line = line if has_far_clients else Line(forgets_after=line.forgets_after)
    with Network(line, home_line=home_line, seed=seed) as network:
        yield Site(surroundings, network, seed)
