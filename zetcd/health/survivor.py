"""Chooses the member from which to recover a cluster that has lost quorum. This module performs no I/O.

A member has *copies* of the state (stores and checkpoints) and *runs* of consecutive entries (its log, and the intact
parts of damaged logs). `plan_recovery` finds the combination that recovers the most recent state, and `rank_survivors`
compares the members. Both compare logs as Raft does (§5.4.1), first by term and then by index. However, part of a
damaged log can have a later term and still be missing committed entries. A candidate therefore always takes priority if
it contains every entry that is known to be committed.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from msgspec.structs import replace

from zetcd.common.scalars import Index, Term
from zetcd.messages.raft import BOOTSTRAP_TERM, HistoryState
from zetcd.messages.recovery import Recoverable


class RecoverySource(StrEnum):
    """A type of file from which data can be recovered."""

    STORE = "store"
    CHECKPOINT = "checkpoint"
    LOG = "log"
    DAMAGED_LOG = "damaged log"
    STORE_SET_ASIDE = "store set aside"
    CHECKPOINT_SET_ASIDE = "checkpoint set aside"
    LOG_SET_ASIDE = "log set aside"


_REGULAR = (RecoverySource.STORE, RecoverySource.CHECKPOINT, RecoverySource.LOG)


@dataclass(frozen=True, slots=True)
class StateCopy:
    """A store or a checkpoint. All entries up to its index are committed."""

    index: Index
    term: Term
    source: RecoverySource
    #: The location of the copy. The value is opaque to this module.
    path: str = ""


@dataclass(frozen=True, slots=True)
class LogRun:
    """A non-empty sequence of consecutive entries from one log."""

    #: A (first index, term) pair for each term in the run, in ascending order.
    terms: tuple[tuple[Index, Term], ...]
    last_index: Index
    #: The term of the entry that precedes the run, or 0 if the term is unknown or there is no such entry.
    previous_term: Term = 0
    #: The commit index that the log had recorded at the end of the run.
    committed: Index = 0
    source: RecoverySource = RecoverySource.LOG

    def continues(self, end: Recoverable) -> bool:
        """Return whether Raft's log matching property (§5.3) guarantees that these entries continue from ``end``."""
        first_index, first_term = self.terms[0]
        if not first_index - 1 <= end.index < self.last_index:
            return False
        if end.index >= first_index:
            position = bisect_right(self.terms, end.index, key=lambda each: each[0]) - 1
            return self.terms[position][1] == end.term
        if self.previous_term or not end.index:
            return self.previous_term == end.term
        are_committed = end.committed == end.index and self.committed >= first_index
        return first_term == end.term or (first_term > end.term and are_committed)


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """A recovery plan: a store or checkpoint, and the runs of log entries to replay on top of it, in order."""

    #: The copy to start from, or None to start from an empty store.
    base: StateCopy | None
    runs: tuple[LogRun, ...]
    recoverable: Recoverable

    @property
    def is_regular(self) -> bool:
        """Whether the recovery uses only files that the member would also read during a normal startup."""
        return all(each in _REGULAR for each in self.recoverable.sources)


def plan_recovery(
    copies: Sequence[StateCopy],
    runs: Sequence[LogRun],
    *,
    log_counts: bool = False,
    committed: Index = 0,
) -> RecoveryPlan:
    """Return the recovery plan that reaches the most recent entry.

    Args:
        copies: the member's intact stores and checkpoints.
        runs: the runs of log entries that the member can read.
        log_counts: whether the member's log is intact and allows the member to vote.
        committed: the commit index recorded in the member's log, even if the log has no entries.
    """
    found = [each for base in (*copies, None) for each in _recoveries(base, runs)]
    held = max(each.recoverable.committed for each in found)
    best = max(found, key=lambda each: (_reach(each.recoverable, held), _preference(each)))
    end = best.recoverable
    lost = max(end.index, committed, *(each.committed for each in runs)) - end.index
    is_intact = log_counts and best.is_regular and not lost
    end = replace(end, committed=held, lost_entries=lost, is_intact=is_intact)
    return RecoveryPlan(best.base, best.runs, end)


def rank_survivors[Key](members: Mapping[Key, Recoverable]) -> list[Key]:
    """Return the members that have recoverable data, from best to worst. Ties preserve the original order."""
    committed = max((each.committed for each in members.values()), default=0)
    return sorted(
        (key for key, each in members.items() if _has_data(each)),
        key=lambda key: (_reach(members[key], committed), members[key].is_intact),
        reverse=True,
    )


def with_terms(end: Recoverable, state: HistoryState) -> Recoverable:
    """Add the member's record of where each recent term began."""
    starts = (each for each in state.known_logs.terms if each.index <= end.index)
    return replace(end, terms=tuple((e.term, e.index, f"{e.start_id:x}") for e in starts))


def has_diverged(other: Recoverable, best: Recoverable) -> bool:
    """Return whether the ends of two logs, or the beginnings of their terms, show that they continued separately."""
    is_replaced = other.term < best.term and other.committed >= best.index
    return (
        other.term > best.term or is_replaced or _overrules(best, other) or _overrules(other, best)
    )


def _overrules(one: Recoverable, other: Recoverable) -> bool:
    """Return whether a term of ``one`` begins where ``other`` has committed an entry of another leader."""
    for start in one.terms:
        term, index, _ = start
        if other.term < term and index <= other.committed:
            return True
        if any(
            e != start and (e[0] == term or (e[0] < term and e[1] >= index)) for e in other.terms
        ):
            return True
    return False


def _has_data(end: Recoverable) -> bool:
    """Return whether a member has any data worth recovering.

    A log that contains only bootstrap entries is ignored, because a founding member recreates those entries after
    losing its disk.
    """
    return end.term > BOOTSTRAP_TERM or (end.is_intact and end.index > 0)


def _reach(end: Recoverable, committed: Index) -> tuple[bool, Term, Index]:
    return end.index >= committed, end.term, end.index


def _preference(recovery: RecoveryPlan) -> tuple[bool, bool, Index]:
    """Return a sort key for choosing between equally recent recovery plans.

    The sort order favors copies that were not set aside by a repair, then the regular log, and then the shortest
    replay.
    """
    base = recovery.base
    return base is None or base.source in _REGULAR, recovery.is_regular, base.index if base else 0


def _recoveries(base: StateCopy | None, runs: Sequence[LogRun]) -> list[RecoveryPlan]:
    """Return a recovery plan that uses only ``base``, plus one plan for each run that is reachable from it."""
    start = Recoverable()
    if base is not None:
        start = Recoverable(base.index, base.term, base.index, sources=(base.source.value,))
    found = [RecoveryPlan(base, (), start)]
    for run in sorted(runs, key=lambda each: each.last_index):
        before = next((each for each in found if run.continues(each.recoverable)), None)
        if before is not None:
            found.append(RecoveryPlan(base, (*before.runs, run), _after(before.recoverable, run)))
    return found


def _after(before: Recoverable, run: LogRun) -> Recoverable:
    return Recoverable(
        run.last_index,
        run.terms[-1][1],
        max(before.committed, min(run.committed, run.last_index)),
        sources=tuple(dict.fromkeys((*before.sources, run.source.value))),
    )
