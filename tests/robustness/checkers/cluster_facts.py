"""Checks that members report one leader per term, the correct membership, equal hashes and no corruption."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from tests.robustness.history import Operation
from zetcd.common.scalars import NodeID
from zetcd.messages.cluster import (
    AlarmRequest,
    AlarmType,
    HashKVRequest,
    MemberListRequest,
    StatusRequest,
)

#: The request types whose responses this module checks.
CLUSTER_REQUESTS: Final = (AlarmRequest, HashKVRequest, MemberListRequest, StatusRequest)


def check_cluster_facts(
    operations: Sequence[Operation], members: Collection[NodeID]
) -> Iterator[str]:
    """Yield a violation for each response that contradicts ``members`` or another response.

    None of the faults changes the cluster membership.
    """
    leaders: dict[int, NodeID] = {}
    hashes: dict[tuple[int, int], int] = {}
    for operation in operations:
        request, response = operation.request, operation.response
        if not operation.is_ok or not isinstance(request, CLUSTER_REQUESTS):
            continue
        if isinstance(request, StatusRequest):
            leader = response.leader
            is_right = not leader or (
                leader in members and leaders.setdefault(response.raft_term, leader) == leader
            )
        elif isinstance(request, MemberListRequest):
            listed = {each.id for each in response.members}
            is_right = listed == set(members) if request.linearizable else listed <= set(members)
        elif isinstance(request, HashKVRequest):
            span = (response.compact_revision, response.hash_revision)
            is_right = hashes.setdefault(span, response.hash) == response.hash
        else:
            is_right = all(each.alarm is not AlarmType.CORRUPT for each in response.alarms)
        if not is_right:
            yield f"{operation} was answered by {response}"
