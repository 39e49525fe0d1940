"""Determines which reference states a call is allowed to have observed."""

from __future__ import annotations

from collections.abc import Iterator

from tests.simulation.history import Call
from tests.simulation.invariants.invariant import require
from tests.simulation.invariants.reference import Keys, Moment, Reference
from zetcd.common.scalars import Revision


class Window:
    """The range of states from the commit index when a call was sent to the current commit index.

    A non-linearizable call may also observe any earlier index, except that a member with a new disk must have caught up
    first.
    """

    def __init__(self, reference: Reference, call: Call, *, is_linearizable: bool) -> None:
        self.reference = reference
        self.call = call
        self._name = "linearizability" if is_linearizable else "caught up"
        first = call.first_index if is_linearizable else call.lacked_index
        self.moments: list[Moment] = reference.moments[first:]

    def states(self) -> Iterator[Keys]:
        """Yield the keys at each revision in the window."""
        yield from self.reference.keys[self.moments[0].revision :]

    def keys_at(self, revision: Revision) -> Keys:
        """Return the keys at a response's revision, which must be within the window."""
        first, last = self.moments[0].revision, self.moments[-1].revision
        self.require(first <= revision <= last, f"not a revision from {first} to {last}")
        return self.reference.keys[min(revision, last)]

    def require(self, holds: bool, text: str, name: str = "") -> None:
        """Raise a violation that describes the call if the condition is false."""
        if not holds:
            require(holds, name or self._name, f"{text}: {self.call}")
