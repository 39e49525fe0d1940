"""Simulated watch clients.

One type follows all keys from the first revision, across reconnects. The other opens short-lived watches with random
options.
"""

from __future__ import annotations

from functools import partial

from tests.simulation.client import Client, Scene
from tests.simulation.connections import Answer, Connection
from tests.simulation.draws import Draws
from tests.simulation.invariants.watch_order import WatchOrder
from zetcd.messages.codec import encode
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
    WatchResponse,
)


class _Watch:
    """A watcher on its own stream, together with the checker for its responses."""

    def __init__(self, client: Client, request: WatchCreateRequest) -> None:
        self.connection: Connection = client.connection
        call = client.begin(request, self.connection.node)
        self.order = WatchOrder(client.scene.reference, call)
        self.id = 0
        #: The number of messages and bytes received since credit was last granted.
        self._owed = self._owed_bytes = 0

    def received(self, response: WatchResponse, now: float) -> None:
        self.order.received(response, now)
        self._owed += 1
        self._owed_bytes += len(encode(response))

    def grant(self) -> None:
        """Grant credit for all responses received so far."""
        if self._owed:
            self.connection.tell_watch(WatchCredit(self.id, self._owed, self._owed_bytes))
            self._owed = self._owed_bytes = 0


class Watcher(Client):
    """Watches all keys, resuming from the next revision on a random member whenever its stream is lost."""

    def __init__(self, number: int, scene: Scene) -> None:
        super().__init__(f"watcher {number}", scene, is_native=number != 1)
        self._watch: _Watch | None = None
        #: All events before this revision have been delivered.
        self.next_revision = 1
        #: Whether the watcher remains on its current member unless its stream is lost.
        self._is_settled = False
        #: The maximum delay before credit is granted, in seconds. The stream may run out of credit in the meantime.
        self._grant_seconds = self.rng.choice((0.05, 0.3, 1.0))

    def start(self) -> None:
        """Connect, and periodically switch to another member."""
        self._connect()
        self.world.after(self.rng.uniform(0.5, 3.0), self._wander)

    def settle(self) -> None:
        """Stop switching members, and grant credit immediately from now on."""
        self._is_settled = True
        if self._watch is not None:
            self._watch.grant()

    def _wander(self) -> None:
        if not self._is_settled:
            # Sometimes remain disconnected long enough for the next revisions to be compacted.
            self._leave(self.rng.choice((0.0, 0.0, 0.3, 1.5)))
            self.world.after(self.rng.uniform(1.5, 4.0), self._wander)

    def _leave(self, seconds: float) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            watch.connection.abandon(watch.id)
            self.world.after(seconds, self._connect)

    def _connect(self) -> None:
        self.move()
        request = WatchCreateRequest(0, b"\0", b"\0", self.next_revision, progress_notify=True)
        watch = self._watch = _Watch(self, request)
        watch.id = watch.connection.call(request, partial(self._receive, watch))

    def _receive(self, watch: _Watch, response: Answer) -> None:
        if watch is not self._watch:
            return
        if not isinstance(response, WatchResponse):
            self._leave(self.rng.uniform(0.01, 0.2))
            return
        watch.received(response, self.world.now)
        self.next_revision = watch.order.next_revision
        if response.canceled:
            self.world.note("compacted", self.name)
            self._leave(0.0)
            return
        # Often delay the credit, so that the watcher falls behind and has to catch up.
        if self._is_settled or self.rng.random() < 0.3:
            watch.grant()
        else:
            self.world.after(self._grant_seconds, watch.grant)
        if self.rng.random() < 0.05:
            watch.connection.tell_watch(WatchProgressRequest(watch.id))


class BriefWatcher(Client):
    """Repeatedly opens a watch with random options and cancels it shortly afterward."""

    def __init__(self, scene: Scene) -> None:
        super().__init__("brief watcher", scene, is_native=scene.world.seed % 2 == 0)
        self._draws = Draws(self.name, self.rng, scene.reference)

    def start(self) -> None:
        """Schedule the next watch after a random delay."""
        self.later(self._watch, 0.1, 0.5)

    def _watch(self) -> None:
        self.move()
        request = self._draws.watch()
        watch = _Watch(self, request)
        watch.id = watch.connection.call(request, partial(self._receive, watch))
        self.world.after(1.5, partial(watch.connection.abandon, watch.id))
        self.start()

    def _receive(self, watch: _Watch, response: Answer) -> None:
        if not isinstance(response, WatchResponse):
            return
        watch.received(response, self.world.now)
        watch.grant()
        if response.created:
            protocol = "native" if self.is_native else "gRPC"
            self.world.note(f"{protocol} WatchCreateRequest", watch.connection.node.name)
            cancel = WatchCancelRequest(watch.id, response.watch_id)
            seconds = self.rng.choice((0.0, 0.1, 0.5))
            self.world.after(seconds, partial(watch.connection.tell_watch, cancel))
