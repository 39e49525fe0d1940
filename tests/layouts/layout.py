"""The ways to deploy a cluster and to impair its disks, and how a seed chooses among them."""

from __future__ import annotations

import itertools
import random
from dataclasses import dataclass

ROWS = {
    "members": ("one", "three", "one-down", "one-behind"),
    "store": ("memory", "disk", "container"),
    "disks": ("leader", "follower", "all"),
    "fault": ("slow", "stalled", "hiccups", "neighbour"),
}
_DELAYS_SECONDS = (0.1, 0.3, 1.0)


@dataclass(frozen=True)
class Layout:
    """One value of each row. Member 0 leads, and member 2 is the one that is down or behind."""

    members: str
    store: str
    disks: str
    fault: str
    seed: int = 0
    seconds: int = 30

    @property
    def size(self) -> int:
        return 1 if self.members == "one" else 3

    @property
    def impaired(self) -> list[int]:
        """The members whose disks have the fault. Every client starts at the first of them."""
        if self.size == 1:
            return [0]
        everyone = [self.seed % 2, 1 - self.seed % 2, 2]
        return {"leader": [0], "follower": [1], "all": everyone}[self.disks]

    @property
    def delay_seconds(self) -> float:
        """How long a slow disk takes for each request."""
        return _DELAYS_SECONDS[self.seed % len(_DELAYS_SECONDS)]

    @property
    def freezes(self) -> bool:
        """Whether hiccups freeze the file system. Unlike a short stall, that always blocks a store on disk."""
        return self.fault == "hiccups" and self.seed % 2 == 0

    def endpoint_choices(self, urls: list[str]) -> dict[str, list[str]]:
        """Return the endpoints of a client that knows "one" member, and of a client that knows "all" of several."""
        first = self.impaired[0]
        several = {"all": urls[first:] + urls[:first]} if self.size > 1 else {}
        return {"one": [urls[first]], **several}

    def __str__(self) -> str:
        rows = " ".join(f"{row}={getattr(self, row)}" for row in ROWS) + " (frozen)" * self.freezes
        return rows + (f" ({self.delay_seconds:g} s)" if self.fault == "slow" else "")


#: Layouts in which an earlier release is worse than etcd.
CASES = {
    "hiccups": Layout("three", "disk", "follower", "hiccups"),
    "stalled-follower": Layout("three", "disk", "follower", "stalled"),
    "stalled-leader": Layout("one-behind", "memory", "leader", "stalled"),
}


def draw(seed: int) -> Layout:
    """Return the layout of a seed."""
    return Layout(*_deal(seed, "members", "store"), *_deal(seed, "disks", "fault"), seed)


def _deal(seed: int, *rows: str) -> tuple[str, ...]:
    """Draw without replacement, so that consecutive seeds use every combination of the rows before any repeats."""
    combinations = list(itertools.product(*(ROWS[row] for row in rows)))
    block, position = divmod(seed - 1, len(combinations))
    random.Random(f"{rows} {block}").shuffle(combinations)
    return combinations[position]
