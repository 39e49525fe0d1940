"""Identifies reads that miss keys or return old values because the store has undetected damage.

Such reads are possible because the index has no checksums. Even so, every returned value must be one that the key had
at some point.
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
    """Return the incorrect reads that can be attributed to undetected store damage.

    Each item in ``damaged`` is a tuple of member name, start time and end time.
    """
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
