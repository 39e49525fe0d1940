"""Turns a copy of a store into the store of a recovered cluster, and describes the result to the administrator."""

from __future__ import annotations

import time
from typing import Final, NamedTuple

from zetcd.common.revisions import DEFAULT_BUMP, Recovery, clock_floor
from zetcd.common.scalars import Revision, Term
from zetcd.core.apply.recovery import end_leases
from zetcd.core.lease.lessor import HIDING_TTL_SECONDS_MAX
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table
from zetcd.core.mvcc.compaction import bump_revision
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.errors import InvalidArgument
from zetcd.messages.raft import BOOTSTRAP_TERM

_REVISION_MAX: Final = 2**63 - 1
#: The floor was above this revision before any release used it.
_FIRST_FLOOR: Final = 10**12


class Outcome(NamedTuple):
    """What a recovery does to one copy."""

    recovery: Recovery
    #: The revision of the copy.
    revision: Revision
    #: The lowest term of the first leader.
    term: Term
    #: The amount that is added. If the clock decides a restore, the first leader adds more for the time until then.
    increase: int = 0
    has_ended_leases: bool = False
    #: The number of keys whose leases can no longer be renewed.
    expiring_keys: int = 0
    #: Whether there was no room to copy the store, so that any leases can still be renewed.
    lacked_space: bool = False

    @property
    def known(self) -> Revision:
        """The highest revision that the recovery can see."""
        return max(self.revision, self.recovery.above)

    def notes(self, *, can_repeat: bool = True) -> list[str]:
        """Return what clients will notice. ``can_repeat`` is false if the copy itself has been changed."""
        if not self.increase:
            return []
        is_timed = self.recovery.bump is None
        is_ahead = is_timed and clock_floor(time.time()) <= max(self.known, DEFAULT_BUMP)
        # The clock may overtake the known revision before a restored cluster's first election.
        least = self.known + 1 if is_ahead else self.revision + self.increase
        start = f"{'at least ' * is_timed}{least}"
        effect = "the history is compacted, so watchers list their keys again"
        notes = [f"the revision rises from {self.revision} to {start} and {effect}"]
        if self.has_ended_leases:
            notes.append(_lease_note(self.expiring_keys))
        if self.lacked_space:
            notes.append(
                "the disk has no room for two copies of the store, so old leases can still be renewed, and a client "
                "may believe that it holds a lost lock. Restart the clients that hold locks, or end their leases "
                "with zetcdctl lease list and zetcdctl lease revoke"
            )
        if can_repeat:
            notes.append(
                "for a drill, or a planned move that loses no write, restore every member with --bump-revision 0 "
                "instead. That keeps revisions, history and leases, and no read waits"
            )
        if is_ahead:
            notes.append(
                f"this machine's clock is wrong, or revision {self.known} is ahead of it. If you recover this copy "
                "again, pass the highest revision that the cluster has reached by then as --above-revision"
            )
        return notes


def _lease_note(keys: int) -> str:
    ended = "leases from before the recovery cannot be renewed"
    if not keys:
        return ended
    return (
        f"{ended}, so {keys} leased key{'s' * (keys > 1)} will expire. Until then, reads of those with a TTL "
        f"of up to {HIDING_TTL_SECONDS_MAX} s wait. To keep a key, write it again within its TTL, with a new "
        "lease or none"
    )


def outcome_at(revision: Revision, term: Term, recovery: Recovery, *, has_leases: bool) -> Outcome:
    """Return what ``recovery`` would do now to a copy with this revision and term, except for the number of keys.

    Raises:
        InvalidArgument: the revision would overflow.
    """
    start = recovery.start(revision, term, time.time())
    increase = start.revision - revision
    if start.revision > _REVISION_MAX:
        raise InvalidArgument(
            f"adding {increase} to revision {revision} would exceed the maximum revision, {_REVISION_MAX}; pass a "
            "smaller --bump-revision"
        )
    return Outcome(recovery, revision, start.term, increase, start.ends_leases and has_leases)


def outcome_for(transaction: ReadTransaction, term: Term, recovery: Recovery) -> Outcome:
    """Like `outcome_at`, but for a store."""
    has_leases = any(True for _ in transaction.table(Table.LEASE).scan(b"", None))
    revision = load_state(transaction).current_revision
    return outcome_at(revision, term, recovery, has_leases=has_leases)


def recover_restored(backend: Backend, recovery: Recovery) -> tuple[Outcome, Term]:
    """Apply the part of a recovery that is the same on all members, and return the outcome and the copy's term.

    The first leader adds the clock's part (`zetcd.core.apply.recovery`). An earlier release would not, so the store
    gets as much as it can without passing the floor. Its term stays at `BOOTSTRAP_TERM`, by which every release knows
    that no leader has been elected.
    """
    with backend.read() as copy:
        state = load_state(copy)
        term = state.applied_term
        outcome = outcome_for(copy, term, recovery)
    if recovery.bump is None:
        bump_revision(state, DEFAULT_BUMP if outcome.revision < _FIRST_FLOOR else 1)
    elif outcome.increase:
        bump_revision(state, outcome.increase)
    state.applied_term = BOOTSTRAP_TERM
    with backend.write() as transaction:
        save_state(transaction, state)
        if outcome.has_ended_leases:
            outcome = outcome._replace(expiring_keys=end_leases(transaction))
    return outcome, term
