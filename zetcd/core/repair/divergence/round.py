"""Runs a single comparison round by querying all members, handling timeouts and computing the result."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple, TypeAlias

from zetcd.common.scalars import Index, NodeID, RequestID, Revision
from zetcd.messages.cluster import Member
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import HashAnswer, HashProgress, HashQuery

#: How often a query is resent until a final response arrives.
REPEAT_SECONDS: Final = 1.0
#: How long to wait for an unresponsive member, whose snapshot actor may just be temporarily busy.
SILENT_SECONDS_MAX: Final = 15.0
#: How long to wait for a lagging member to reach the revision at which hashes are compared.
BEHIND_SECONDS_MAX: Final = 60.0
#: How long to wait for a lagging member to reach the index at which digests are compared.
DIGEST_BEHIND_SECONDS_MAX: Final = 15.0
#: Maximum duration of a round, even if a member is still working on its response.
ROUND_SECONDS_MAX: Final = 1800.0
#: The member id used in an alarm when the corrupt member cannot be identified.
UNKNOWN_MEMBER: Final[NodeID] = 0


#: A set of comparable hashes, keyed by member id.
_Hashes: TypeAlias = dict[NodeID, int]


class MemberHash(NamedTuple):
    """The hashes reported by one member. All responses in a round refer to the same revision."""

    member_id: NodeID
    hash: int
    #: The member's compact revision. It determines which changes are excluded from the hash.
    compact_revision: Revision
    #: Hash of the users and roles.
    users_hash: int = 0
    #: The auth revision at which ``users_hash`` was computed, or 0 if the member's version does not support users.
    users_revision: int = 0
    #: See `HashAnswer.is_copy`.
    is_copy: bool = False


class Outcome(Enum):
    """The outcome of a comparison."""

    EQUAL = "equal"
    DIFFERENT = "different"
    #: The hashes were computed with different compact revisions, so they cannot be compared.
    INCOMPARABLE = "incomparable"


class Comparison(NamedTuple):
    """The result of `compare_hashes`."""

    outcome: Outcome
    #: The sorted ids of the members with a mismatched hash, or just `UNKNOWN_MEMBER` if no hash has a majority.
    suspects: tuple[NodeID, ...] = ()


def compare_hashes(hashes: Sequence[MemberHash], voters: Collection[NodeID]) -> Comparison:
    """Compare the hashes that members computed at the same revision.

    Args:
        hashes: One hash from each member that responded.
        voters: All voters, including those that did not respond. The hash shared by a majority of them is considered
            correct.
    """
    histories: dict[int, _Hashes] = {}
    users: dict[int, _Hashes] = {}
    for each in hashes:
        histories.setdefault(each.compact_revision, {})[each.member_id] = each.hash
        if each.users_revision:
            users.setdefault(each.users_revision, {})[each.member_id] = each.users_hash
    suspects: dict[NodeID, None] = {}
    copies = [each.member_id for each in hashes if each.is_copy]
    for group in (*histories.values(), *users.values()):
        suspects.update(dict.fromkeys(_suspects(group, voters, copies)))
    if suspects:
        return Comparison(Outcome.DIFFERENT, tuple(sorted(suspects)))
    return Comparison(Outcome.EQUAL if len(histories) <= 1 else Outcome.INCOMPARABLE)


def _suspects(
    group: _Hashes, voters: Collection[NodeID], copies: Collection[NodeID]
) -> tuple[NodeID, ...]:
    """Return the members in ``group`` whose hash differs from the majority hash."""
    if len(set(group.values())) == 1:
        return ()
    right = _right_hash(group, voters, copies)
    if right is None:
        return (UNKNOWN_MEMBER,)
    return tuple(member_id for member_id, found in group.items() if found != right)


def _right_hash(
    group: _Hashes, voters: Collection[NodeID], copies: Collection[NodeID]
) -> int | None:
    """Return the hash shared by all members or by a majority of voters, or None if there is no such hash.

    Members whose store was copied from another member and has not been verified yet do not count toward the majority.
    """
    is_unanimous = len(set(group.values())) == 1 and all(each in group for each in voters)
    for value in group.values():
        votes = sum(group.get(each) == value for each in voters if each not in copies)
        if is_unanimous or votes * 2 > len(voters):
            return value
    return None


class RoundResult(NamedTuple):
    """The result of a round."""

    revision: Revision
    comparison: Comparison
    #: A (member id, reason) pair for each member that did not provide a hash, sorted by member id.
    failures: tuple[tuple[NodeID, str], ...]
    #: Number of members whose hashes were compared.
    compared_count: int
    #: The index at which digests were compared, or 0 if key history hashes were compared instead.
    applied: Index = 0
    #: The members whose hash matches the majority hash.
    agreeing: tuple[NodeID, ...] = ()

    @property
    def is_passed(self) -> bool:
        """Whether every member responded and all hashes match."""
        return not self.failures and self.comparison.outcome is Outcome.EQUAL

    @property
    def deserves_repetition(self) -> bool:
        """Whether the round was disrupted by a compaction or restart, in which case a retry is likely to succeed."""
        is_incomparable = self.comparison.outcome is Outcome.INCOMPARABLE
        return is_incomparable or any(reason in _PASSING for _, reason in self.failures)


_COMPACTED: Final = "its history was compacted meanwhile"
_NO_DIGEST: Final = "it has no digest for the requested log index"
_PASSING: Final = (_COMPACTED, _NO_DIGEST)


@dataclass(slots=True)
class _Asked:
    """Tracks the query sent to one member during a comparison round."""

    ask_at: float
    #: The time of the member's latest response, or the start of the round if it has not responded yet.
    heard_at: float
    #: The time at which the member first reported that it is lagging, or infinity if it is not lagging.
    behind_since: float = float("inf")
    answer: MemberHash | None = None
    failure: str = ""

    @property
    def is_over(self) -> bool:
        return self.answer is not None or bool(self.failure)


class Round:
    """A single comparison of all members at one revision, which produces a `RoundResult`.

    Invariant: every member has responded, has been marked as failed, or will be queried again.
    """

    __slots__ = ("_asked", "_end_at", "_index", "_node_id", "_round_id", "_voters", "revision")

    def __init__(
        self,
        node_id: NodeID,
        round_id: RequestID,
        revision: Revision,
        members: Sequence[Member],
        now: float,
        *,
        index: Index = 0,
    ) -> None:
        """Compare the members' digests at ``index``, or their hashes at ``revision`` if ``index`` is 0.

        ``members`` includes this member.
        """
        self._index = index
        self._node_id = node_id
        self._round_id = round_id
        self.revision = revision
        self._asked = {each.id: _Asked(now, now) for each in sorted(members, key=_id_of)}
        self._voters = tuple(sorted(each.id for each in members if not each.is_learner))
        self._end_at = now + ROUND_SECONDS_MAX

    def step(self, answer: HashAnswer, now: float) -> None:
        """Record a member's response, ignoring responses from other rounds."""
        asked = self._asked.get(answer.sender)
        if answer.round_id != self._round_id or asked is None or asked.is_over:
            return
        asked.heard_at = now
        if answer.progress is HashProgress.DONE:
            asked.answer = MemberHash(
                answer.sender,
                answer.hash,
                answer.compact_revision,
                answer.users_hash,
                answer.users_revision,
                answer.is_copy,
            )
        elif answer.progress is HashProgress.COMPACTED:
            asked.failure = _NO_DIGEST if self._index else _COMPACTED
        elif answer.progress is HashProgress.BEHIND:
            asked.behind_since = min(asked.behind_since, now)
        else:
            asked.behind_since = float("inf")

    def queries(self, now: float) -> list[HashQuery | DigestQuery]:
        """Mark members that have timed out as failed, and return the queries that are due to be sent."""
        queries: list[HashQuery | DigestQuery] = []
        for member_id, asked in self._asked.items():
            if asked.is_over:
                continue
            asked.failure = self._reason_to_give_up(asked, now)
            if not asked.failure and asked.ask_at <= now:
                asked.ask_at = now + REPEAT_SECONDS
                head = (self._node_id, member_id, self._round_id)
                index = self._index
                queries.append(
                    DigestQuery(*head, index) if index else HashQuery(*head, self.revision)
                )
        return queries

    def _reason_to_give_up(self, asked: _Asked, now: float) -> str:
        if now - asked.heard_at >= SILENT_SECONDS_MAX:
            return f"it did not answer for {SILENT_SECONDS_MAX:.0f} s"
        patience = DIGEST_BEHIND_SECONDS_MAX if self._index else BEHIND_SECONDS_MAX
        if now - asked.behind_since >= patience:
            return f"it had not reached revision {self.revision} after {patience:.0f} s"
        if now >= self._end_at:
            return f"it did not finish within {ROUND_SECONDS_MAX:.0f} s"
        return ""

    def result(self) -> RoundResult | None:
        """Return the result of the round, or None if any responses are still outstanding."""
        if not all(asked.is_over for asked in self._asked.values()):
            return None
        hashes = [each.answer for each in self._asked.values() if each.answer is not None]
        failures = [(key, each.failure) for key, each in self._asked.items() if each.failure]
        comparison = compare_hashes(hashes, self._voters)
        copies = [each.member_id for each in hashes if each.is_copy]
        right = _right_hash({each.member_id: each.hash for each in hashes}, self._voters, copies)
        agreeing = [each.member_id for each in hashes if each.hash == right]
        return RoundResult(
            self.revision, comparison, tuple(failures), len(hashes), self._index, tuple(agreeing)
        )

    def wake_at(self) -> float:
        """Return the time at which `queries` should next be called."""
        due = (each.ask_at for each in self._asked.values() if not each.is_over)
        return min(due, default=0.0)


def _id_of(member: Member) -> NodeID:
    return member.id
