"""The rows of the suite layouts: the ways to deploy a cluster and to impair its disks, and how a seed chooses."""

from __future__ import annotations

import itertools
import random
from dataclasses import dataclass

from tests.rig.clients import Caller, callers
from tests.rig.conditions import MemberDown, MemoryLimit, StoreLocation
from tests.rig.disk_trouble import DiskTrouble
from tests.rig.judge import Judge
from tests.rig.run import Scenario

#: Four calls are two seconds of a client's load, which is the longest randomized election timeout.
JUDGE = Judge(
    {"failed_calls": 4, "lost_leases": 0, "ended_watches": 0, "surprises": 0, "memory_kills": 0}
)
ROWS = {
    "members": ("one", "three", "one-down", "one-behind"),
    "store": ("memory", "disk", "container"),
    "disks": ("leader", "follower", "all"),
    "fault": ("slow", "stalled", "hiccups", "neighbour"),
}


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

    def scenario(self) -> Scenario:
        is_contained, first = self.store == "container", self.impaired[0]
        store = MemoryLimit(512, shared_mib=64) if is_contained else StoreLocation(self.store)
        down = {"one-down": (MemberDown(),), "one-behind": (MemberDown(missed_mib=90),)}
        several = {"all": tuple((first + each) % 3 for each in range(3))} if self.size > 1 else {}
        trouble = DiskTrouble(self.fault, self.impaired, self.seconds, self.seed)
        trouble.wakes_members = self.members == "one-behind"
        clients = callers(Caller(), one=(first,), **several)
        conditions = (store, *down.get(self.members, ()))
        return Scenario(trouble, conditions, clients, self.size, hit=tuple(self.impaired))

    def __str__(self) -> str:
        return (
            " ".join(f"{row}={getattr(self, row)}" for row in ROWS) + self.scenario().event.variant
        )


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
