"""Plans a log replay: where it starts, where it is compared with the store, and where it ends."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from zetcd.common.scalars import Index, Term
from zetcd.core.mvcc.state import StoreState
from zetcd.core.wal.log_index import LogIndex


@dataclass(frozen=True, slots=True, order=True)
class Base:
    """A store state that can serve as the starting point for a replay."""

    index: Index
    term: Term
    #: The checkpoint's file name, or an empty string if the starting point is the empty store.
    name: str = ""


#: The empty store, before any entries have been applied.
EMPTY_BASE = Base(0, 0)


class ComparisonMode(Enum):
    """The kind of comparison that is possible between the member's store and the replayed store."""

    #: Both stores are at the same index, so all of their data must match.
    EXACT = 1
    #: The store is ahead of the log, so only the key history that they have in common must match.
    HISTORY = 2
    #: The stores cannot be compared. The reason is recorded in the plan.
    NONE = 3


class ReplayPlan(NamedTuple):
    """A plan for replaying the log and comparing the result with the store."""

    #: The state to start from, or None if the log cannot be replayed.
    base: Base | None
    comparison: ComparisonMode
    #: The log index at which the two stores are compared.
    compare_index: Index = 0
    #: The index of the last entry to replay.
    end_index: Index = 0
    #: The reason why the comparison or the replay is not possible.
    reason: str = ""
    is_corrupt: bool = False


def plan_replay(
    index: LogIndex, bases: Sequence[Base], state: StoreState | None, *, prefers_oldest: bool
) -> ReplayPlan:
    """Choose the starting point for a log replay and the index at which to compare the result with the store.

    Args:
        index: The `LogIndex` of the log to replay.
        bases: The verified checkpoints, in any order.
        state: The store's state, or None if there is no store to compare.
        prefers_oldest: Whether to start from the oldest usable state instead of the newest, replaying as much of the
            log as possible.
    """
    commit = index.hard_state.commit
    usable = sorted(each for each in (EMPTY_BASE, *bases) if _can_replay_from(each, index))
    if not usable:
        return ReplayPlan(
            None,
            ComparisonMode.NONE,
            reason=f"the log starts at index {index.first_index}, and no checkpoint covers the entries before it",
            is_corrupt=True,
        )
    reason = "there is no store to compare"
    if state is not None:
        applied = state.consistent_index
        below = [each for each in usable if each.index <= applied]
        if below:
            return _comparison_plan(index, below[0 if prefers_oldest else -1], state)
        reason = (
            f"the store is at index {applied}, which is before the earliest point from which the log can be "
            "replayed"
        )
    base = usable[0 if prefers_oldest else -1]
    end = max(commit, base.index)
    return ReplayPlan(base, ComparisonMode.NONE, end_index=end, reason=reason)


def _can_replay_from(base: Base, index: LogIndex) -> bool:
    """Return whether the log can be replayed on top of ``base``."""
    if base.index < index.first_index - 1:
        return False
    # Log entries beyond the commit index may never have been committed, so ``base`` takes precedence over them.
    return base.index > index.hard_state.commit or index.term_of(base.index) in (None, base.term)


def _comparison_plan(index: LogIndex, base: Base, state: StoreState) -> ReplayPlan:
    applied, commit = state.consistent_index, index.hard_state.commit
    term = base.term if applied == base.index else index.term_of(applied)
    if term == state.applied_term or applied == 0:
        # Any entry that has been applied is committed, even if the commit index on disk does not reflect that yet.
        return ReplayPlan(base, ComparisonMode.EXACT, applied, max(applied, commit))
    if applied <= commit:
        reason = (
            f"the store applied entry {applied} with term {state.applied_term}, but the committed entry at that "
            f"index has term {term}"
        )
        return ReplayPlan(
            base, ComparisonMode.NONE, end_index=commit, reason=reason, is_corrupt=True
        )
    end = max(commit, base.index)
    return ReplayPlan(base, ComparisonMode.HISTORY, end, end)
