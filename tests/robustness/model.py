"""The reference model, which computes the effect of a key-value request at a given revision.

The rules come from the store model in ``tests/property``, which shares no code with zetcd. Lease existence depends on
time rather than on revisions, so it is checked by `checkers.lease_guarantees` instead.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from tests.property.store_model import Answer, StoreModel
from tests.robustness.calls import Proclaim, Resign, Unlock
from tests.robustness.changes import State, Timeline, advance
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import Compacted, ElectionNotLeader, FutureRev, KeyNotFound, ZetcdError
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import LeaseRevokeRequest

#: The request types that `execute` supports.
KEY_REQUESTS: Final = (
    *(RangeRequest, PutRequest, PutTTLRequest, DeleteRangeRequest, TxnRequest),
    *(LeaseRevokeRequest, Unlock, Resign, Proclaim),
)


class Effect(NamedTuple):
    """The effect of executing a request."""

    #: The result in the format that `result_of` returns, or None for a header-only response.
    result: object = None
    events: tuple[Event, ...] = ()
    refusal: type[ZetcdError] | None = None


class _Store(StoreModel):
    """The store at one revision of a timeline. ``changes`` contains only the current request's changes."""

    def __init__(self, timeline: Timeline, revision: Revision, compacted: Revision) -> None:
        super().__init__(current=revision, compacted=compacted)
        self._timeline = timeline

    def state_at(self, revision: int) -> State:
        state = self._timeline.state_at(min(revision, self.current))
        if revision > self.current and self.changes:
            state = dict(state)
            advance(state, self.events())
        return state

    def resolve(self, request: TxnRequest) -> list[object]:
        """Evaluate duplicate comparisons only once, since a burst transaction contains a hundred of them."""
        return super().resolve(
            TxnRequest(tuple(set(request.compare)), request.success, request.failure)
        )

    def check_lease(self, request: PutRequest) -> None:
        """Assume that every lease exists."""

    def events(self) -> tuple[Event, ...]:
        return tuple(
            Event(EventType.PUT, each.kv)
            if each.kv
            else Event(EventType.DELETE, KeyValue(each.key, 0, each.revision))
            for each in self.changes
        )


def execute(
    request: Message,
    timeline: Timeline,
    revision: Revision,
    *,
    compacted: Revision = 0,
    lease: LeaseID = 0,
) -> Effect:
    """Return the effect of ``request`` on the store at ``revision``.

    ``lease`` is the lease id that the server assigned, if any.
    """
    store = _Store(timeline, revision, compacted)
    if isinstance(request, LeaseRevokeRequest):
        store.leases[request.id] = 0
        store.revoke(request.id)
        return Effect(None, store.events())
    plan = store.resolve(TxnRequest(success=(_as_operation(request, lease),)))
    try:
        store.check_resolved(plan)
    except (Compacted, FutureRev, KeyNotFound) as error:
        return Effect(refusal=type(error))
    result = _shown(plan[1], store.run_resolved(plan)[1])
    if isinstance(request, Proclaim) and not store.changes:
        return Effect(refusal=ElectionNotLeader)
    has_result = not isinstance(request, Unlock | Resign | Proclaim)
    return Effect(result if has_result else None, store.events())


def _as_operation(request: Message, lease: LeaseID) -> Message:
    """Convert a request to a transaction operation that has the same effect on keys."""
    if isinstance(request, PutTTLRequest):
        lease = request.id or lease
        return PutRequest(request.key, request.value, lease, request.prev_kv, request.ignore_value)
    if isinstance(request, Unlock):
        return DeleteRangeRequest(request.key)
    if not isinstance(request, Resign | Proclaim):
        return request
    is_same = Compare(CompareResult.EQUAL, CompareTarget.CREATE, request.key, request.revision)
    if isinstance(request, Resign):
        return TxnRequest((is_same,), (DeleteRangeRequest(request.key),))
    return TxnRequest((is_same,), (PutRequest(request.key, request.value, request.lease),))


def _shown(step: object, result: object) -> object:
    """Return only the parts of a result that the request asked for."""
    if isinstance(step, list):
        return [step[0], *map(_shown, step[1:], result[1:], strict=False)]
    if isinstance(step, PutRequest):
        return ("put", result if step.prev_kv else None)
    if isinstance(step, DeleteRangeRequest):
        return ("deleted", len(result), tuple(result) if step.prev_kv else ())
    return result


def result_of(response: Message | None) -> object:
    """Return a response without its headers."""
    if isinstance(response, TxnResponse):
        return [response.succeeded, *map(result_of, response.responses)]
    if isinstance(response, PutResponse | PutTTLResponse):
        return ("put", response.prev_kv)
    if isinstance(response, DeleteRangeResponse):
        return ("deleted", response.deleted, response.prev_kvs)
    if isinstance(response, RangeResponse):
        return Answer(response.kvs, response.more, response.count)
    return None


def says_changed(response: Message | None) -> bool:
    """Return whether a response reports a change, which means that the request created a new revision."""
    if isinstance(response, TxnResponse):
        return any(map(says_changed, response.responses))
    if isinstance(response, DeleteRangeResponse):
        return response.deleted > 0
    return isinstance(response, PutResponse | PutTTLResponse)


def makes(request: Message, timeline: Timeline, revision: Revision) -> Effect | None:
    """Return the effect of ``request`` if it produces exactly the events of ``revision``, or else None."""
    events = timeline.changes.get(revision)
    if not events:
        return None
    effect = execute(request, timeline, revision - 1, lease=events[0].kv.lease)
    return effect if effect.events == events else None
