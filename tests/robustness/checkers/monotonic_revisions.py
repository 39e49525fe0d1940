"""Checks that the revisions that a client receives from a given member never decrease."""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence

from tests.robustness.changes import Timeline
from tests.robustness.history import Operation, WatchHistory
from zetcd.common.scalars import Revision
from zetcd.messages.cluster import SnapshotReadRequest


def check_monotonic(
    operations: Sequence[Operation], forgetful: Container[str] = ()
) -> Iterator[str]:
    """Yield a violation for each response whose revision is lower than that of an earlier response.

    Each client sends one request at a time, so its operations are sequential. The members in ``forgetful`` have lost
    power. Their serializable reads may go back to an earlier revision, because such reads are only guaranteed to return
    some past state.
    """
    last: dict[tuple[int, str, bool], Revision] = {}
    for operation in operations:
        if not operation.is_ok or not (operation.is_read or operation.is_mutation):
            continue
        if operation.is_serializable and operation.member in forgetful:
            continue
        who = (operation.client, operation.member, operation.is_serializable)
        revision = operation.revision
        if revision < last.get(who, 0):
            yield (
                f"client {operation.client} was at revision {last[who]} of {operation.member}, "
                f"and then at {revision}: {operation.request}"
            )
        last[who] = max(last.get(who, 0), revision)
        if operation.is_serializable:
            continue
        # A member has applied every revision that it returns for a write or a quorum read, so later serializable reads
        # cannot be older.
        local = (operation.client, operation.member, True)
        last[local] = max(last.get(local, 0), revision)


def check_caught_up(
    timeline: Timeline, watches: Sequence[WatchHistory], emptied: Mapping[str, float]
) -> Iterator[str]:
    """Report data that a member served after losing its disk and before catching up.

    ``emptied`` maps each such member to the time at which it lost its disk.
    """
    for member, moment in emptied.items():
        floor = timeline.floor(moment)
        for each in timeline.operations:
            is_there = each.member == member and each.invoked >= moment
            has_data = each.is_read or isinstance(each.request, SnapshotReadRequest)
            if is_there and each.is_ok and has_data and each.revision < floor:
                yield f"answered at revision {each.revision} of {floor}, from an empty disk: {each}"
        for watch in watches:
            is_there = watch.member == member and watch.invoked >= moment
            if is_there and not watch.request.start_revision and watch.start_revision <= floor:
                yield f"{watch.name} starts at {watch.start_revision} of {floor}, on an empty disk"
