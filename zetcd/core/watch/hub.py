"""Decides which responses each watcher gets next, and manages the synced, unsynced and victim groups.

The processing steps are plain functions that operate on the `Hub`, each in its own module: `request` (handles client
requests), `dispatch` (sends new batches to synced watchers), `catch_up` (sends past revisions to unsynced watchers),
`collection`, `large_revision` and `progress`.

The hub must never block, read the clock, or hold a store snapshot across event loop iterations.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Protocol

from zetcd.common.scalars import Revision, Term
from zetcd.core.watch import catch_up, collection, dispatch, progress, request
from zetcd.core.watch.large_revision import LargeRevisions
from zetcd.core.watch.past_revisions import PastRevisions
from zetcd.core.watch.response import Chunk
from zetcd.core.watch.stream import Delivery, GatewayState, Stream
from zetcd.core.watch.watcher import Watcher, WatcherState
from zetcd.core.watch.watcher_group import WatcherGroup
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import (
    EventBatch,
    LeaderInfo,
    RevisionEvents,
    WatchForward,
    WatchRegister,
    WatchSessionClosed,
)
from zetcd.messages.watch_feed import WatchRead

_MIB = 1024 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchOptions:
    """Limits and intervals for a `Hub`. All times are in seconds."""

    #: Interval between a watcher's progress notifications (etcd: 10 min).
    progress_interval: float = 600.0
    #: Responses larger than this are split for watchers that set ``fragment`` (etcd: request limit + 512 KiB).
    fragment_bytes: int = 2 * _MIB
    #: Maximum total size of the events encoded per event loop iteration. A revision that exceeds this size is sent in
    #: fragments, if the client understands them.
    response_bytes_max: int = 32 * _MIB
    #: Any other client gets a revision whole up to this size. Beyond it, its watcher is canceled.
    whole_bytes_max: int = 128 * _MIB
    #: Revisions with more than this many events are read from the store in slices instead of being served from memory.
    events_max: int = 4_096
    #: Maximum number of unsynced watchers served per event loop iteration (etcd: 512).
    sync_watchers_max: int = 512
    #: Maximum number of revisions read for unsynced watchers, or dispatched to synced watchers, per event loop
    #: iteration (etcd: 1000).
    sync_revisions_max: int = 1000
    #: Maximum total size of the events read per event loop iteration, and of the events in a single response. Revisions
    #: are never split, so the last one may exceed the limit.
    sync_bytes_max: int = 2 * _MIB
    #: How long to wait before reading the store again when it is behind the watchers (etcd: 100 ms).
    catch_up_retry_interval: float = 0.1
    #: How long to wait before retrying a gateway that is not accepting data (etcd: 10 ms).
    victim_retry_interval: float = 0.01
    #: How long a blocked watcher (a victim) retains its pending batch before it has to catch up from the store instead.
    victim_age_max: float = 1.0
    #: Maximum total size of the batches buffered for blocked watchers. Watchers whose batches do not fit must catch up
    #: from the store.
    victim_bytes_max: int = 64 * _MIB
    #: Maximum memory for the events that all unsynced watchers have collected. Beyond it, responses are sent early.
    collected_bytes_max: int = 64 * _MIB
    #: Maximum total size of the queued batches. If the queue overflows, synced watchers catch up from the store
    #: instead.
    queue_bytes_max: int = 64 * _MIB
    #: Maximum size of a `WatchDelivery`. A delivery may exceed this limit, because its last response is added with all
    #: of its fragments.
    delivery_bytes_max: int = 1 * _MIB
    #: A stream's initial credit in messages and bytes, as defined by the protocol.
    credit_initial: tuple[int, int] = WATCH_CREDIT_INITIAL
    #: Caps on a stream's unused credit, which prevent a client from accumulating credit indefinitely.
    credit_messages_max: int = 65_536
    credit_bytes_max: int = 64 * _MIB
    #: Maximum number of responses that can be queued while a stream waits for credit. If a client keeps sending
    #: requests without reading the responses, its stream is closed.
    responses_waiting_max: int = 16_384
    #: If no batch arrives for this long, the hub checks the store for revisions that it has missed.
    stale_interval: float = 0.5


class RandomSource(Protocol):
    """A random number generator, such as `random.Random`, used to add jitter to progress notifications."""

    def random(self) -> float:
        """Return a random number in the range [0, 1)."""
        ...


#: The messages that `Hub.step` accepts.
HubMessage = EventBatch | LeaderInfo | WatchForward | WatchRegister | WatchSessionClosed | WatchRead


class Hub:
    """Distributes a member's events to its watchers.

    In each event loop iteration, call `step` any number of times and then call `ready` once.

    Invariants
        - Every watcher on a stream belongs to exactly one group, as indicated by its state (see `Watcher`).
        - ``queue`` contains exactly the revisions in the range (``revision``, ``queue_revision``].
        - A stream with unsynced watchers is in ``runnable`` or ``woken`` unless it is blocked. A blocked stream is
          woken when it receives credit (`WatchCredit`) or when its gateway has room again (`GatewayState.waiting` and
          `GatewayState.crowded_out`).
    """

    def __init__(self, history: PastRevisions, rng: RandomSource, options: WatchOptions) -> None:
        """Initialize the hub at revision 0 with no watchers.

        Call `resynchronise` to advance the hub to the store's revision.
        """
        self.history = history
        self.rng = rng
        self.options = options
        #: All synced watchers have been sent every event up to this revision.
        self.revision: Revision = 0
        self.raft_term: Term = 0
        self.queue: deque[RevisionEvents] = deque()
        self.queue_revision: Revision = 0
        self.queue_bytes = 0
        self.gateways: dict[int, GatewayState] = {}
        #: Closed streams whose watchers have not been removed yet. These streams have no credit, so nothing is sent on
        #: them.
        self.closed: list[Stream] = []
        self.synced = WatcherGroup()
        self.large = LargeRevisions()
        #: Streams that have unsynced watchers and are able to send events, in round-robin order.
        self.runnable: dict[Stream, None] = {}
        #: The earliest time at which the next catch-up round may run. This is set when the store is behind the
        #: watchers.
        self.catch_up_due = 0.0
        #: Streams that have been unblocked, because they received new credit or their gateway is no longer full.
        self.woken: dict[Stream, None] = {}
        #: A (time blocked, watcher) pair for each blocked watcher, oldest first. A pair is stale if its time differs
        #: from `Watcher.pending_since`.
        self.victims: deque[tuple[float, Watcher]] = deque()
        self.victim_bytes = 0
        self.collected_bytes = 0
        #: A heap of (due time, serial number, watcher) tuples.
        self.progress_timers: list[tuple[float, int, Watcher]] = []
        self.timer_serial = 0
        #: Total number of watchers across all groups.
        self.watchers_total = 0
        #: Number of watchers that have ``progress_notify`` set.
        self.progress_watchers_count = 0
        #: Streams that requested a progress notification in this event loop iteration.
        self.progress_requests: dict[Stream, None] = {}
        self.stale_due = 0.0
        #: The hub's revision at the previous staleness check, or -1 if the store was not ahead of the hub at that time.
        self.stale_revision: Revision = -1

    # --- input ---------------------------------------------------------------------------------

    def step(self, message: HubMessage, *, gateway: int = 0, now: float = 0.0) -> None:
        """Handle a message. ``gateway`` identifies the gateway that sent it, and ``now`` is the time in seconds."""
        if type(message) is EventBatch:
            dispatch.enqueue(self, message)
        elif type(message) is WatchForward:
            request.handle_forward(self, self.gateway(gateway), message, now)
        elif type(message) is WatchRegister:
            request.handle_register(self, self.gateway(gateway), message, now)
        elif type(message) is WatchSessionClosed:
            request.close_session(self, self.gateway(gateway), message.session_id)
        elif type(message) is WatchRead:
            request.handle_read(self, self.gateway(gateway), message)
        elif type(message) is LeaderInfo:
            self.raft_term = max(self.raft_term, message.term)

    def gateway_started(self, gateway: int) -> None:
        """Discard all state for a gateway that has restarted and therefore lost its sessions."""
        known = self.gateways.pop(gateway, None)
        if known is not None:
            for session_id in list(known.sessions):
                request.close_session(self, known, session_id)

    def resynchronise(self) -> None:
        """Resync from the store, since batches may have been missed at startup or when the apply actor restarted."""
        dispatch.resynchronise(self, self.store_revision)

    def set_capacity(self, gateway: int, free_bytes: int) -> None:
        """Set a gateway's output budget for this event loop iteration, in bytes. Pass 0 if the gateway is blocked."""
        self.gateway(gateway).free_bytes = free_bytes

    # --- output --------------------------------------------------------------------------------

    def ready(self, now: float) -> list[Delivery]:
        """Perform a bounded amount of work, and return the deliveries produced since the last call."""
        request.remove_closed(self)
        dispatch.check_stale(self, now)
        dispatch.retire_victims(self, now)
        self._wake_streams()
        dispatch.dispatch_queued(self, now)
        catch_up.catch_up(self, now)
        if self.large.transfers:
            self.large.advance(self)
        progress.notify(self, now)
        deliveries: list[Delivery] = []
        for gateway in self.gateways.values():
            sessions, gateway.dirty = gateway.dirty, []
            for session in sessions:
                deliveries += session.take()
        return deliveries

    def next_timer(self, now: float) -> float | None:
        """Return the time at which `ready` should next be called if no input arrives, or None if no work is pending."""
        if self.queue or self.woken or self.closed:
            return now
        if self.large.transfers and self.large.can_advance():
            return now
        times: list[float] = []
        if self.runnable:
            times.append(max(now, self.catch_up_due))
        if any(gateway.waiting for gateway in self.gateways.values()):
            times.append(now + self.options.victim_retry_interval)
        if self.victims:
            times.append(self.victims[0][0] + self.options.victim_age_max)
        if self.progress_timers:
            times.append(self.progress_timers[0][0])
        return min(times, default=None)

    @property
    def watchers_count(self) -> dict[str, int]:
        """The number of watchers in each group, sorted by group name."""
        streams = list(self.streams())
        return {
            "synced": len(self.synced),
            "unsynced": sum(len(stream.unsynced) for stream in streams),
            "victim": sum(len(stream.victims) for stream in streams),
        }

    @property
    def has_watchers(self) -> bool:
        """Whether there are any watchers."""
        return self.watchers_total > 0

    @property
    def streams_count(self) -> int:
        return sum(1 for _ in self.streams())

    # --- helpers shared by the processing steps --------------------------------------------------

    @property
    def store_revision(self) -> Revision:
        """The latest revision that is known to exist."""
        return max(self.history.current_revision, self.queue_revision)

    def header(self, revision: Revision) -> ResponseHeader:
        return ResponseHeader(revision, self.raft_term)

    def gateway(self, number: int) -> GatewayState:
        """Return the gateway with the given number, creating it if necessary."""
        gateway = self.gateways.get(number)
        if gateway is None:
            gateway = self.gateways[number] = GatewayState(number)
        return gateway

    def assign_group(self, watcher: Watcher) -> None:
        """Add an ungrouped watcher to the synced or unsynced group, depending on whether it is up to date."""
        if collection.is_complete(watcher):
            collection.flush(self, watcher)
        if self.must_catch_up(watcher):
            self.make_unsynced(watcher)
        else:
            watcher.state = WatcherState.SYNCED
            watcher.is_shortened = False
            watcher.stream.session.is_live = True
            self.synced.add(watcher)

    def must_catch_up(self, watcher: Watcher) -> bool:
        """Return whether a watcher that is not synced has to read its next revision from the store."""
        return watcher.next_revision <= self.revision or watcher.collection is not None

    def make_unsynced(self, watcher: Watcher) -> None:
        """Add an ungrouped watcher to the unsynced group so that it catches up from the store."""
        watcher.state = WatcherState.UNSYNCED
        watcher.stream.unsynced[watcher] = None
        if watcher.stream.can_send_events():
            self.runnable[watcher.stream] = None

    def make_victim(self, watcher: Watcher, chunks: tuple[Chunk, ...], now: float) -> None:
        """Buffer ``chunks`` for a blocked watcher, and add the watcher to the victim group.

        The watcher must not already belong to a group. If buffering the chunks would exceed `victim_bytes_max`, they
        are dropped and the watcher becomes unsynced at ``pending_revision``. Otherwise, the watcher resumes at
        ``next_revision`` once the chunks have been sent.
        """
        size = sum(chunk.size for chunk in chunks)
        if self.victim_bytes + size > self.options.victim_bytes_max:
            watcher.next_revision = watcher.pending_revision
            self.make_unsynced(watcher)
            return
        watcher.state = WatcherState.VICTIM
        watcher.pending = chunks
        watcher.pending_bytes = size
        watcher.pending_since = now
        watcher.stream.victims[watcher] = None
        # Called for its side effect. If the stream has credit but the gateway is full, the call adds the stream to the
        # gateway's wait list.
        watcher.stream.has_credit()
        self.victim_bytes += size
        self.victims.append((now, watcher))

    def release(self, watcher: Watcher) -> None:
        """Remove a watcher from the victim group and discard its pending chunks."""
        del watcher.stream.victims[watcher]
        self.victim_bytes -= watcher.pending_bytes
        watcher.pending = ()
        watcher.pending_bytes = 0

    def remove(self, watcher: Watcher) -> None:
        """Remove a watcher from its group and its stream, after sending the events that it has collected."""
        collection.flush(self, watcher)
        collection.release(self, watcher)
        transfer = watcher.stream.transfer
        if transfer is not None and transfer.watcher is watcher:
            self.large.end(self, transfer)
        if watcher.state is WatcherState.SYNCED:
            self.synced.remove(watcher)
        elif watcher.state is WatcherState.UNSYNCED:
            watcher.stream.unsynced.pop(watcher, None)
        else:
            self.release(watcher)
        del watcher.stream.watchers[watcher.watch_id]
        self.watchers_total -= 1
        self.progress_watchers_count -= watcher.progress_notify

    def deliver(self, watcher: Watcher, chunks: tuple[Chunk, ...]) -> int:
        """Send as many chunks as the stream can currently accept, and return the number sent."""
        stream = watcher.stream
        for sent, chunk in enumerate(chunks):
            if not stream.can_send_events(chunk.size, watcher.fan_out):
                return sent
            stream.send(watcher.watch_id, chunk, self.options.delivery_bytes_max)
            watcher.had_events = True
        return len(chunks)

    def retry_crowded_out(self, stream: Stream) -> None:
        if stream in stream.session.gateway.crowded_out:
            self.woken[stream] = None

    def _wake_streams(self) -> None:
        for gateway in self.gateways.values():
            if gateway.free_bytes > 0 and gateway.waiting:
                waiting, gateway.waiting = gateway.waiting, {}
                self.woken.update(waiting)
        woken, self.woken = self.woken, {}
        for stream in woken:
            stream.session.gateway.crowded_out.pop(stream, None)
            stream.flush_responses(self.options.delivery_bytes_max)
            self._retry_victims(stream)
            if stream.unsynced and stream.can_send_events():
                self.runnable[stream] = None

    def _retry_victims(self, stream: Stream) -> None:
        for watcher in list(stream.victims):
            chunks = watcher.pending
            sent = self.deliver(watcher, chunks)
            if sent < len(chunks):
                sent_bytes = sum(chunk.size for chunk in chunks[:sent])
                self.victim_bytes -= sent_bytes
                watcher.pending = chunks[sent:]
                watcher.pending_bytes -= sent_bytes
                if sent:
                    watcher.pending_revision = chunks[sent - 1].revision + 1
                return
            self.release(watcher)
            self.assign_group(watcher)

    def streams(self) -> list[Stream]:
        return [
            stream
            for gateway in self.gateways.values()
            for session in gateway.sessions.values()
            for stream in session.streams.values()
        ]

    # --- invariants ------------------------------------------------------------------------------

    def check(self) -> None:
        """Assert the invariants."""
        self.synced.check()
        queued = [item.revision for item in self.queue]
        assert queued == list(range(self.revision + 1, self.queue_revision + 1))
        streams = [*self.streams(), *self.closed]
        watchers = [watcher for stream in streams for watcher in stream.watchers.values()]
        synced = [watcher for watcher in watchers if watcher.state is WatcherState.SYNCED]
        assert len(watchers) == self.watchers_total
        assert len(synced) == len(self.synced)
        assert all(watcher in self.synced for watcher in synced)
        assert self.victim_bytes == sum(watcher.pending_bytes for watcher in watchers)
        assert self.victim_bytes <= self.options.victim_bytes_max
        held = [it.collection.memory for it in watchers if it.collection is not None]
        assert self.collected_bytes == sum(held) <= self.options.collected_bytes_max
        for stream in streams:
            self._check_stream(stream)

    def _check_stream(self, stream: Stream) -> None:
        watchers = stream.watchers.values()
        unsynced = [watcher for watcher in watchers if watcher.state is WatcherState.UNSYNCED]
        victims = [watcher for watcher in watchers if watcher.state is WatcherState.VICTIM]
        assert set(unsynced) == set(stream.unsynced)
        assert set(victims) == set(stream.victims)
        assert all(self.must_catch_up(it) or stream.transfer is not None for it in unsynced)
        if stream.transfer is not None:
            assert stream.transfer.watcher in stream.unsynced
            assert stream.transfer.watcher.next_revision == stream.transfer.outline.revision
        assert all(it.collection is None or it in stream.unsynced for it in watchers)
        assert all(bool(watcher.pending) == (watcher in stream.victims) for watcher in watchers)
        if not (stream.responses or unsynced or victims):
            return
        can_continue = (
            stream in self.runnable or stream in self.woken or stream.transfer is not None
        )
        is_out_of_credit = stream.credit_messages <= 0 or stream.credit_bytes <= 0
        gateway = stream.session.gateway
        is_waiting = stream in gateway.waiting or stream in gateway.crowded_out
        assert can_continue or is_out_of_credit or is_waiting
