"""Runs a single comparison round by querying all members, handling timeouts and computing the result."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, NodeID, RequestID, Revision
from zetcd.messages.cluster import Member
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import HashProgress, HashQuery, HashReply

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
type _Hashes = dict[NodeID, int]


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
    #: See `HashReply.is_copy`.
    is_copy: bool = False


class ComparisonOutcome(Enum):
    """The outcome of a comparison."""

    EQUAL = "equal"
    DIFFERENT = "different"
    #: The hashes were computed with different compact revisions, so they cannot be compared.
    INCOMPARABLE = "incomparable"


class Comparison(NamedTuple):
    """The result of `compare_hashes`."""

    outcome: ComparisonOutcome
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
        return Comparison(ComparisonOutcome.DIFFERENT, tuple(sorted(suspects)))
    return Comparison(
        ComparisonOutcome.EQUAL if len(histories) <= 1 else ComparisonOutcome.INCOMPARABLE
    )


def _suspects(
    group: _Hashes, voters: Collection[NodeID], copies: Collection[NodeID]
) -> tuple[NodeID, ...]:
    """Return the members in ``group`` whose hash differs from the majority hash."""
    if len(set(group.values())) == 1:
        return ()
    right = _majority_hash(group, voters, copies)
    if right is None:
        return (UNKNOWN_MEMBER,)
    return tuple(member_id for member_id, found in group.items() if found != right)


def _majority_hash(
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
        return not self.failures and self.comparison.outcome is ComparisonOutcome.EQUAL

    @property
    def should_retry(self) -> bool:
        """Whether the round was disrupted by a compaction or restart, in which case a retry is likely to succeed."""
        is_incomparable = self.comparison.outcome is ComparisonOutcome.INCOMPARABLE
        return is_incomparable or any(reason in _TRANSIENT_FAILURES for _, reason in self.failures)


_COMPACTED: Final = "its history was compacted meanwhile"
_NO_DIGEST: Final = "it has no digest for the requested log index"
_TRANSIENT_FAILURES: Final = (_COMPACTED, _NO_DIGEST)


@dataclass(slots=True)
class _MemberQuery:
    """Tracks the query sent to one member during a comparison round."""

    query_at: float
    #: The time of the member's latest response, or the start of the round if it has not responded yet.
    last_contact: float
    #: The time at which the member first reported that it is lagging, or infinity if it is not lagging.
    behind_since: float = float("inf")
    response: MemberHash | None = None
    failure: str = ""

    @property
    def is_finished(self) -> bool:
        return self.response is not None or bool(self.failure)


class Round:
    """A single comparison of all members at one revision, which produces a `RoundResult`.

    Invariant: every member has responded, has been marked as failed, or will be queried again.
    """

    __slots__ = ("_end_at", "_index", "_node_id", "_queries", "_round_id", "_voters", "revision")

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
        self._queries = {each.id: _MemberQuery(now, now) for each in sorted(members, key=_id_of)}
        self._voters = tuple(sorted(each.id for each in members if not each.is_learner))
        self._end_at = now + ROUND_SECONDS_MAX

    def step(self, response: HashReply, now: float) -> None:
        """Record a member's response, ignoring responses from other rounds."""
        requested = self._queries.get(response.sender)
        if response.round_id != self._round_id or requested is None or requested.is_finished:
            return
        requested.last_contact = now
        if response.progress is HashProgress.DONE:
            requested.response = MemberHash(
                member_id=response.sender,
                hash=response.hash,
                compact_revision=response.compact_revision,
                users_hash=response.users_hash,
                users_revision=response.users_revision,
                is_copy=response.is_copy,
            )
        elif response.progress is HashProgress.COMPACTED:
            requested.failure = _NO_DIGEST if self._index else _COMPACTED
        elif response.progress is HashProgress.BEHIND:
            requested.behind_since = min(requested.behind_since, now)
        else:
            requested.behind_since = float("inf")

    def queries(self, now: float) -> list[HashQuery | DigestQuery]:
        """Mark members that have timed out as failed, and return the queries that are due to be sent."""
        queries: list[HashQuery | DigestQuery] = []
        for member_id, requested in self._queries.items():
            if requested.is_finished:
                continue
            requested.failure = self._timeout_reason(requested, now)
            if not requested.failure and requested.query_at <= now:
                requested.query_at = now + REPEAT_SECONDS
                head = (self._node_id, member_id, self._round_id)
                index = self._index
                queries.append(
                    DigestQuery(*head, index) if index else HashQuery(*head, self.revision)
                )
        return queries

    def _timeout_reason(self, requested: _MemberQuery, now: float) -> str:
        if now - requested.last_contact >= SILENT_SECONDS_MAX:
            return f"it did not answer for {SILENT_SECONDS_MAX:.0f} s"
        timeout = DIGEST_BEHIND_SECONDS_MAX if self._index else BEHIND_SECONDS_MAX
        if now - requested.behind_since >= timeout:
            return f"it had not reached revision {self.revision} after {timeout:.0f} s"
        if now >= self._end_at:
            return f"it did not finish within {ROUND_SECONDS_MAX:.0f} s"
        return ""

    def result(self) -> RoundResult | None:
        """Return the result of the round, or None if any responses are still outstanding."""
        if not all(requested.is_finished for requested in self._queries.values()):
            return None
        hashes = [each.response for each in self._queries.values() if each.response is not None]
        failures = [(key, each.failure) for key, each in self._queries.items() if each.failure]
        comparison = compare_hashes(hashes, self._voters)
        copies = [each.member_id for each in hashes if each.is_copy]
        right = _majority_hash({each.member_id: each.hash for each in hashes}, self._voters, copies)
        agreeing = [each.member_id for each in hashes if each.hash == right]
        return RoundResult(
            revision=self.revision,
            comparison=comparison,
            failures=tuple(failures),
            compared_count=len(hashes),
            applied=self._index,
            agreeing=tuple(agreeing),
        )

    def wake_at(self) -> float:
        """Return the time at which `queries` should next be called."""
        due = (each.query_at for each in self._queries.values() if not each.is_finished)
        return min(due, default=0.0)


def _id_of(member: Member) -> NodeID:
    return member.id
