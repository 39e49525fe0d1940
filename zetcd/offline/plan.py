"""Decides from which copy a cluster continues: a member's data or a folder of the archive. It performs no I/O.

Copies are compared by history, then by term and index. Revisions and times decide nothing, because some changes have
no revision and log entries have no time. If the newest copy is unclear, the administrator chooses.

Each source is present, absent or unknown. `advise` never takes an unknown source for an absent one, and is the only
entry for the commands that give advice.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from zetcd.common.scalars import Index, Revision
from zetcd.errors import InvalidArgument
from zetcd.health.survivor import has_diverged, rank_survivors
from zetcd.health.verdict import codes, quorum_of
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates


class Kinship(StrEnum):
    """How a folder of the archive relates to the members' data."""

    SAME = "same history"
    #: The folder has the members' history id, but other entries.
    FORK = "diverged"
    EARLIER = "earlier history"
    LATER = "later history"
    UNKNOWN = "not compared"


class ArchiveEnd(NamedTuple):
    """The last restorable point in one folder of the archive."""

    #: The value of ``--cluster`` that selects the folder.
    label: str
    kinship: Kinship
    last_entry: Index
    #: The last known revision and time, or 0 and an empty string.
    revision: Revision = 0
    time: str = ""
    #: Whether a cluster is still writing to the folder. False proves nothing, because a cluster may be idle.
    is_growing: bool = False


class Obstacles(NamedTuple):
    """What hides a member's data, or keeps the member from using it."""

    #: The sources on this machine that are locked or unreadable.
    unreadable: tuple[str, ...] = ()
    #: A description of each full disk.
    full_disks: tuple[str, ...] = ()
    #: The members that run, but were not compared.
    unheard: tuple[Candidate, ...] = ()
    #: The names of this machine's members that have an expired certificate, which a stopped member cannot report.
    expired: tuple[str, ...] = ()


Copy = Candidate | ArchiveEnd


class Remedy(Enum):
    """The kinds of plan."""

    NONE = auto()
    #: A running member has not reported its data yet, or the members are about to elect a leader.
    WAIT = auto()
    #: Some members are unknown, so the administrator must find them or choose without them.
    FIND = auto()
    CHOOSE = auto()
    #: The members can elect a leader once they run.
    START = auto()
    #: The cluster keeps serving, and the members that contradict it start again without data.
    REFILL = auto()
    #: Every member continues from one member's data.
    REJOIN = auto()
    #: One member continues alone.
    FORCE = auto()
    RESTORE = auto()
    #: The archive shows that the cluster runs where this machine cannot see it.
    ALIVE = auto()
    #: The administrator must first remove a known cause, which loses nothing.
    UNBLOCK = auto()

    @property
    def loses_data(self) -> bool:
        """Whether a plan of this kind can lose acknowledged writes."""
        return self in (Remedy.REFILL, Remedy.REJOIN, Remedy.FORCE, Remedy.RESTORE)


class Plan(NamedTuple):
    """What to do, and with which data."""

    remedy: Remedy
    #: The copy to continue from. If the choice is still open, it is the best one that is known.
    kept: Copy | None = None
    #: The copies that have entries which ``kept`` lacks.
    rivals: tuple[Copy, ...] = ()


def end_of(member: Candidate) -> Recoverable:
    """Return a member's recoverable data, which is empty if it is unknown."""
    return member.recoverable or Recoverable()


def usable_members(found: Candidates) -> list[Candidate]:
    """Return the members from which the cluster can continue. Those that serve come first, and then the newest."""
    ranked = rank_survivors({each: end_of(each) for each in found.members})
    serving = [each for each in found.members if _is_serving(each, found)]
    return list(dict.fromkeys([*serving, *ranked]))


def _is_serving(member: Candidate, found: Candidates) -> bool:
    # A member that has contradicted the leader cannot see the quorum, but those that follow one report no data.
    has_leader = member.recoverable is None and any(each.contradicts for each in found.members)
    is_excluded = member.contradicts or codes.LOGS_OUTDATED in member.findings
    return member.is_running and not is_excluded and (found.has_quorum or has_leader)


def expired_members(found: Candidates) -> list[Candidate]:
    """Return the members that report an expired certificate."""
    return [each for each in found.members if codes.CERTIFICATE_EXPIRED in each.findings]


def unknown_members(found: Candidates) -> list[Candidate]:
    """Return the members whose data could not be read, except those that are known to serve."""
    return [e for e in found.members if e.recoverable is None and not _is_serving(e, found)]


def unexplained_folders(found: Candidates, folders: Sequence[ArchiveEnd]) -> list[ArchiveEnd]:
    """Return the folders that only an unseen part of this cluster, or its successor, could still be writing to."""
    if any(_is_serving(each, found) for each in found.members):
        return [each for each in folders if each.kinship is Kinship.LATER]
    last = max((end_of(each).index for each in found.members), default=0)
    return [
        each
        for each in folders
        if each.kinship is not Kinship.EARLIER
        and (each.kinship is not Kinship.SAME or each.last_entry > last)
    ]


def advise(
    found: Candidates, folders: Sequence[ArchiveEnd], obstacles: Obstacles, keep: str | None = None
) -> Plan:
    """Return the plan for the copy ``keep``, or for the newest copy, unless something speaks against it.

    Raises:
        InvalidArgument: no single copy with data is called ``keep``.
    """
    try:
        plan = propose(found, folders) if keep is None else plan_for(keep, found, folders)
    except InvalidArgument:
        if not obstacles.unreadable:
            raise
        return Plan(Remedy.UNBLOCK)
    if plan.remedy is Remedy.NONE:
        return plan
    if growing := tuple(each for each in unexplained_folders(found, folders) if each.is_growing):
        return Plan(Remedy.ALIVE, rivals=growing)
    if plan.remedy is Remedy.FORCE and obstacles.unheard:
        plan = plan._replace(remedy=Remedy.FIND)
    is_blocked = keep is None and (obstacles.unreadable or obstacles.full_disks)
    if is_blocked or (plan.remedy is Remedy.FIND and expired_members(found)):
        return plan._replace(remedy=Remedy.UNBLOCK)
    return plan


def propose(found: Candidates, folders: Sequence[ArchiveEnd]) -> Plan:
    """Return the plan that keeps the newest copy, or one that asks the administrator."""
    best = next(iter(usable_members(found)), None)
    rivals = tuple(folders) if best is None else _rivals(best, found, folders)
    unknown = [each for each in found.members if each.recoverable is None]
    if any(each.contradicts for each in unknown):
        return Plan(Remedy.WAIT)
    if best is not None and _is_serving(best, found):
        is_split = any(each.contradicts for each in found.members)
        return Plan(Remedy.CHOOSE if is_split else Remedy.NONE, best, rivals)
    if any(each.is_running for each in unknown):
        return Plan(Remedy.WAIT)
    if best is None or unknown:
        return Plan(Remedy.FIND if unknown else Remedy.CHOOSE, best, rivals)
    match rivals:
        case []:
            plan = plan_for(best.id, found, folders)
            is_electing = plan.remedy is Remedy.START and all(e.is_running for e in found.members)
            return Plan(Remedy.WAIT) if is_electing else plan
        case [ArchiveEnd(kinship=Kinship.SAME) as ahead]:
            return plan_for(ahead.label, found, folders)
    return Plan(Remedy.CHOOSE, best, rivals)


def plan_for(name: str, found: Candidates, folders: Sequence[ArchiveEnd]) -> Plan:
    """Return the plan that keeps the copy with this name or member id.

    Raises:
        InvalidArgument: no single copy with data has that name.
    """
    if any(each.contradicts and each.recoverable is None for each in found.members):
        return Plan(Remedy.WAIT)
    members = usable_members(found)
    copies: list[Copy] = [*members, *folders]
    named = [e for e in copies if e.label == name or (isinstance(e, Candidate) and e.id == name)]
    if len(named) != 1:
        names = ", ".join(each.label for each in copies) or "none"
        raise InvalidArgument(
            f"--keep is {name!r}, but must name one of the copies that have data: {names}"
        )
    (kept,) = named
    rivals = _rivals(kept, found, folders)
    remedy = Remedy.RESTORE if isinstance(kept, ArchiveEnd) else _remedy(kept, found, rivals)
    return Plan(remedy, kept, rivals)


def missed_revision(kept: Candidate, others: Sequence[Copy]) -> int:
    """Return the highest revision of ``others`` if ``kept`` may not have reached it, or else 0."""
    highest = max(
        (
            e.revision if isinstance(e, ArchiveEnd) else (e.recoverable or Recoverable()).revision
            for e in others
        ),
        default=0,
    )
    return highest if highest > end_of(kept).revision else 0


def _remedy(kept: Candidate, found: Candidates, rivals: Sequence[Copy]) -> Remedy:
    members = found.members
    if _is_serving(kept, found):
        return Remedy.REFILL if any(each.contradicts for each in members) else Remedy.NONE
    if any(e.is_running and not e.recoverable and not _is_serving(e, found) for e in members):
        return Remedy.WAIT
    intact = [each for each in members if end_of(each).is_intact and not each.contradicts]
    is_agreed = kept in intact and not any(isinstance(each, Candidate) for each in rivals)
    voters = next((e.voters for e in (kept, *members) if e.voters), tuple(e.id for e in members))
    # Copies that lack committed entries could elect one of their own, even by an older list of voters.
    behind = [each for each in intact if end_of(each).index < end_of(kept).committed]
    could_split = any(_is_majority(behind, each.voters or voters) for each in behind)
    if is_agreed and _is_majority(intact, voters) and not could_split:
        return Remedy.START
    are_all_there = all(each.recoverable or each.is_running for each in members)
    return Remedy.REJOIN if are_all_there and len(members) > 1 else Remedy.FORCE


def _is_majority(members: Sequence[Candidate], voters: Sequence[str]) -> bool:
    return sum(each.id in voters for each in members) >= quorum_of(len(voters))


def _rivals(kept: Copy, found: Candidates, folders: Sequence[ArchiveEnd]) -> tuple[Copy, ...]:
    members = usable_members(found)
    folders = [each for each in folders if each != kept and each.kinship is not Kinship.EARLIER]
    if isinstance(kept, ArchiveEnd):
        last = kept.last_entry if kept.kinship is Kinship.SAME else 0
        ahead = [
            each
            for each in members
            if end_of(each).index > last
            or _is_serving(each, found)
            or _has_more(each, members[0], found)
        ]
    else:
        last = end_of(kept).index
        ahead = [each for each in members if _has_more(each, kept, found)]
    return (*ahead, *(e for e in folders if e.kinship is not Kinship.SAME or e.last_entry > last))


def _has_more(other: Candidate, kept: Candidate, found: Candidates) -> bool:
    """Return whether ``other`` may have acknowledged entries that ``kept`` lacks."""
    if _is_serving(kept, found):
        return other.contradicts
    one, two = end_of(other), end_of(kept)
    is_longer = (one.term, one.index) > (two.term, two.index)
    is_apart = _is_serving(other, found) or (other.contradicts and not kept.contradicts)
    return is_apart or is_longer or has_diverged(one, two)
