"""Sends results, events and applied indexes to the gateways and the watch actor after each commit."""

from __future__ import annotations

from collections.abc import Sequence

from zetcd.actors.actor import GATEWAY_ROLES, SNAPSHOT, WATCH, gateway_addresses
from zetcd.common.scalars import Index, RequestID
from zetcd.config import Config
from zetcd.core.apply import Applier, ApplyOutput, PendingResults
from zetcd.errors import RequestTooManyRequests
from zetcd.messages.base import Message
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import (
    ApplyReached,
    Defragmented,
    EventBatch,
    Origin,
    RevisionEvents,
    StoreReplaced,
)
from zetcd.runtime.mailbox import Address, Mailbox


class PendingResponses:
    """Tracks the responses that the apply actor has yet to send to other processes."""

    def __init__(self, config: Config, mailbox: Mailbox, applier: Applier) -> None:
        self._config = config
        self._mailbox = mailbox
        self._applier = applier
        #: An (index, gateway) pair for each gateway that is waiting for an index to be applied.
        self.waits: list[tuple[Index, Address]] = []
        #: Results that are deferred until the compacted history has been physically removed.
        self._deferred: list[PendingResults] = []
        #: A (gateway, request id) pair for each request that is waiting for defragmentation to finish.
        self.defragment_waits: list[tuple[Address, int]] = []
        #: The highest id of a batch whose results did not fit in the outbox, for each gateway and incarnation.
        self._unsent: dict[tuple[Address, int], RequestID] = {}
        #: Whether this member has any watchers. If so, every change is sent to the watch actor.
        self._is_watched = False

    def watch_started(self) -> None:
        """Notify a newly started watch actor that the store is valid and can be opened."""
        self._is_watched = False
        self._send_events(())

    def watch(self, *, is_wanted: bool) -> None:
        """Record whether this member has any watchers."""
        self._is_watched = is_wanted
        if is_wanted:
            self._send_events(())

    def gateway_started(self, gateway: Address) -> None:
        """Discard the wait requests that a gateway made before it restarted."""
        self.waits = [wait for wait in self.waits if wait[1] != gateway]

    def digest(self, query: DigestQuery) -> None:
        """Send the store's digest at a given index to the snapshot actor, which forwards it to the leader."""
        self._mailbox.send(SNAPSHOT, self._applier.digest.respond(query))

    def committed(self, output: ApplyOutput) -> bool:
        """Send a transaction's events and results.

        Return True if any results have been deferred until a compaction finishes.
        """
        if self._is_watched and (output.counts.events or output.compactions):
            self._send_events(output.revisions)
        has_held = False
        for due in output.results:
            if due.compact_revision > self._applier.state.compact_finished_revision:
                self._deferred.append(due)
                has_held = True
            else:
                self._send_results(due)
        return has_held

    def _send_events(self, revisions: Sequence[RevisionEvents]) -> None:
        state = self._applier.state
        batch = EventBatch(
            tuple(revisions), state.current_revision, state.compact_revision, state.applied_term
        )
        self._mailbox.send(WATCH, batch)

    def _send_results(self, due: PendingResults) -> None:
        """Send the results to the gateway that proposed the batch. Other actors read their results from the store."""
        origin = due.origin
        if origin.role in GATEWAY_ROLES and not self.send_to_origin(origin, due.results):
            process = Address(origin.role, origin.instance), origin.incarnation
            self._unsent[process] = max(self._unsent.get(process, 0), due.results.batch_id)

    def send_to_origin(self, origin: Origin, message: Message) -> bool:
        """Send a response to the process that made a proposal. Return False if it is running but cannot be reached."""
        to = Address(origin.role, origin.instance)
        is_of_this_start = origin.start_id == self._config.start_id
        if is_of_this_start and self._mailbox.incarnation_of(to) == origin.incarnation:
            return self._mailbox.send(to, message)
        return True

    def notify_gateways(self, message: Message) -> None:
        for each in gateway_addresses(self._config):
            self._mailbox.send(each, message)

    def notify_waiters(self) -> None:
        """Notify the gateways that are waiting for an index that has now been applied."""
        applied, term = self._applier.state.consistent_index, self._applier.state.applied_term
        still: list[tuple[Index, Address]] = []
        for wait in self.waits:
            if wait[0] <= applied:
                unsent = self._unsent.get((wait[1], self._mailbox.incarnation_of(wait[1])), 0)
                self._mailbox.send(wait[1], ApplyReached(applied, term, unsent))
            else:
                still.append(wait)
        self.waits = still

    def compacted(self) -> None:
        """Send the results that were deferred until the compaction finished."""
        held, self._deferred = self._deferred, []
        for due in held:
            self._send_results(due)

    def defragmented(self, failure: str) -> None:
        """Notify the readers if the store file was replaced, then respond to the waiting gateways.

        Raises:
            RequestTooManyRequests: a reader could not be notified and would keep reading the old store.
        """
        readers = () if failure else (WATCH, SNAPSHOT, *gateway_addresses(self._config))
        for each in readers:
            if self._mailbox.incarnation_of(each) and not self._mailbox.send(each, StoreReplaced()):
                raise RequestTooManyRequests(f"{each} is not accepting messages")
        waits, self.defragment_waits = self.defragment_waits, []
        for gateway, request_id in waits:
            self._mailbox.send(gateway, Defragmented(request_id, failure))
