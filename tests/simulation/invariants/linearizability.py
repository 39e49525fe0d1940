"""Checks that key-value requests take effect one at a time, each between its call and its response.

Revisions reveal the order of requests, so there is no need to search for one. A model that shares no code with the
store executes each request against the reference's keys at the revision in the response. A rejected request must never
be applied, and a request with an unknown outcome must be applied at most once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from tests.property.store_model import Answer, StoreModel
from tests.simulation.draws import KEPT_KEY
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.invariant import Invariant, Observed, require
from tests.simulation.invariants.reference import Keys, Reference
from tests.simulation.invariants.window import Window
from zetcd.common.scalars import Revision
from zetcd.errors import ZetcdError
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)


def operations_of(request: object) -> Iterator[object]:
    """Recursively yield the operations in both branches of a transaction, or else the request itself."""
    if isinstance(request, TxnRequest):
        for each in (*request.success, *request.failure):
            yield from operations_of(each)
    else:
        yield request


def is_serializable(request: RequestOp) -> bool:
    """Return whether a request consists solely of one or more serializable ranges."""
    operations = list(operations_of(request))
    return bool(operations) and all(getattr(each, "serializable", False) for each in operations)


class _Model(StoreModel):
    """The store model, initialized with the reference history up to a given revision."""

    def __init__(self, history: Sequence[Keys], revision: Revision, compacted: Revision) -> None:
        super().__init__(current=revision, compacted=compacted)
        self._history = history

    def state_at(self, revision: int) -> Keys:
        state = self._history[min(revision, self.current)]
        if revision <= self.current or not self.changes:
            return state
        changed = state | {each.key: each.kv for each in self.changes}
        return {key: kv for key, kv in changed.items() if kv is not None}

    def check_lease(self, request: PutRequest) -> None:
        """Accept every lease, since the reference already rejects puts whose lease does not exist."""

    def answers(self, request: RequestOp, response: Message) -> bool:
        """Execute a request and return whether its result matches the given response."""
        resolved = self.resolve(TxnRequest((), (request,)))
        try:
            self.check_resolved(resolved)
        except ZetcdError:
            return False
        return _fits(request, self.run_resolved(resolved)[1], response)


def _fits(request: RequestOp, result: object, response: Message) -> bool:
    """Return whether a response matches the model's result."""
    if isinstance(response, RangeResponse):
        return result == Answer(response.kvs, response.more, response.count)
    if isinstance(response, DeleteRangeResponse):
        previous = tuple(result) if request.prev_kv else ()
        return (response.deleted, response.prev_kvs) == (len(result), previous)
    if not isinstance(response, TxnResponse):
        return response.prev_kv == (result if request.prev_kv else None)
    succeeded, *results = result
    branch = request.success if succeeded else request.failure
    is_same_branch = (response.succeeded, len(response.responses)) == (succeeded, len(branch))
    return is_same_branch and all(map(_fits, branch, results, response.responses, strict=False))


def check_keys(window: Window, request: RequestOp, response: Message) -> None:
    """Check that a request either created the revision in its response, or observed it and changed nothing."""
    revision, first = response.header.revision, window.moments[0]
    keys, history = window.keys_at(revision), window.reference.keys
    model = _Model(history, revision, first.compact_revision)
    if model.answers(request, response) and not model.changes:
        return
    model = _Model(history, revision - 1, first.compact_revision)
    has_made_it = model.answers(request, response) and model.state_at(revision) == keys
    window.require(has_made_it and bool(model.changes), "the model answers otherwise", "model")
    window.require(revision > first.revision, "it has written in the past")


class WrittenOnce(Invariant):
    """Checks that no value is written twice or by a rejected call, and that no two calls create one revision."""

    def __init__(self, reference: Reference) -> None:
        self._reference = reference
        self._calls: list[Call] = []
        self._deleted_at: set[Revision] = set()

    def called(self, call: Call) -> None:
        self._calls.append(call)

    def answered(self, call: Call) -> None:
        if isinstance(call.request, DeleteRangeRequest) and getattr(call.answer, "deleted", 0):
            revision = call.answer.header.revision
            require(revision not in self._deleted_at, "linearizability", f"deleted twice: {call}")
            self._deleted_at.add(revision)

    def finish(self, nodes: Sequence[Observed]) -> None:
        for call in self._calls:
            if isinstance(call.request, RangeRequest):
                continue
            for put in operations_of(call.request):
                if isinstance(put, PutRequest | PutTTLRequest) and put.value:
                    found = self._reference.written.get(put.value, [])
                    found = found[:1] if put.key == KEPT_KEY else found
                    if len(found) > (call.outcome is not Outcome.REFUSED):
                        require(False, "linearizability", f"written at {found}: {call}")
