"""Decides from the members' hashes whether they agree, and who does not."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from enum import Enum
from typing import Final, NamedTuple, TypeAlias

from zetcd.scalars import NodeID, Revision

#: In an alarm: it is not known which member is wrong.
UNKNOWN_MEMBER: Final[NodeID] = 0


#: Hashes that can be compared, by member.
_Hashes: TypeAlias = dict[NodeID, int]


class MemberHash(NamedTuple):
    """What a member answered; all of one revision."""

    member_id: NodeID
    hash: int
    #: Which changes the hash leaves out.
    compact_revision: Revision
    #: Over users and roles.
    users_hash: int = 0
    #: Auth revision of that; 0 = the member's version knows no users.
    users_revision: int = 0


class Outcome(Enum):
    """What a comparison showed."""

    EQUAL = "equal"
    DIFFERENT = "different"
    #: Made with different compact revisions: says nothing.
    INCOMPARABLE = "incomparable"


class Comparison(NamedTuple):
    """The result of `compare_hashes`."""

    outcome: Outcome
    #: Members whose history is wrong, ascending; `UNKNOWN_MEMBER` alone if nobody can tell.
    suspects: tuple[NodeID, ...] = ()


def compare_hashes(hashes: Sequence[MemberHash], voters: Collection[NodeID]) -> Comparison:
    """Compare hashes of one revision.

    Args:
        hashes: One of each member that answered.
        voters: All voters, answered or not: what most of them hold counts as right.
    """
    histories: dict[int, _Hashes] = {}
    users: dict[int, _Hashes] = {}
    for each in hashes:
        histories.setdefault(each.compact_revision, {})[each.member_id] = each.hash
        if each.users_revision:
            users.setdefault(each.users_revision, {})[each.member_id] = each.users_hash
    suspects: dict[NodeID, None] = {}
    for group in (*histories.values(), *users.values()):
        suspects.update(dict.fromkeys(_suspects(group, voters)))
    if suspects:
        return Comparison(Outcome.DIFFERENT, tuple(sorted(suspects)))
    return Comparison(Outcome.EQUAL if len(histories) <= 1 else Outcome.INCOMPARABLE)


def _suspects(group: _Hashes, voters: Collection[NodeID]) -> tuple[NodeID, ...]:
    """Return who differs among hashes that can be compared."""
    if len(set(group.values())) == 1:
        return ()
    votes = Counter(value for member_id, value in group.items() if member_id in voters)
    for value, count in votes.items():
        if count * 2 > len(voters):
            return tuple(member_id for member_id, found in group.items() if found != value)
    return (UNKNOWN_MEMBER,)
