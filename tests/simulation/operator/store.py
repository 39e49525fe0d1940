"""Models zetcd for the operator simulator, tracking members, quorums and the writes on each disk.

Health verdicts are computed by the real `zetcd.health` code.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from zetcd.health import assess
from zetcd.health.verdict import quorum_of
from zetcd.messages.cluster import AlarmMember, Member
from zetcd.messages.damage import RepairCondition
from zetcd.messages.health import (
    ClusterView,
    Follower,
    MemberReport,
    NodeCondition,
)
from zetcd.operator.spec import release_of

#: The release that last changed the formats. The step to it from 0.3.0 is the model of any such change.
NEW_FORMATS = "0.4.0"


class Refused(Exception):
    """Raised when the apiserver or a member rejects a call."""


@dataclass(eq=False)
class History:
    """A cluster history, which begins with a bootstrap, a restore or a forced new cluster."""

    id: int
    cluster_id: int
    members: dict[int, Member]
    #: The number of writes acknowledged so far.
    writes: int = 0
    leader: int = 0
    alarms: list[AlarmMember] = field(default_factory=list)
    store_bytes: int = 1 << 20
    #: The id of the restore that created this history, or empty if it was bootstrapped or copied.
    order: str = ""
    #: Whether its archiver is to record that it has replaced the others.
    takes_over: bool = False
    #: The history that this one was forced from.
    forced_from: History | None = None
    #: Whether this history started from the latest surviving data, or started empty because no data survived.
    is_newest: bool = False
    #: Whether a client has written to this history or to the one that it was copied from.
    is_served: bool = False
    #: The release that each member last ran.
    versions: dict[int, str] = field(default_factory=dict)
    #: The oldest release that can read the data that this cluster writes.
    needs_version: str = ""
    #: The name of the Secret that contains the root password, or empty if authentication is disabled.
    root_secret: str = ""

    @property
    def voters(self) -> list[int]:
        return [each.id for each in self.members.values() if not each.is_learner]


@dataclass(eq=False)
class Disk:
    """The contents of a volume. A disk without a history is empty."""

    node: str = ""
    history: History | None = None
    member_id: int = 0
    writes: int = 0
    is_recovering: bool = False
    #: The time remaining until the member has repaired its store. The repair continues across restarts.
    repair_seconds: float = 0
    #: The exit code and error message with which any member using this disk fails.
    failure: tuple[int, str] | None = None
    #: The oldest release that can read this disk. Earlier releases report it as damaged.
    needs_version: str = ""


@dataclass(eq=False)
class Process:
    """A running member. If its node is unreachable, it is isolated and may outlive its pod."""

    name: str
    disk: Disk
    quota: int
    version: str
    #: The certificates that the member has loaded, and when it loaded them.
    bundle: object = None


def voting(history: History, processes: list[Process]) -> list[int]:
    """Return the ids of the voters among these processes that are currently able to vote."""
    disks = (each.disk for each in processes)
    ids = {e.member_id for e in disks if e.history is history and not e.is_recovering}
    return [each for each in history.voters if each in ids]


def has_quorum(history: History, processes: list[Process]) -> bool:
    return len(voting(history, processes)) >= quorum_of(len(history.voters))


def advance(history: History, connected: list[Process]) -> None:
    """If there is a quorum, elect a leader and bring the other members up to date."""
    if not has_quorum(history, connected):
        history.leader = 0
        return
    if history.leader not in voting(history, connected):
        history.leader = voting(history, connected)[0]
    for each in connected:
        disk = each.disk
        if disk.history is history and disk.member_id in history.members:
            disk.is_recovering = disk.is_recovering and disk.writes < history.writes
            disk.writes = history.writes
            old = history.members[disk.member_id]
            history.members[old.id] = Member(old.id, each.name, old.peer_urls, (), old.is_learner)
            history.versions[old.id] = each.version
    _agree_on_formats(history, [each for each in connected if each.disk.history is history])


def _agree_on_formats(history: History, processes: list[Process]) -> None:
    versions = (history.versions.get(each, "0.0") for each in history.members)
    if all(release_of(each) >= release_of(NEW_FORMATS) for each in versions):
        history.needs_version = NEW_FORMATS
    for each in processes:
        each.disk.needs_version = history.needs_version


def verdict_of(process: Process, connected: list[Process], now: float):
    """Return a member's verdict on the health of its cluster."""
    history = process.disk.history
    peers = {e.disk.member_id: e for e in connected if e.disk.history is history}
    peers = {number: each for number, each in peers.items() if number in history.members}
    followers = tuple(
        Follower(
            each.id,
            is_learner=each.is_learner,
            is_active=each.id in peers,
            is_recovering=each.id in peers and peers[each.id].disk.is_recovering,
        )
        for each in history.members.values()
        if each.id != history.leader
    )

    def report(each: Process) -> MemberReport:
        return MemberReport(
            each.disk.member_id,
            each.name,
            each.version,
            leader=history.leader,
            is_recovering=each.disk.is_recovering,
            condition=NodeCondition(
                tuple(history.alarms),
                history.store_bytes,
                each.quota,
                repair=RepairCondition("store" if each.disk.repair_seconds else ""),
            ),
            followers=followers if each.disk.member_id == history.leader else (),
            history=history.id,
        )

    others = tuple(report(each) for each in peers.values() if each is not process)
    members = tuple(history.members.values())
    return assess(
        ClusterView(
            history.cluster_id,
            report(process),
            members,
            others,
            tuple(peers),
            tuple(history.versions.items()),
        ),
        now,
    )
