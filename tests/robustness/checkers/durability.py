"""Checks that no write is lost, applied twice, applied after its fence, or made up by the server.

Every revision must have a cause. A revision that no response accounts for must come from a write with an unknown
outcome, from a lease expiry, or from the server acting for a Lock or Campaign call. The model determines which of these
causes are possible.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum

from tests.robustness.calls import Claim, Proclaim
from tests.robustness.changes import Timeline
from tests.robustness.history import Operation
from tests.robustness.model import KEY_REQUESTS, makes, result_of, says_changed
from zetcd.common.scalars import Revision
from zetcd.messages.kv import Event, EventType, PutTTLRequest
from zetcd.messages.lease import LeaseRevokeRequest


class Cause(Enum):
    """A possible cause of a revision."""

    REQUEST = "a request"
    EXPIRY = "the expiry of a lease"
    #: A Lock or Campaign call created its key.
    QUEUED = "a call that queues"
    #: The server deleted the key of a Lock or Campaign call that received no response.
    WITHDRAWN = "an abandoned call"


@dataclass(slots=True)
class Origins:
    """The possible causes of each revision, and any violations found while identifying them."""

    causes: dict[Revision, set[Cause]] = field(default_factory=dict)
    violations: list[str] = field(default_factory=list)


def origins_of(timeline: Timeline) -> Origins:
    """Determine the possible causes of each revision."""
    return _Search(timeline).run()


class _Search:
    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self._origins = Origins()
        self._answered: dict[Revision, list[Operation]] = {}
        #: Writes that received no response and have not yet been matched to a revision.
        self._unknown: list[Operation] = []
        self._claims: dict[bytes, list[Operation]] = {}
        self._writers: dict[bytes, Operation] = {}
        for each in timeline.operations:
            self._note(each)
        self._fences = _fences(timeline)

    def _note(self, operation: Operation) -> None:
        request = operation.request
        if isinstance(request, Claim):
            self._claims.setdefault(request.name, []).append(operation)
        if not isinstance(request, KEY_REQUESTS) or operation.is_read:
            return
        if operation.is_ok:
            self._answered.setdefault(operation.revision, []).append(operation)
        elif operation.is_unknown:
            self._unknown.append(operation)
        own = [request] if isinstance(request, PutTTLRequest | Proclaim) else []
        self._writers.update((put.value, operation) for put in operation.puts() + own if put.value)

    def run(self) -> Origins:
        for revision in sorted({*self._timeline.changes, *self._answered}):
            self._origins.violations += self._explain(revision)
        return self._origins

    def _explain(self, revision: Revision) -> Iterator[str]:
        timeline, answered = self._timeline, self._answered.get(revision, [])
        events = timeline.changes.get(revision, ())
        owners = [each for each in answered if says_changed(each.response)]
        if len(owners) > 1:
            yield f"revision {revision} was given to {len(owners)} requests: {owners[0]}; {owners[1]}"
        for owner in owners:
            if not makes(owner.request, timeline, revision):
                yield f"{owner} was acknowledged at revision {revision}, which is {events}"
        if not events:
            return
        # A header-only response does not indicate whether the request changed anything.
        silent = [each for each in answered if result_of(each.response) is None]
        if owners or any(makes(each.request, timeline, revision) for each in silent):
            self._origins.causes[revision] = {Cause.REQUEST}
            return
        causes = self._origins.causes[revision] = set(self._server_causes(revision, events))
        fitting = [each for each in self._suspects(revision, events) if self._fits(each, revision)]
        timely = [each for each in fitting if revision <= self._fences.get(each, math.inf)]
        if len(timely) == 1 and not causes:
            self._unknown.remove(timely[0])
        if timely:
            causes.add(Cause.REQUEST)
        elif fitting and not causes:
            fence = self._fences[fitting[0]]
            yield f"done at revision {revision}, after its fence at {fence}: {fitting[0]}"
        elif not causes:
            yield f"nothing explains revision {revision}{self._writer_text(events)}: {events}"

    def _suspects(self, revision: Revision, events: tuple[Event, ...]) -> list[Operation]:
        """Return the writes with an unknown outcome that may have created a revision.

        A new value uniquely identifies the write that stored it.
        """
        before = self._timeline.state_at(revision - 1)
        for event in events:
            writer, old = self._writers.get(event.kv.value), before.get(event.kv.key)
            if writer is not None and (old is None or old.value != event.kv.value):
                return [writer] if writer in self._unknown else []
        return self._unknown

    def _fits(self, operation: Operation, revision: Revision) -> bool:
        is_after = self._timeline.floor(operation.invoked) < revision
        return is_after and makes(operation.request, self._timeline, revision) is not None

    def _server_causes(self, revision: Revision, events: tuple[Event, ...]) -> Iterator[Cause]:
        event = events[0]
        kv = event.kv
        if event.type is EventType.DELETE:
            kv = self._timeline.state_at(revision - 1).get(kv.key, kv)
            if kv.lease and makes(LeaseRevokeRequest(kv.lease), self._timeline, revision):
                yield Cause.EXPIRY
        name, _, suffix = kv.key.rpartition(b"/")
        if len(events) > 1 or suffix != b"%x" % kv.lease:
            return
        for claim in self._claims.get(name, ()):
            request = claim.request
            if request.lease in (0, kv.lease) and self._timeline.floor(claim.invoked) < revision:
                if event.type is EventType.PUT and kv.value == (request.value or b""):
                    yield Cause.QUEUED
                elif event.type is EventType.DELETE and not claim.is_ok:
                    yield Cause.WITHDRAWN

    def _writer_text(self, events: tuple[Event, ...]) -> str:
        writer = self._writers.get(events[0].kv.value)
        if writer is None:
            return ""
        error = f" ({writer.error!r})" if writer.error else ""
        return (
            f", whose value is of a write that is {writer.outcome.value} and not done here{error}"
        )


def _fences(timeline: Timeline) -> dict[Operation, Revision]:
    """Return the highest revision that each fenced write is allowed to create.

    The limit is the revision of the next response that the same client received.
    """
    fences: dict[Operation, Revision] = {}
    waiting: dict[int, list[Operation]] = {}
    for each in timeline.operations:
        if each.is_fenced:
            waiting.setdefault(each.client, []).append(each)
        elif each.is_ok and each.is_ordered and (each.is_read or each.is_mutation):
            fences.update(dict.fromkeys(waiting.pop(each.client, ()), each.revision))
    return fences
