"""Checks that the key returned by Lock or Campaign was first in its queue, and that the client retains it.

Keys are only ever added to the end of a queue. There can therefore never be two owners, as long as an owner's key is
deleted only by a client request or together with its lease.
"""

from __future__ import annotations

from collections.abc import Iterator

from tests.robustness.calls import Claim
from tests.robustness.changes import Timeline
from tests.robustness.checkers.durability import Cause, Origins
from tests.robustness.checkers.linearizability import first_in_queue
from tests.robustness.history import Operation
from zetcd.common.scalars import Revision
from zetcd.messages.kv import EventType, KeyValue


def check_ownership(timeline: Timeline, origins: Origins) -> Iterator[str]:
    """Yield a violation for each Lock or Campaign call that incorrectly reported ownership to its client."""
    #: Maps (key, create revision) to the revision at which the server withdrew the key.
    withdrawn: dict[tuple[bytes, Revision], Revision] = {}
    for revision, causes in origins.causes.items():
        event = timeline.changes[revision][0]
        if causes == {Cause.WITHDRAWN} and event.type is EventType.DELETE:
            kv = timeline.state_at(revision - 1)[event.kv.key]
            withdrawn[kv.key, kv.create_revision] = revision
    for operation in timeline.operations:
        if not operation.is_ok or not isinstance(operation.request, Claim):
            continue
        key = operation.response.key
        ends = [withdrawn.get((key, kv.create_revision)) for kv in _owned(operation, timeline)]
        if not ends:
            yield f"{operation} returned {operation.response}, which was not the first in its queue"
        elif all(ends):
            yield f"an abandoned call deleted {key!r} at revision {ends[-1]}; its owner is {operation}"


def _owned(operation: Operation, timeline: Timeline) -> Iterator[KeyValue]:
    """Yield the returned key once for each revision during the call at which it was first in the queue."""
    request, response = operation.request, operation.response
    for revision in timeline.window(operation):
        kv = first_in_queue(request.name, timeline.state_at(revision))
        is_same = kv is not None and kv.key == response.key and request.lease in (0, kv.lease)
        if is_same and response.revision in (0, kv.create_revision):
            yield kv
