"""Lists all faults, grouped by their row in the fault table."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial
from typing import Final

from tests.rig.events import WAYS, LoseMember, PowerLoss, ResetLink, RestartAll
from tests.robustness.faults.clock import ClockJump
from tests.robustness.faults.crowds import MassExpiry, WatchFlood
from tests.robustness.faults.devices import DEVICE_SEGMENTS, TROUBLES, DeviceTrouble, Incident
from tests.robustness.faults.disk import DiskFull, FailingDisk, SlowDisk
from tests.robustness.faults.fault import Event, Fault
from tests.robustness.faults.interrupted_work import (
    CatchUp,
    Defragmentation,
    LearnerJoin,
    LogRepair,
    SnapshotTransfer,
    StoreRepair,
)
from tests.robustness.faults.leader_loss import MixedLeaders, MixedResets
from tests.robustness.faults.log_files import FlippedBits, FlippedStoreBits, LostSectors, TornTail
from tests.robustness.faults.network import BadNetwork, Flapping, Partition
from tests.robustness.faults.processes import KillActor, StopActor, StopReader
from tests.robustness.faults.shortages import RESOURCES, WORKS, Shortage
from tests.robustness.faults.snapshots import Blackhole, HurtStream
from tests.robustness.faults.stores import EmptyDisk, LongReplay, RebuiltStore, ReturningDisk

#: Creates a fault for one round.
FaultFactory = Callable[[], Fault]

ACTORS: Final = ("gateway-0", "watch-0", "apply-0", "wal-0", "raft-0", "snapshot-0")
ROLES: Final = ("leader", "follower")


def _kill_member(role: str) -> Fault:
    return Event(2, f"kill -9 the {role}", LoseMember("killed", role))


def _kill_all() -> Fault:
    return Event(2, "kill -9 all members", RestartAll(seconds=0))


def power_loss(role: str, extra: str = "") -> Fault:
    who = "all members" if role == "all" else f"the {role}"
    return Event(12, f"power loss of {who}", PowerLoss(role), extra + DEVICE_SEGMENTS)


def _processes() -> list[FaultFactory]:
    return [
        *(partial(KillActor, actor, role) for actor in ACTORS for role in ROLES),
        *(partial(_kill_member, role) for role in ROLES),
        _kill_all,
        *(partial(StopActor, a, "leader", s) for s in (0.3, 1.5, 3.0, 10.0) for a in ACTORS),
        *(partial(StopActor, actor, "follower", 1.5) for actor in ACTORS),
        lambda: Event(3, "SIGSTOP the leader", LoseMember("frozen")),
        lambda: StopReader("gateway-0"),
    ]


def _networks() -> list[FaultFactory]:
    shapes = ("leader alone", "leader is not heard", "leader hears nothing", "bridge")
    return [
        *(partial(Partition, shape) for shape in shapes),
        Flapping,
        lambda: BadNetwork("delay 75 ± 50 ms", delay=0.075, delay_spread=0.05),
        *(partial(BadNetwork, f"{d:.0%} of messages lost", drop=d) for d in (0.05, 0.3, 0.5)),
        lambda: BadNetwork("connections closed", close=0.01),
        lambda: BadNetwork("1 Mbit/s", bytes_per_second=125_000),
        lambda: BadNetwork("messages doubled and overtaken", duplicate=0.2, reorder=0.2),
        lambda: BadNetwork("bits flipped", flip=0.05),
        lambda: Event(7, "network: a link is reset", ResetLink()),
    ]


def _clocks() -> list[FaultFactory]:
    hours, days = ("+1h", "-1h", "+0"), ("+24h", "-24h", "+0")
    steps = ("+60", "+120", "-60", "+3600", "-3600", "+10", "+0")
    return [
        lambda: ClockJump("± 1 h", hours, is_monotonic_too=False),
        lambda: ClockJump("± 24 h", days, is_monotonic_too=False),
        lambda: ClockJump("steps every second", steps, is_monotonic_too=False),
        lambda: ClockJump("± 1 h", hours, is_monotonic_too=True),
    ]


def _disks() -> list[FaultFactory]:
    found: list[FaultFactory] = [
        lambda: DiskFull("log", "leader"),
        lambda: DiskFull("log", "follower"),
        lambda: DiskFull("store", "follower"),
        lambda: FailingDisk("wal-0", "fdatasync", "leader", 5),
        lambda: FailingDisk("wal-0", "pwrite64", "follower", 7),
        lambda: FailingDisk("apply-0", "pwrite64", "follower", 9),
    ]
    found += [
        lambda r=r, d=d: SlowDisk(r, d)  # type: ignore[misc]
        for r in ("leader", "follower", "all")
        for d in (50, 300, 2000)
        if (r, d) != ("all", 2000)
    ]
    return found + [partial(power_loss, role) for role in (*ROLES, "all")]


def _devices() -> list[FaultFactory]:
    on_ext4 = [
        *(Incident(trouble, "the leader") for trouble in TROUBLES),
        Incident("a stall", "a follower", seconds=40),
        Incident("a stall", "a follower", "EIO"),
        Incident("a stall", "two members", "power loss"),
    ]
    on_xfs = [
        Incident("a stall", "the leader", "EIO"),
        Incident("a stall", "all members"),
        Incident("a freeze", "a follower", "a kill"),
        Incident("100 requests a second", "all members", "power loss"),
    ]
    return [
        *(partial(DeviceTrouble, each) for each in on_ext4),
        *(partial(DeviceTrouble, each, file_system="xfs") for each in on_xfs),
    ]


def _files_and_crowds() -> list[FaultFactory]:
    return [
        TornTail,
        LostSectors,
        FlippedBits,
        FlippedStoreBits,
        Blackhole,
        lambda: HurtStream("cut"),
        lambda: HurtStream("altered"),
        lambda: MassExpiry(kills_leader=False),
        lambda: MassExpiry(kills_leader=True),
        lambda: WatchFlood(5.0),
        lambda: WatchFlood(30.0),
    ]


def _stores() -> list[FaultFactory]:
    return [
        RebuiltStore,
        LongReplay,
        lambda: LongReplay("0.2.0"),
        lambda: EmptyDisk(is_alone=True),
        lambda: EmptyDisk(is_alone=False),
        lambda: ReturningDisk(is_superseded=True, is_keeper_away=True),
        lambda: ReturningDisk(is_superseded=True, is_keeper_away=False),
        lambda: ReturningDisk(is_superseded=False, is_keeper_away=True),
        lambda: ReturningDisk(is_superseded=False, is_keeper_away=False),
    ]


def _leaders() -> list[FaultFactory]:
    return [
        MixedLeaders,
        MixedResets,
        *(partial(CatchUp, way, sync_ms=100 if way == "stopped" else 0) for way in WAYS),
        *(partial(SnapshotTransfer, way, has_tls=way == "frozen") for way in WAYS),
        *(partial(LearnerJoin, way) for way in WAYS),
        *(partial(StoreRepair, way) for way in WAYS),
        partial(LogRepair, "killed", size=5),
        *(partial(Defragmentation, way) for way in WAYS),
    ]


def _shortages() -> list[FaultFactory]:
    return [partial(work, resource) for work in WORKS for resource in RESOURCES]


def all_faults() -> list[FaultFactory]:
    """Return a factory for each fault, sorted by fault table row."""
    found = _processes() + _networks() + _clocks() + _disks() + _files_and_crowds() + _stores()
    return sorted(found + _devices() + _leaders() + _shortages(), key=lambda make: make().row)


#: A short selection with one fault from each row. Row 21 is omitted because its rounds are slow.
SHORT: Final[tuple[FaultFactory, ...]] = (
    lambda: KillActor("apply-0", "leader"),
    lambda: _kill_member("leader"),
    _kill_all,
    lambda: StopActor("raft-0", "leader", 3.0),
    lambda: StopReader("gateway-0"),
    lambda: Partition("leader alone"),
    lambda: BadNetwork("messages doubled and overtaken", duplicate=0.2, reorder=0.2),
    lambda: ClockJump("± 1 h", ("+1h", "-1h", "+0"), is_monotonic_too=False),
    lambda: DiskFull("log", "follower"),
    lambda: FailingDisk("wal-0", "fdatasync", "leader", 5),
    lambda: SlowDisk("leader", 300),
    lambda: power_loss("all"),
    TornTail,
    LostSectors,
    FlippedBits,
    Blackhole,
    lambda: HurtStream("altered"),
    lambda: MassExpiry(kills_leader=False),
    lambda: WatchFlood(5.0),
    RebuiltStore,
    lambda: EmptyDisk(is_alone=True),
    lambda: DeviceTrouble(Incident("a stall", "the leader", "EIO"), file_system="xfs"),
    MixedLeaders,
    lambda: SnapshotTransfer("killed"),
    lambda: Shortage("descriptors"),
    partial(random.Random(1).choice(WORKS), "threads"),
    partial(random.Random(2).choice(WORKS), "memory"),
)
