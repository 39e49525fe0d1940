"""Decides whether a digest mismatch triggers a store repair or an alarm that blocks writes."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, NodeID
from zetcd.core.repair.divergence.round import UNKNOWN_MEMBER, RoundResult
from zetcd.messages.digest import DigestResult

#: Number of times a member with a mismatched digest is told to repair itself before a CORRUPT alarm is raised. The
#: member first replays its own log, and then fetches a snapshot. One attempt is spare, because a message could be lost,
#: or could arrive while the member is already rebuilding from a checkpoint that has the same corruption.
REPAIRS_MAX: Final = 3


class Decision(NamedTuple):
    """The actions to take after a comparison round."""

    #: See `DigestResult.differing`.
    differing: tuple[tuple[NodeID, Index], ...] = ()
    #: The members for which to raise a CORRUPT alarm.
    alarms: tuple[NodeID, ...] = ()


class Comparisons:
    """Tracks the results of previous comparison rounds, including rounds run by other members."""

    __slots__ = ("_agreed_at", "_repairs", "_was_inconclusive")

    def __init__(self) -> None:
        #: For each member, the latest index at which its digest was complete and matched the majority digest.
        self._agreed_at: dict[NodeID, Index] = {}
        #: For each member, the number of repairs requested since its digest last matched.
        self._repairs: dict[NodeID, int] = {}
        self._was_inconclusive = False

    def decide(self, result: RoundResult, named: Collection[NodeID] = ()) -> Decision:
        """Decide how to act on a round run by this member.

        ``named`` lists the members that already have an active alarm.
        """
        suspects = result.comparison.suspects
        was_unclear, self._was_inconclusive = self._was_inconclusive, UNKNOWN_MEMBER in suspects
        if self._was_inconclusive:
            # No digest has a majority. If a member did not respond, wait one more round in case it is restarting.
            return Decision() if result.failures and not was_unclear else Decision(alarms=suspects)
        if UNKNOWN_MEMBER in named:
            # An earlier round had no majority. The current majority might consist only of copies of a single store, so
            # leave the decision to an administrator.
            return Decision()
        unrepaired = tuple(each for each in suspects if self._repairs.get(each, 0) >= REPAIRS_MAX)
        # Also skip members that already have an alarm, because their repair count may have been lost in a restart.
        differing = [each for each in suspects if each not in unrepaired and each not in named]
        return Decision(tuple((each, self.suspect_from(each)) for each in differing), unrepaired)

    def record(self, result: DigestResult) -> None:
        """Record the result of a comparison round, as announced by the leader."""
        for member_id in result.agreeing:
            self._repairs.pop(member_id, None)
            if result.is_complete:
                self._agreed_at[member_id] = result.index
        for member_id, _ in result.differing:
            self._repairs[member_id] = self._repairs.get(member_id, 0) + 1

    def suspect_from(self, member_id: NodeID) -> Index:
        """Return the first index at which a member's digest has not been verified."""
        return self._agreed_at.get(member_id, -1) + 1
