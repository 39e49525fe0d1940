"""Takes a member out of consensus if its committed entries conflict with the leader's.

Raft guarantees that committed entries never conflict, unless some member votes after losing state. That can happen if a
disk is rolled back to an older copy and no other member notices (`old_logs`). The member that detects the conflict may
have the only copy of some acknowledged writes, so it marks itself as *diverged*. A diverged member does not follow a
leader, grant votes or modify its log, even after a restart.

Only a conflict between *committed* entries counts as divergence. Uncommitted entries from a deposed leader do not.

Comparing indexes and terms does not detect every divergence. The leader may have compacted the affected entries, or a
member that lost its vote record may have helped elect two leaders in the same term. Members therefore record the start
of each recent term (`TermStart`), and a leader sends these records before anything else.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from zetcd.messages.raft import BOOTSTRAP_TERM, Divergence, TermStart

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index, NodeID, Term
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.raft import Append, InstallSnapshot

_TERMS_MAX: Final = 16


def contradicts(r: Raft, index: Index, term: Term) -> bool:
    """Return whether an entry with this ``index`` and ``term`` conflicts with the local committed entries."""
    log = r.log
    newest = log.term_at(log.committed) or 0
    if newest <= BOOTSTRAP_TERM:
        # The log contains only the bootstrap member list. That list is not user data, and it may be outdated.
        return False
    if index > log.committed:
        return term < newest
    own = log.term_at(index)
    return term > log.snapshot_term if own is None else term != own


def refuses_append(r: Raft, m: Append) -> bool:
    """Return whether an append that starts at or below the commit index conflicts with a committed entry."""
    places = [(m.prev_index, m.prev_term), *((each.index, each.term) for each in m.entries)]
    for index, term in places:
        if index > r.log.committed:
            break
        if contradicts(r, index, term):
            if index <= m.commit:
                diverge(r, m.sender, index)
            return True
    return False


def check_offer(r: Raft, m: InstallSnapshot) -> None:
    """Mark this member as diverged if the offered snapshot conflicts with the local committed entries."""
    if contradicts(r, m.snapshot.index, m.snapshot.term):
        diverge(r, m.sender, m.snapshot.index)
    elif m.known_logs is not None:
        check_terms(r, m.sender, m.known_logs.terms, m.snapshot.index)


def check_terms(r: Raft, leader: NodeID, starts: Sequence[TermStart], commit: Index) -> None:
    """Mark this member as diverged if the leader's `TermStart` records conflict with the local log.

    ``commit`` is the leader's commit index.
    """
    own = {each.term: each for each in r.histories.state.known_logs.terms}
    for start in starts:
        has_two_leaders = own.get(start.term, start) != start
        if has_two_leaders or (start.index <= commit and contradicts(r, start.index, start.term)):
            diverge(r, leader, start.index)
            return


def diverge(r: Raft, leader: NodeID, index: Index) -> None:
    """Stop participating in consensus because the leader's log differs at or before ``index``."""
    committed = r.log.committed
    r.trace_event(f"has committed other entries than {leader:x}")
    found = Divergence(leader, min(index, committed), committed)
    r.histories.state = replace(r.histories.state, divergence=found)
    r.become_follower(r.term, 0)
    r.messages.clear()
    r.persistence.responses.clear()


def term_starts(r: Raft) -> tuple[TermStart, ...]:
    """Return the `TermStart` records for recent terms. On the leader, this includes the current term."""
    stored = r.histories.state.known_logs.terms
    own = r.term_start
    return stored if own is None or own in stored else (*stored, own)


def store_terms(r: Raft, starts: Sequence[TermStart], commit: Index) -> None:
    """Store the leader's `TermStart` records up to ``commit``. The two logs must match up to that index."""
    state = r.histories.state
    stored = state.known_logs.terms
    committed = [each for each in starts if each.index <= commit]
    if r.histories.stamp and any(each not in stored for each in committed):
        by_term = {each.term: each for each in (*stored, *committed)}
        terms = tuple([by_term[term] for term in sorted(by_term)[-_TERMS_MAX:]])
        if terms != stored:
            r.histories.state = replace(state, known_logs=replace(state.known_logs, terms=terms))
