"""Checks strict serializability: operations take effect one at a time, each between its call and return.

etcd's revisions reveal the order of operations, so there is no need to search for one. The store's history shows what
each revision changed, and every response must match the model at its revision. An error has no revision, so it must
match the model at some revision between the start and the end of the call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from tests.robustness.calls import Claim, Leader, Observe, queue_of
from tests.robustness.changes import State, Timeline, advance
from tests.robustness.history import Operation, Outcome
from tests.robustness.model import KEY_REQUESTS, execute, makes, result_of, says_changed
from zetcd.errors import (
    Compacted,
    DefragmentFailed,
    ElectionNoLeader,
    FutureRev,
    LeaseExist,
    LeaseNotFound,
    NoSpace,
    RetryClass,
    SnapshotUnavailable,
)
from zetcd.gateway.reads.records import STEP_RECORDS
from zetcd.messages.browse import ChildrenRequest, HistoryRequest, LeasePageRequest
from zetcd.messages.cluster import HashKVRequest, SnapshotReadRequest
from zetcd.messages.kv import CompactionRequest, KeyValue
from zetcd.messages.lease import LeaseLeasesRequest

#: Non-retryable errors that do not depend on the revision. Lease errors have their own checker, and a disk may be full.
_NOT_OF_KEYS: Final = (LeaseNotFound, LeaseExist, NoSpace, DefragmentFailed, SnapshotUnavailable)


def check_linearizability(timeline: Timeline) -> Iterator[str]:
    """Yield a violation for each result that is inconsistent with a total order of all operations."""
    for operation in timeline.operations:
        if operation.is_ok:
            yield from _check_order(operation, timeline)
            fits = ANSWERS.get(type(operation.request))
            if fits is not None and not fits(operation, timeline):
                events = timeline.changes.get(operation.revision)
                yield f"{operation} was answered by {operation.response}; that revision is {events}"
        elif operation.outcome is Outcome.REFUSED and not _is_refusal_right(operation, timeline):
            yield f"{operation} was refused for good, and nothing explains it: {operation.error}"


def _check_order(operation: Operation, timeline: Timeline) -> Iterator[str]:
    """Check that an operation is ordered after every operation that completed before it started."""
    floor, revision = timeline.floor(operation.invoked), operation.revision
    is_promised = operation.is_ordered or (
        # Without a quorum, a member serves a snapshot of its local data, since that may be the only copy left.
        isinstance(operation.request, SnapshotReadRequest)
        and timeline.had_quorum(operation.member, operation.invoked, operation.returned)
    )
    if is_promised and revision - says_changed(operation.response) < floor:
        yield f"stale: revision {revision} after {floor} had been answered; {operation}"


# --- each response must be correct at its revision --------------------------------------------------


def _fits_keys(operation: Operation, timeline: Timeline) -> bool:
    """Return whether the request either created the returned revision or observed it and changed nothing."""
    request, revision = operation.request, operation.revision
    result, compacted = result_of(operation.response), timeline.surely_compacted(operation)
    if not says_changed(operation.response):
        found = execute(request, timeline, revision, compacted=compacted)
        if found == (result, (), None):
            return True
    made = makes(request, timeline, revision)
    return made is not None and made.result == result


def _fits_compaction(operation: Operation, timeline: Timeline) -> bool:
    return timeline.surely_compacted(operation) < operation.request.revision <= operation.revision


def _fits_snapshot(operation: Operation, timeline: Timeline) -> bool:
    """Return whether a snapshot contains the correct keys for its revision.

    It must also contain every change that no compaction could have removed.
    """
    events, revision = operation.response.events, operation.revision
    state: State = {}
    advance(state, events)
    compacted = timeline.maybe_compacted(operation.returned)
    expected = [
        event
        for each, changed in timeline.changes.items()
        if compacted < each <= revision
        for event in changed
    ]
    recent = [each for each in events if each.kv.mod_revision > compacted]
    return state == timeline.state_at(revision) and recent == expected


def first_in_queue(name: bytes, state: State) -> KeyValue | None:
    """Return the key that owns a lock or leads an election."""
    begin, end = queue_of(name)
    queue = (kv for key, kv in state.items() if begin <= key < end)
    return min(queue, key=lambda kv: kv.create_revision, default=None)


def _fits_leaders(operation: Operation, timeline: Timeline) -> bool:
    name, leaders = operation.request.name, operation.response.leaders
    revisions = [revision for revision, _ in leaders]
    return revisions == sorted(revisions) and all(
        kv == first_in_queue(name, timeline.state_at(revision)) for revision, kv in leaders
    )


def _fits_children(operation: Operation, timeline: Timeline) -> bool:
    """Return whether a page lists the first keys under its prefix.

    The workload never specifies a separator.
    """
    request, response = operation.request, operation.response
    state = timeline.state_at(request.revision or operation.revision)
    keys = sorted(key for key in state if key.startswith(request.prefix))
    listed = [each.key for each in response.children]
    return listed == (keys[: len(listed)] if response.next else keys)


def _fits_key_history(operation: Operation, timeline: Timeline) -> bool:
    """Return whether the listed changes are consecutive, going backward from the response's revision."""
    key, revision = operation.request.key, operation.revision
    for change in operation.response.changes:
        kv = timeline.state_at(revision).get(key)
        is_there = any(each.kv.key == key for each in timeline.changes.get(change.revision, ()))
        found = (kv.mod_revision, kv.version) if kv else (change.revision, 0)
        if not is_there or found != (change.revision, change.version):
            return False
        revision = change.revision - 1
    return bool(operation.response.changes) or key not in timeline.state_at(revision)


def listed_leases(operation: Operation) -> set[int]:
    """Return the ids in a list or a page of leases."""
    return {getattr(each, "id", each) for each in operation.response.leases}


def _fits_leases(operation: Operation, timeline: Timeline) -> bool:
    """Return whether a complete lease list includes the lease of every key.

    A list that was built in several steps may omit leases that disappeared in the meantime.
    """
    listed = listed_leases(operation)
    attached = _leases_of_keys(timeline.state_at(operation.revision))
    if len(listed) >= STEP_RECORDS:
        attached &= _leases_of_keys(timeline.state_at(timeline.window(operation)[-1]))
    return bool(getattr(operation.response, "next", 0)) or attached <= listed


def _leases_of_keys(state: State) -> set[int]:
    return {kv.lease for kv in state.values()} - {0}


#: Maps each request type to a function that checks whether a response is correct at its revision.
ANSWERS: Final[dict[type, Callable[[Operation, Timeline], bool]]] = {
    **dict.fromkeys(KEY_REQUESTS, _fits_keys),
    CompactionRequest: _fits_compaction,
    SnapshotReadRequest: _fits_snapshot,
    Leader: _fits_leaders,
    Observe: _fits_leaders,
    ChildrenRequest: _fits_children,
    HistoryRequest: _fits_key_history,
    LeaseLeasesRequest: _fits_leases,
    LeasePageRequest: _fits_leases,
}


# --- a non-retryable error must have been correct at some point during the call ---------------------


def _is_refusal_right(operation: Operation, timeline: Timeline) -> bool:
    request, error = operation.request, operation.error
    if isinstance(error, ElectionNoLeader):
        states = map(timeline.state_at, timeline.window(operation))
        return any(first_in_queue(request.name, state) is None for state in states)
    if error is None or error.retry is not RetryClass.NEVER or isinstance(error, _NOT_OF_KEYS):
        return True
    if isinstance(request, Claim | Observe):
        # These calls can fail because a lease expires or a watch is compacted. That is safe, since the caller does not
        # acquire the lock.
        return True
    compacted = timeline.maybe_compacted(operation.returned)
    if isinstance(request, CompactionRequest | ChildrenRequest | HashKVRequest):
        if isinstance(error, FutureRev):
            return not operation.is_ordered or request.revision > timeline.floor(operation.invoked)
        return isinstance(error, Compacted) and 0 < request.revision <= compacted
    if (
        isinstance(error, Compacted)
        and operation.is_read
        and timeline.window(operation)[0] < compacted
    ):
        # A read that spans several event loop iterations uses a fixed revision, which may be compacted before the read
        # finishes.
        return True
    return isinstance(request, KEY_REQUESTS) and any(
        execute(request, timeline, revision, compacted=each).refusal is type(error)
        for revision in reversed(timeline.window(operation))
        for each in (compacted, 0)
    )
