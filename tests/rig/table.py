"""The table of `make suite NAME=compare`: every event under every condition, and single cells for what those miss."""

from __future__ import annotations

import random
from dataclasses import replace

from tests.rig.clients import Caller, callers
from tests.rig.conditions import CONDITIONS, GrownStore, MemoryLimit, SlowSyncs
from tests.rig.events import (
    JoinLearner,
    KillLeader,
    LoseMember,
    MoveLeader,
    PowerLoss,
    ResetLink,
    RestartAll,
    SaveSnapshot,
)
from tests.rig.judge import Judge
from tests.rig.run import Scenario
from tests.rig.shortages import FillVolume, FreezeWatchers
from tests.rig.stories import LargeValue

JUDGE = Judge(
    {
        "failed_calls": 4,
        "lost_leases": 0,
        "ended_watches": 0,
        "surprises": 0,
        "elections": 0,
        "pause": 0.2,
        "memory_kills": 0,
    },
    share=0.1,
    # A series of split votes can cost this much: eight seconds of a client's calls, and its leases once.
    margins={"failed_calls": 40, "lost_leases": 4, "elections": 5, "pause": 8},
)
_WORKLOAD = Caller(interval=0.4, deadline=5, ttl=5, leases=4, replaces=True)
#: Each event, its strikes without and with slow syncs, and the member that it hits. The clients that know all members
#: start at that member. Slow syncs make the costs scatter, so only those cells need many strikes.
EVENTS = {
    "leader-killed": (KillLeader(), (5, 10), 0),
    "leader-frozen": (LoseMember("frozen"), (3, 5), 0),
    "leader-stopped": (LoseMember("stopped"), (2, 3), 0),
    "link-reset": (ResetLink(), (3, 3), 0),
    "power-loss": (PowerLoss(), (2, 2), 2),
    "learner-joins": (JoinLearner(), (2, 2), 0),
    "snapshot-saved": (SaveSnapshot(), (2, 2), 0),
    "large-value": (LargeValue(), (2, 2), 1),
}
#: The clients that know one member stay at member 1, which no event takes away.
CELLS = {
    f"{name}/{condition}": Scenario(
        event,
        faults,
        callers(_WORKLOAD, one=(1,), all=(first, (first + 1) % 3, (first + 2) % 3)),
        strikes=strikes[condition == "slow-syncs"],
        hit=(first,),
    )
    for name, (event, strikes, first) in EVENTS.items()
    for condition, faults in CONDITIONS.items()
}
# Calls on the link that the value fills would favour a system that makes room by dropping its watchers.
CELLS["large-value/thin-link"] = replace(
    CELLS["large-value/thin-link"], clients=callers(_WORKLOAD, one=(2,), all=(0, 2))
)
# No lease outlasts a restart of all members, and the calls wait for its end.
_WATCHERS = callers(Caller(deadline=30, leases=0, needs_leader=True), one=(1,), all=(0, 1, 2))
CELLS |= {
    "all-restarted/healthy": Scenario(
        RestartAll(),
        clients=tuple(each for each in _WATCHERS if each.protocol == "clientv3"),
        strikes=2,
        hit=(0, 1, 2),
    ),
    "leader-moved/slow-syncs": Scenario(
        MoveLeader(ms=500),
        (SlowSyncs(ms=0),),
        callers(_WORKLOAD, one=(2,), all=(0, 1, 2)),
        strikes=4,
        hit=(0, 1),
    ),
    # The leases outlast the member's restart, but not its replay.
    "power-loss/long-log": Scenario(
        PowerLoss(),
        (GrownStore(keys=1_000_000, value_bytes=1),),
        callers(replace(_WORKLOAD, ttl=7), one=(2,)),
        strikes=2,
        hit=(2,),
    ),
    "watchers-frozen/small-member": Scenario(FreezeWatchers(), (MemoryLimit(mib=512),), members=1),
    "volume-filled/small-volume": Scenario(FillVolume(mib=400), members=1),
}


def matching(words: list[str]) -> list[str]:
    """Return the cells that are named, or whose event or condition is."""
    return [name for name in CELLS if {name, *name.split("/")} & set(words)]


def draw(names: list[str], seed: int, count: int) -> list[str]:
    """Return the cells that a seed chooses, in the table's order."""
    return sorted(random.Random(seed).sample(names, min(count, len(names))), key=names.index)
