"""Turns a description such as ``slow-syncs``, ``rtt=300,mbit=2,loss=1,tls`` or ``random`` into conditions."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Iterator, Sequence
from random import Random
from typing import Annotated, Final

import msgspec

from bench.systems.network import Line
from tests.rig.clock import WallClock
from tests.rig.conditions import CONDITIONS, Link, PeerTls
from tests.rig.faults import Fault, Stage
from tests.rig.node import Node

_Amount = Annotated[int, msgspec.Meta(ge=0)]
HELP: Final = (
    "random, or a list such as slow-syncs,rtt=300,mbit=2,tls (tests/surroundings/README.md)."
)
_JUMP_SECONDS_MAX: Final = 3_600


class Surroundings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Describes how a test environment differs from plain loopback. See the README for each field."""

    rtt: _Amount = 0
    mbit: _Amount = 0
    loss: Annotated[float, msgspec.Meta(ge=0, le=100)] = 0
    firewall: _Amount = 0
    vanish: bool = False
    oneway: bool = False
    clock: int = 0
    jumps: bool = False
    tls: bool = False
    election: Annotated[int, msgspec.Meta(ge=50, le=50_000)] = 1000

    @property
    def line(self) -> Line:
        return Line(self.rtt, self.mbit, self.loss / 100, self.firewall)

    def __str__(self) -> str:
        fields = msgspec.to_builtins(self).items()
        words = [name if value is True else f"{name}={value:g}" for name, value in fields]
        return ",".join(words) or "rtt=0"


class Site(Link):
    """Gives each member a machine in the surroundings. Any clock skew or clock jumps apply to the first member."""

    def __init__(
        self, surroundings: Surroundings, seed: int = 0, *, has_far_clients: bool = False
    ) -> None:
        """Without ``has_far_clients``, the clients' link has only the firewall."""
        line = surroundings.line
        super().__init__(
            line, line if has_far_clients else Line(forgets_after=line.forgets_after), seed
        )
        self.surroundings, self._has_far_clients = surroundings, has_far_clients
        self.clock: WallClock | None = None
        self._rng = Random(f"site {seed}")

    def equip(self, node: Node) -> None:
        super().equip(node)
        around = self.surroundings
        if self.clock is None and (around.clock or around.jumps):
            node.directory.mkdir(parents=True, exist_ok=True)
            self.clock = WallClock(node.directory / "clock", around.clock)
            node.machine_environment = self.clock.environment
        if self._has_far_clients:
            return
        node.parameters += f"election-timeout = {around.election}\n"
        node.parameters += f"heartbeat-interval = {around.election // 10}\n"
        node.vanishes_from = self.network if around.vanish else None
        if around.tls:
            PeerTls().equip(node)

    def inject(self, stage: Stage) -> None:
        """Make the clock jump and a link fail in one direction, if the surroundings call for that."""
        self.jump()
        if self.surroundings.oneway and len(stage.cluster.nodes) >= 3:
            with self.one_way(stage.cluster.nodes):
                stage.hold(3 * self.surroundings.election / 1000)
                stage.wait_writes(5, "while a link works one way")
            stage.cluster.wait_serving()

    def jump(self) -> None:
        """Make the clock jump, if the surroundings call for that."""
        if self.clock is not None and self.surroundings.jumps:
            self.clock.set(self._rng.randint(-_JUMP_SECONDS_MAX, _JUMP_SECONDS_MAX))

    @contextlib.contextmanager
    def one_way(self, nodes: Sequence[Node]) -> Iterator[None]:
        """Drop all packets from one of ``nodes`` to another while the context is active."""
        sender, receiver = self._rng.sample([each.machine for each in nodes], 2)
        self.network.cut(sender, receiver, is_one_way=True)
        yield
        self.network.rejoin(sender)


def conditions_of(text: str, seed: int = 0) -> list[Fault]:
    """Return new conditions for the names of `CONDITIONS` in ``text``, and a `Site` for its other words."""
    words = text.split(",")
    found = [each for word in words for each in copy.deepcopy(CONDITIONS.get(word, ()))]
    if around := surroundings_of(",".join(each for each in words if each not in CONDITIONS), seed):
        found.append(Site(around, seed))
    if sum(isinstance(each, Link) for each in found) > 1:
        raise SystemExit(f'surroundings "{text}": only one description of the network is allowed')
    return found


def described(conditions: Sequence[Fault]) -> str:
    names = (str(each.surroundings if isinstance(each, Site) else each) for each in conditions)
    return ", ".join(names) or "on loopback"


def surroundings_of(text: str, seed: int = 0) -> Surroundings | None:
    """Parse the environment description in ``text``. Return None if it is empty, and exit if it is invalid."""
    if not text:
        return None
    if text == "random":
        return _drawn(Random(f"surroundings {seed}"))
    words = [word.partition("=") for word in text.split(",")]
    fields = {name: value if sign else True for name, sign, value in words}
    try:
        return msgspec.convert(fields, Surroundings, strict=False)
    except msgspec.ValidationError as error:
        known = ", ".join([*Surroundings.__struct_fields__, *CONDITIONS])
        raise SystemExit(f'surroundings "{text}": {error}; the words are {known}') from None


def _drawn(rng: Random) -> Surroundings:
    rtt = rng.choice((2, 40, 80, 150, 300))
    return Surroundings(
        rtt=rtt,
        mbit=rng.choice((0, 2, 20)),
        loss=rng.choice((0, 1)),
        firewall=rng.choice((0, 20)),
        vanish=rng.random() < 0.5,
        oneway=rng.random() < 0.5,
        clock=rng.choice((0, 0, -600, 600)),
        jumps=rng.random() < 0.3,
        tls=rng.random() < 0.5,
        # Both the etcd and zetcd manuals recommend an election timeout of ten times the round-trip time.
        election=max(1000, 10 * rtt),
    )
