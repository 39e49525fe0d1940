"""Connects the watch hub to the apply actor, the gateways and the store.

The hub alone decides which events each watcher receives. The watch actor must never block while it has a read
transaction open, because a stalled reader prevents the store's pages from being reused.

In each event loop iteration, the actor handles incoming messages, lets the hub do a bounded amount of work, sends the
resulting deliveries to the gateways, and closes any open read transaction.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from zetcd.actors.actor import APPLY, GATEWAY_ROLES, RAFT, SUPERVISOR, Actor, gateway_addresses
from zetcd.actors.run import ActorContext
from zetcd.actors.stored_revisions import StoredRevisions
from zetcd.common.keys.encryption import read_keys
from zetcd.config import Config
from zetcd.core.mvcc.backend import Backend
from zetcd.core.watch import Delivery, Hub, WatchOptions
from zetcd.core.watch.budget import LEVELS
from zetcd.core.watch.positions import PositionReports
from zetcd.core.watch.room import RoomRequests
from zetcd.errors import NotCapable, RequestTooManyRequests
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import (
    ActorGone,
    ActorRole,
    EventBatch,
    Hello,
    LeaderInfo,
    MetricSample,
    Shutdown,
    StoreReplaced,
    WatchConsumed,
    WatchDelivery,
    WatchForward,
    WatchInterest,
    WatchRegister,
    WatchSessionClosed,
)
from zetcd.messages.watch_feed import WatchRead
from zetcd.runtime.clock import Clock
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.member_store import open_member_store
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.processes.memory import Memory
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry.metrics import sample

_Inbox = (
    Hello
    | Shutdown
    | ActorGone
    | LeaderInfo
    | EventBatch
    | StoreReplaced
    | WatchForward
    | WatchRegister
    | WatchSessionClosed
    | WatchConsumed
    | WatchRead
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)

#: How often to retry opening the store while waiting for the apply actor to create it.
_STORE_RETRY_SECONDS: Final = 0.05
#: The maximum number of messages to queue while waiting for the store to open. This is enough to cover a restart of the
#: apply actor. If the limit is exceeded, the watch actor exits and is restarted, and the gateways register their
#: streams again.
_MESSAGES_WAITING_MAX: Final = 65_536
#: The default limit for a revision that cannot be fragmented. It is half of what a gateway queues for all its streams.
_WHOLE_BYTES_MAX: Final = 128 * 1024 * 1024


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the watch actor talks to."""
    return (SUPERVISOR, RAFT, APPLY, *gateway_addresses(config))


def watch_options(config: Config, memory_bytes: int = sys.maxsize) -> WatchOptions:
    """Build the watch hub's options from the configuration and the member's memory."""
    watch = config.watch
    held_bytes_max = min(watch.queue_bytes_max, memory_bytes // 16)
    return WatchOptions(
        progress_interval=config.watch_progress_notify_interval,
        # As in etcd, this is the request size limit plus 512 KiB for gRPC overhead.
        fragment_bytes=config.max_request_bytes + 512 * 1024,
        response_bytes_max=watch.response_bytes_max,
        whole_bytes_max=max(watch.response_bytes_max, min(_WHOLE_BYTES_MAX, memory_bytes // 16)),
        sync_watchers_max=watch.sync_watchers_max,
        sync_revisions_max=watch.sync_revisions_max,
        catch_up_retry_interval=watch.sync_interval,
        victim_retry_interval=watch.victim_retry_interval,
        victim_bytes_max=held_bytes_max,
        collected_bytes_max=held_bytes_max,
        queue_bytes_max=watch.queue_bytes_max,
        credit_messages_max=watch.credit_messages_max,
        credit_bytes_max=watch.credit_bytes_max,
    )


class WatchActor(Actor):
    """Distributes events to the watchers on this member.

    Messages are queued until the store has been opened, because the apply actor has to create the store first and may
    rebuild it after a restart.
    """

    def __init__(
        self,
        mailbox: Mailbox,
        clock: Clock,
        *,
        options: WatchOptions,
        rng: Random,
        open_store: Callable[[], Backend | None],
        close_store: Callable[[], None],
    ) -> None:
        super().__init__(mailbox, clock)
        self._history = StoredRevisions()
        self._options = options
        self._hub = Hub(self._history, rng, options)
        self._positions = PositionReports(self._hub)
        self._room = RoomRequests(self._hub)
        self._open_store = open_store
        self._close_store = close_store
        #: The time of the next attempt to open the store. Set to infinity until the apply actor reports that the store
        #: is valid.
        self._open_store_at = float("inf")
        self._waiting: deque[tuple[Address, Message]] = deque()
        #: Deliveries that the mailbox could not accept. They must be sent before any new deliveries to the same
        #: gateway.
        self._refused: dict[int, deque[WatchDelivery]] = {}
        self._gateways: dict[int, Address] = {}
        #: The number of bytes that each gateway has not acknowledged yet. This is tracked here because ZeroMQ only
        #: limits the number of queued messages, not their size.
        self._unconsumed: dict[int, int] = {}
        #: Whether each actor has been told that there are watchers.
        self._reported_interest: dict[Address, bool] = {}

    def neighbour_started(self, neighbour: Address) -> None:
        self._reported_interest.pop(neighbour, None)
        if neighbour == APPLY:
            # A restarted apply actor might replace an untrusted store file before sending its first batch. The old file
            # would then stop receiving updates.
            self._release_store()
            self._open_store_at = float("inf")
        elif neighbour.role in GATEWAY_ROLES:
            self._forget_gateway(neighbour)

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Pass a message to the hub, or queue it until the store is open."""
        if type(message) is ActorGone:
            gone = Address(message.role, message.instance)
            is_known = gone in self._gateways.values()
            # The replacement actor may have sent `Hello` before the supervisor noticed that the old one had exited.
            if is_known and self.mailbox.incarnation_of(gone) == message.incarnation:
                self._forget_gateway(gone)
        elif type(message) is WatchConsumed:
            number = self._number(sender)
            self._unconsumed[number] = max(0, self._unconsumed.get(number, 0) - message.body_bytes)
        elif type(message) is StoreReplaced:
            self._release_store()
            self._open_store_at = now
        elif self._history.backend is None and type(message) is not WatchRegister:
            # Watch registrations bypass this queue to avoid overflowing it. This is safe because a registration does
            # not need the store and is always the first message on its stream.
            if len(self._waiting) >= _MESSAGES_WAITING_MAX:
                raise RequestTooManyRequests("too many requests are waiting for the store to open")
            self._waiting.append((sender, message))
            if isinstance(message, EventBatch):
                self._open_store_at = now
        else:
            self._step(sender, message, now)

    def advance(self, now: float) -> None:
        """Let the hub do a bounded amount of work, and send its output to the gateways."""
        if self._history.backend is None and now >= self._open_store_at:
            self._open(now)
        if self._history.backend is None:
            return
        self._update_capacity()
        for delivery in self._hub.ready(now):
            self._deliver(delivery)
        for number, positions in self._positions.take(now):
            if not self.mailbox.backlog(self._gateways[number]):
                self.mailbox.send(self._gateways[number], positions)
        for number, wanted in self._room.take(now):
            if not self.mailbox.backlog(self._gateways[number]):
                self.mailbox.send(self._gateways[number], wanted)
        self._history.release()
        self._report_interest()

    def _report_interest(self) -> None:
        """Tell the apply and raft actors whether there are watchers, so that events are sent only when needed."""
        is_wanted = self._hub.has_watchers
        for each in (APPLY, RAFT):
            if is_wanted != self._reported_interest.get(each, False) and self.mailbox.send(
                each, WatchInterest(is_wanted)
            ):
                self._reported_interest[each] = is_wanted

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until the hub or this actor has work to do."""
        if self._history.backend is None:
            return min(max(0.0, self._open_store_at - now), super().wait_seconds(now))
        timer = self._hub.next_timer(now)
        seconds = super().wait_seconds(now) if timer is None else max(0.0, timer - now)
        seconds = min(seconds, max(0.0, min(self._positions.due_at(), self._room.due_at()) - now))
        return min(seconds, self._options.victim_retry_interval) if self._refused else seconds

    def metrics(self) -> tuple[MetricSample, ...]:
        counts = self._hub.watchers_count
        budgets = [each.budget for each in self._hub.gateways.values()]
        used = [each.used_bytes / each.bytes_max for each in budgets if each.bytes_max]
        return (
            sample("etcd_debugging_mvcc_watcher_total", sum(counts.values())),
            sample("etcd_debugging_mvcc_slow_watcher_total", counts["unsynced"] + counts["victim"]),
            sample("etcd_debugging_mvcc_watch_stream_total", self._hub.streams_count),
            sample("zetcd_watch_budget_used_ratio", max(used, default=0.0)),
        )

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the watcher counts by group, the stream count and the hub's revision, for `zetcd status`."""
        facts = {f"watchers_{name}": count for name, count in self._hub.watchers_count.items()}
        facts["streams"] = self._hub.streams_count
        facts["revision"] = self._hub.revision
        return tuple(sorted((key, str(value)) for key, value in facts.items()))

    def close(self) -> None:
        self._history.release()
        self._close_store()

    def _step(self, sender: Address, message: Message, now: float) -> None:
        # The inbox does not decode any other types, and the base class has already handled `Hello` and `Shutdown`.
        assert isinstance(
            message,
            EventBatch | LeaderInfo | WatchForward | WatchRegister | WatchSessionClosed | WatchRead,
        )
        self._hub.step(message, gateway=self._number(sender), now=now)

    def _open(self, now: float) -> None:
        """Open the store, resume from its current revision, and handle the queued messages."""
        self._history.backend = self._open_store()
        if self._history.backend is None:
            self._open_store_at = now + _STORE_RETRY_SECONDS
            return
        self._hub.resynchronise()
        waiting, self._waiting = self._waiting, deque()
        for sender, message in waiting:
            self._step(sender, message, now)
        self.become_ready()

    def _release_store(self) -> None:
        self._history.release()
        self._history.backend = None
        self._close_store()

    def _number(self, address: Address) -> int:
        """Return the numeric id that the hub uses for a gateway."""
        number = (address.role << 8) + address.instance
        if address.role in GATEWAY_ROLES:
            self._gateways[number] = address
        return number

    def _forget_gateway(self, address: Address) -> None:
        number = self._number(address)
        self._hub.gateway_started(number)
        self._refused.pop(number, None)
        self._unconsumed.pop(number, None)
        self._waiting = deque(item for item in self._waiting if item[0] != address)

    def _update_capacity(self) -> None:
        """Tell the hub how much data it may send to each gateway in this event loop iteration."""
        options = self._options
        for number, address in self._gateways.items():
            while (refused := self._refused.get(number)) and self.mailbox.send(address, refused[0]):
                refused.popleft()
                if not refused:
                    del self._refused[number]
            backlog_bytes = self.mailbox.backlog(address) * options.delivery_bytes_max
            waiting_bytes = max(backlog_bytes, self._unconsumed.get(number, 0))
            # Responses in the pipe count as unread, but must not crowd the budget by themselves.
            level_bytes = self._hub.gateway(number).budget.bytes_max // LEVELS
            bytes_max = min(options.queue_bytes_max, level_bytes or sys.maxsize)
            free_bytes = 0 if number in self._refused else bytes_max - waiting_bytes
            self._hub.set_capacity(number, free_bytes)
            self._hub.gateway(number).paces_fragments = address.role is ActorRole.ETCD_GATEWAY

    def _deliver(self, delivery: Delivery) -> None:
        size = sum([len(body) for _, body in delivery.bodies])
        self._unconsumed[delivery.gateway] = self._unconsumed.get(delivery.gateway, 0) + size
        message = WatchDelivery(delivery.session_id, delivery.bodies)
        refused = self._refused.get(delivery.gateway)
        if refused is not None:
            refused.append(message)
        elif not self.mailbox.send(self._gateways[delivery.gateway], message):
            self._refused[delivery.gateway] = deque((message,))


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build the actor from its configuration."""
    config = setting.config
    opened: list[LmdbBackend] = []
    keys = read_keys(config.encryption_key_file)

    def open_store() -> LmdbBackend | None:
        try:
            backend = open_member_store(config, keys, readonly=True)
        except NotCapable:
            return None
        opened.append(backend)
        return backend

    def close_store() -> None:
        while opened:
            opened.pop().close()

    actor = WatchActor(
        setting.mailbox,
        setting.clock,
        options=watch_options(config, Memory().limit_bytes()),
        rng=Random(),  # noqa: S311 - spreads progress notifications, protects no secret
        open_store=open_store,
        close_store=close_store,
    )
    return actor, ()
