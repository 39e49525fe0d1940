"""Stores the term of every log index, using memory proportional to the number of terms."""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING

from zetcd.messages.storage import TermRun

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index, Term


class TermRuns:
    """Maps log indexes to terms.

    Terms never decrease within a log (Raft §5.3), so they can be stored as a few runs of equal values:

    ::

        index   11 12 13 14 15 16         firsts  11 14 16
        term     2  2  2  5  5  6    =    terms    2  5  6

    This class does not track where the log ends, so callers must not look up indexes outside the log.

    Invariants: ``first_indexes`` and ``terms`` have the same length, and both are strictly increasing.
    """

    __slots__ = ("first_indexes", "terms")

    def __init__(self, runs: Sequence[TermRun] = ()) -> None:
        """Initialize from ``runs``, which must be in ascending order."""
        self.first_indexes: list[Index] = [run.first_index for run in runs]
        self.terms: list[Term] = [run.term for run in runs]

    def term_at(self, index: Index) -> Term:
        """Return the term at ``index``. The index must not precede the first run."""
        firsts = self.first_indexes
        if index >= firsts[-1]:
            return self.terms[-1]
        place = bisect_right(firsts, index) - 1
        assert place >= 0, "the index precedes the start of the log"
        return self.terms[place]

    def append(self, index: Index, term: Term) -> None:
        """Record the term of a newly appended entry."""
        terms = self.terms
        if terms and terms[-1] == term:
            return
        assert not terms or (terms[-1] < term and self.first_indexes[-1] < index), (
            "terms must not decrease"
        )
        self.first_indexes.append(index)
        terms.append(term)

    def truncate_from(self, index: Index) -> None:
        """Discard the terms for ``index`` and all later indexes."""
        firsts = self.first_indexes
        while firsts and firsts[-1] >= index:
            firsts.pop()
            self.terms.pop()

    def drop_before(self, index: Index) -> None:
        """Discard the terms before ``index``, which must be in a known run or just past the end of the log."""
        place = bisect_right(self.first_indexes, index) - 1
        if place < 0:
            return
        del self.first_indexes[:place]
        del self.terms[:place]
        self.first_indexes[0] = index

    def clear(self) -> None:
        self.first_indexes.clear()
        self.terms.clear()

    def last_at_most(self, index: Index, term: Term) -> Index:
        """Return the highest index at or before ``index`` whose term is at most ``term``.

        Returns:
            The matching index, or the index just before the first run if there is no match.
        """
        place = bisect_right(self.first_indexes, index) - 1
        while place >= 0 and self.terms[place] > term:
            index = self.first_indexes[place] - 1
            place -= 1
        return index

    def check(self) -> None:
        """Assert the invariants."""
        assert len(self.first_indexes) == len(self.terms)
        assert self.first_indexes == sorted(set(self.first_indexes)), (
            "the runs of same-term entries must have strictly increasing start indexes"
        )
        assert self.terms == sorted(set(self.terms)), "terms must be strictly increasing"
