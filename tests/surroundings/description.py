"""Defines the test environment and parses descriptions such as ``rtt=300,mbit=2,loss=1,tls`` or ``random``."""

from __future__ import annotations

from random import Random
from typing import Annotated, Final

import msgspec

from bench.systems.network import Line

_Amount = Annotated[int, msgspec.Meta(ge=0)]
HELP: Final = "Run in namespaces: random, or a list such as rtt=300,mbit=2,tls (tests/surroundings/README.md)."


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
        known = ", ".join(Surroundings.__struct_fields__)
        raise SystemExit(f'surroundings "{text}": {error}; the fields are {known}') from None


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
