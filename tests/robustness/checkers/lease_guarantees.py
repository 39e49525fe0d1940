"""Checks that leases never expire early, are renewed only by clients, and do eventually expire."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from tests.robustness.changes import Timeline
from tests.robustness.checkers.durability import Cause, Origins
from tests.robustness.checkers.linearizability import listed_leases
from tests.robustness.history import Operation, Outcome
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import LeaseExist, LeaseNotFound
from zetcd.messages.browse import LeasePageRequest
from zetcd.messages.kv import PutRequest, PutTTLRequest
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseLeasesRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)

#: The request types whose responses are checked only by this module.
LEASE_REQUESTS: Final = (LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest)
#: Two leases are compared only if the three TTL queries complete within this time.
_COMPARISON_SECONDS_MAX: Final = 1.0
#: The margin by which an older lease may appear to outlast a newer one. It allows for the duration of the queries,
#: rounding and an election.
_SLACK_SECONDS: Final = 3


@dataclass(slots=True)
class _Lease:
    """The clients' view of a lease that was granted exactly once."""

    grant: Operation
    #: The grant and every confirmed renewal.
    confirmed: list[Operation] = field(default_factory=list)
    is_renewed: bool = False
    #: The time of the first revoke request, regardless of its outcome, and the time at which a revocation was
    #: acknowledged.
    revoking: float = math.inf
    revoked: float = math.inf

    @property
    def ttl(self) -> int:
        return int(self.grant.response.ttl)

    def promised_until(self, moment: float) -> float:
        """Return the earliest allowed expiry time, based on the responses received by ``moment``.

        The TTL is counted from the time at which the client sent its request.
        """
        ends = (each.invoked + self.ttl for each in self.confirmed if each.returned <= moment)
        return min(self.revoking, max(ends, default=-math.inf))

    def outlives(self, operation: Operation) -> bool:
        """Return whether the lease is certain to have existed throughout an operation."""
        # A lease created by a put with a TTL also disappears when its key does.
        is_plain = isinstance(self.grant.request, LeaseGrantRequest)
        return is_plain and operation.returned < self.promised_until(operation.invoked)


def _leases_of(operations: Sequence[Operation]) -> dict[LeaseID, _Lease]:
    grants: dict[LeaseID, list[Operation]] = {}
    for each in operations:
        is_grant = isinstance(each.request, LeaseGrantRequest | PutTTLRequest)
        if is_grant and each.outcome is not Outcome.REFUSED:
            grants.setdefault((each.response or each.request).id, []).append(each)
    leases = {
        lease_id: _Lease(found[0], found)
        for lease_id, found in grants.items()
        if len(found) == 1 and found[0].is_ok
    }
    for each in operations:
        lease = leases.get(getattr(each.request, "id", 0))
        if lease is None:
            continue
        if isinstance(each.request, LeaseKeepAliveRequest):
            lease.is_renewed = True
            lease.confirmed += [each] if each.is_ok and each.response.ttl > 0 else []
        elif isinstance(each.request, LeaseRevokeRequest) and each.outcome is not Outcome.REFUSED:
            lease.revoking = min(lease.revoking, each.invoked)
            lease.revoked = min(lease.revoked, each.returned if each.is_ok else math.inf)
    return leases


def check_leases(
    timeline: Timeline, origins: Origins, first_seen: Mapping[Revision, float]
) -> Iterator[str]:
    """Report leases that expired early or were renewed by the server, and incorrect lease responses."""
    leases = _leases_of(timeline.operations)
    yield from _check_expiries(timeline, origins, first_seen, leases)
    yield from _check_renewals(timeline.operations, leases)
    for operation in timeline.operations:
        if not _is_right(operation, timeline, leases):
            yield f"{operation} was answered by {operation.response or operation.error}"


def _check_expiries(
    timeline: Timeline,
    origins: Origins,
    first_seen: Mapping[Revision, float],
    leases: Mapping[LeaseID, _Lease],
) -> Iterator[str]:
    """Report early expiries, using the first watch notification as an upper bound on the deletion time."""
    for revision, causes in origins.causes.items():
        if causes != {Cause.EXPIRY} or revision not in first_seen:
            continue
        kv = timeline.state_at(revision - 1)[timeline.changes[revision][0].kv.key]
        seen, lease = first_seen[revision], leases.get(kv.lease)
        if lease is not None and seen < (until := lease.promised_until(seen)):
            yield (
                f"lease {kv.lease:x} of {lease.ttl} s ended {until - seen:.2f} s early: "
                f"{kv.key!r} went at revision {revision}"
            )


def _is_right(operation: Operation, timeline: Timeline, leases: Mapping[LeaseID, _Lease]) -> bool:
    """Return whether a response is consistent with the leases that are known to exist or to be gone."""
    request, response = operation.request, operation.response
    if isinstance(operation.error, LeaseNotFound):
        named = [put.lease for put in operation.puts()] + [getattr(request, "lease", 0)]
        named += [request.id] if isinstance(request, LeaseRevokeRequest) else []
        return any(
            each not in leases or not leases[each].outlives(operation) for each in named if each
        )
    if isinstance(request, LeaseLeasesRequest | LeasePageRequest):
        return not operation.is_ok or _is_list_right(operation, leases)
    if isinstance(request, LeaseGrantRequest | PutTTLRequest):
        return _is_grant_right(operation, timeline)
    lease = leases.get(
        request.lease if isinstance(request, PutRequest) else getattr(request, "id", 0)
    )
    if lease is None or not operation.is_ok:
        return True
    is_gone = lease.revoked <= operation.invoked
    if isinstance(request, LeaseKeepAliveRequest):
        return (
            not is_gone and response.ttl == lease.ttl
            if response.ttl
            else not lease.outlives(operation)
        )
    if isinstance(request, LeaseTimeToLiveRequest):
        if response.ttl < 0:
            return not lease.outlives(operation)
        return not is_gone and response.granted_ttl == lease.ttl and _has_keys(operation, timeline)
    return not is_gone


def _is_grant_right(operation: Operation, timeline: Timeline) -> bool:
    request, response = operation.request, operation.response
    if isinstance(operation.error, LeaseExist):
        return any(
            isinstance(each.request, LeaseGrantRequest | PutTTLRequest)
            and each.outcome is not Outcome.REFUSED
            and (each.response or each.request).id == request.id
            for each in timeline.operations
        )
    return not operation.is_ok or (request.id in (0, response.id) and response.ttl >= request.ttl)


def _is_list_right(operation: Operation, leases: Mapping[LeaseID, _Lease]) -> bool:
    if operation.is_serializable or getattr(operation.response, "next", 0):
        return True
    listed = listed_leases(operation)
    return all(
        operation.invoked < lease.revoked if lease_id in listed else not lease.outlives(operation)
        for lease_id, lease in leases.items()
    )


def _has_keys(operation: Operation, timeline: Timeline) -> bool:
    """Return whether the listed keys match the lease's attached keys at some point during the call."""
    request, keys = operation.request, set(operation.response.keys)
    states = map(timeline.state_at, timeline.window(operation))
    if not request.keys:
        return not keys
    return any(
        keys == {key for key, kv in state.items() if kv.lease == request.id} for state in states
    )


def _check_renewals(
    operations: Sequence[Operation], leases: Mapping[LeaseID, _Lease]
) -> Iterator[str]:
    """Check that a lease that is never renewed does not outlast a newer lease with the same TTL.

    A leader change or a busy machine delays expiry, but affects both leases equally. To avoid depending on a clock, a
    client therefore queries the newer lease, then the older one, and then the newer one again.
    """
    asked: dict[int, list[Operation]] = {}
    for each in operations:
        if each.is_ok and isinstance(each.request, LeaseTimeToLiveRequest):
            asked.setdefault(each.client, []).append(each)
    for answers in asked.values():
        for first, middle, last in zip(answers, answers[1:], answers[2:], strict=False):
            older, younger = leases.get(middle.request.id), leases.get(first.request.id)
            if not older or not younger or older.is_renewed or first.request.id != last.request.id:
                continue
            left = (first.response.ttl, last.response.ttl)
            if (
                older.ttl == younger.ttl
                and older.grant.returned <= younger.grant.invoked
                and older.grant.term == last.term
                and last.returned - first.invoked <= _COMPARISON_SECONDS_MAX
                and min(left) > 0
                and middle.response.ttl > max(left) + _SLACK_SECONDS
            ):
                yield (
                    f"no client has renewed lease {middle.request.id:x}, which has "
                    f"{middle.response.ttl} s left; a younger one has {max(left)} s"
                )


def check_all_gone(leases: Sequence[LeaseID], seconds: float) -> Iterator[str]:
    """Yield a violation if any leases still exist after they should have expired."""
    if leases:
        yield f"{len(leases)} leases are still there after {seconds:.1f} s without renewal"
