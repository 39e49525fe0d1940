"""What a member may read from a store whose damage it has not found yet: keys may be missing or older.

The index has no checksums. Each value that is returned must still be one that its key has had.
"""

from __future__ import annotations

from collections.abc import Sequence

from tests.robustness.changes import Timeline
from tests.robustness.checkers.linearizability import ANSWERS
from tests.robustness.history import Operation
from zetcd.messages.kv import RangeRequest


def incomplete_reads(
    timeline: Timeline, damaged: Sequence[tuple[str, float, float]]
) -> list[Operation]:
    """Return the wrong reads that this explains; ``damaged`` has a member, and from when to when."""
    return [
        each
        for each in timeline.operations
        if each.is_ok
        and isinstance(each.request, RangeRequest)
        and any(
            member == each.member and begin <= each.returned and each.invoked <= end
            for member, begin, end in damaged
        )
        and not ANSWERS[RangeRequest](each, timeline)
        and all(timeline.state_at(kv.mod_revision).get(kv.key) == kv for kv in each.response.kvs)
    ]
