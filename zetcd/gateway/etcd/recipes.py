"""Runs multi-step calls, such as the locks and elections that the server manages for a client.

A recipe is a generator that yields one step at a time and receives the result of each.

    yield PutRequest(…)          → the response; errors are raised at the yield
    yield Await(request)         → the events in the watch's next response
    yield Emit(message)          → None; sends a stream message and resumes when the queue has space
    return message               finishes the call with this response, or with no response if None

Invariants
    - A recipe waits on only one step at a time.
    - From its first `Await` until it finishes, a recipe counts as one of the client's watchers for the purposes of
      limits and permissions.
    - If the call is canceled or fails before the recipe finishes, ``undo`` is proposed once. If a write is in flight at
      that point, the recipe first receives the write's result and may update ``undo``.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import suppress
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import Final, cast

import msgspec

from zetcd.common.scalars import LeaseID, WatchID
from zetcd.errors import Compacted, WatchCanceled, ZetcdError
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.replies import EtcdReplies, Recipient
from zetcd.gateway.etcd.statuses import status_of
from zetcd.gateway.pending import AuthenticatedUser, Credentials, Pending
from zetcd.gateway.transport.grpc import Head
from zetcd.gateway.watches.body import NO_EVENTS, WatchBody
from zetcd.gateway.watches.session import Stream, WatchSession
from zetcd.gateway.watches.watches import Watches
from zetcd.messages.base import Message
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import Event, RangeResponse
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseKeepAliveResponse
from zetcd.messages.watch import WatchCreateRequest

_decode_events: Final = decoder_of(tuple[Event, ...]).decode
#: A lease is renewed once this fraction of its TTL has elapsed, as in etcd.
_RENEW_SHARE: Final = 1 / 3
#: Delay before retrying a renewal that received no response.
_RENEW_RETRY_SECONDS: Final = 1.0
_RENEWALS_PER_ITERATION_MAX: Final = 1_000
#: Maximum size of the TTL cache. If a lock is acquired immediately, its cache entry is never read or removed, so the
#: cache needs a limit.
_TTLS_MAX: Final = 50_000


@dataclass(frozen=True, slots=True)
class Await:
    """A recipe step that waits for watch events."""

    request: WatchCreateRequest
    #: Whether to wait only until the watcher has been created. This confirms that the client is allowed to watch.
    until_created: bool = False


@dataclass(frozen=True, slots=True)
class Emit:
    """A recipe step that sends one message of a streaming response."""

    message: bytes


Step = Message | Await | Emit
#: The result of a step, which is sent back into the recipe.
Outcome = Message | tuple[Event, ...] | None
Steps = Generator[Step, Outcome, bytes | None]
#: A callback that submits a request. Its arguments are (request id, request, recipient, credentials).
Submit = Callable[[int, Message, Recipient, Credentials], None]


@dataclass(slots=True)
class RecipeContext:
    """The state that a recipe shares with its runner."""

    #: The request to propose if the call is aborted.
    undo: Message | None = None
    #: The lease that the recipe granted, or 0 if there is none. It is kept alive while the recipe runs.
    own_lease: LeaseID = 0


@dataclass(slots=True)
class _Run:
    """The state of a running recipe (a multi-step call)."""

    token: int
    steps: Steps
    context: RecipeContext
    #: The caller's credentials, which are used for every step.
    credentials: Head
    #: The caller's deadline, or None if it did not set one.
    deadline: float | None
    #: The number that identifies the call's connection.
    connection: int
    #: The user authenticated by an earlier step, or empty if there is none.
    user: str = ""
    #: Id of the request that the recipe is waiting on.
    request_id: int = 0
    awaits: Await | None = None
    waits: _RecipeWatchSession | None = None
    is_emitting: bool = False
    #: Whether the call has ended but the recipe is still waiting for the result of its last write.
    is_abandoned: bool = False
    #: The most recently renewed lease.
    renewed: LeaseID = 0
    #: The time at which the lease's next renewal is due.
    renew_at: float = field(default=float("inf"))


class _RecipeWatchSession(WatchSession):
    """A recipe's watch session. Each wait uses a new stream, so late responses to an earlier wait are ignored."""

    def __init__(self, recipes: Recipes, watches: Watches, run: _Run) -> None:
        super().__init__(watches.new_session_id(), run.credentials, run.token, run.connection)
        self._recipes = recipes
        self._watches = watches
        self._run = run
        self._stream_id = 0

    def begin(self, request: WatchCreateRequest) -> None:
        """Replace the current watch with ``request``."""
        watches, old = self._watches, self.streams.get(self._stream_id)
        self._stream_id += 1
        request = msgspec.structs.replace(request, stream_id=self._stream_id)
        if old is not None and old.watchers_count:
            watches.replace(old, request)
            return
        if old is not None:
            watches.close_stream(old)
        watches.request(watches.open_stream(self, self._stream_id), request)

    def send(self, stream: Stream, body: WatchBody, encoded: bytes) -> None:
        """Resume the recipe if it is waiting for this response."""
        run, awaits = self._run, self._run.awaits
        if awaits is None:
            return
        if body.canceled:
            self._recipes.resume(
                run, None, Compacted() if body.compact_revision else WatchCanceled()
            )
        elif awaits.until_created or body.events != NO_EVENTS:
            self._recipes.resume(run, _decode_events(body.events))

    def refuse(self, stream: Stream, error: ZetcdError) -> bool:
        """Fail the call because its watcher was rejected."""
        self.fail(error)
        return True

    def revoke(self, stream: Stream, watch_id: WatchID, error: ZetcdError) -> None:
        """Fail the call because its watcher was revoked."""
        self.fail(error)

    def interrupt(self) -> None:
        """Restart the watch from its original start revision."""
        (watcher,) = self.streams[self._stream_id].all_watchers()
        self.begin(watcher.request)

    def fail(self, error: ZetcdError) -> None:
        """Fail the call with ``error``."""
        self._recipes.end(self.call, error)


class Recipes:
    """Runs a gateway's recipes and handles the responses to their requests."""

    def __init__(
        self,
        transport: CallTransport,
        outbox: Outbox,
        replies: EtcdReplies,
        watches: Watches,
        submit: Submit,
        *,
        on_end: Callable[[int], None],
    ) -> None:
        """``on_end`` receives the token of each call that ends, however it ends."""
        self._on_end = on_end
        self._transport = transport
        self._outbox = outbox
        self._replies = replies
        self._watches = watches
        self._submit = submit
        self._renewals = _Renewals()
        self._runs: dict[int, _Run] = {}
        self._by_request: dict[int, _Run] = {}
        #: A heap of (renewal time, call token) pairs. Entries for finished calls remain until they come due.
        self._due: list[tuple[float, int]] = []

    def start(
        self,
        token: int,
        recipe: Callable[[RecipeContext], Steps],
        credentials: Head,
        deadline: float | None,
        connection: int,
    ) -> None:
        """Start running a recipe for a call."""
        context = RecipeContext()
        run = _Run(
            token=token,
            steps=recipe(context),
            context=context,
            credentials=credentials,
            deadline=deadline,
            connection=connection,
        )
        self._runs[token] = run
        self.resume(run, None)

    def deadline_of(self, request_id: int) -> float | None:
        """Return the deadline of the call that a recipe's request belongs to."""
        run = self._by_request.get(request_id)
        return None if run is None else run.deadline

    def close(self, token: int) -> None:
        """Stop a recipe whose call has been closed."""
        run = self._runs.pop(token, None)
        if run is None:
            return
        self._stop_watching(run)
        pending = self._replies.find(run.request_id) if run.request_id else None
        if pending is not None and pending.is_proposed:
            run.is_abandoned = True
            # The write stays open for its result, but must not be proposed again if it was lost.
            pending.client_deadline = pending.started
        else:
            self._stop(run)

    def end(self, token: int, error: ZetcdError) -> None:
        """Terminate a call from the server side."""
        if token in self._runs:
            self._outbox.finish(token, status_of(error))
            self.close(token)

    def tokens(self) -> dict[int, Head]:
        """Return the credentials of all calls that have a watcher, keyed by call token."""
        return {
            token: run.credentials for token, run in self._runs.items() if run.waits is not None
        }

    # --- running steps ----------------------------------------------------------------------------

    def resume(self, run: _Run, outcome: Outcome, error: ZetcdError | None = None) -> None:
        """Run the recipe until it has to wait."""
        run.request_id = 0
        run.awaits = None
        run.is_emitting = False
        if run.is_abandoned:
            if error is None:
                with suppress(StopIteration, ZetcdError):
                    run.steps.send(outcome)
            self._stop(run)
            return
        try:
            step = run.steps.send(outcome) if error is None else run.steps.throw(error)
        except StopIteration as end:
            self._finish(run, cast(bytes | None, end.value))
            return
        except ZetcdError as failure:
            self._runs.pop(run.token, None)
            self._outbox.finish(run.token, status_of(failure))
            self._stop(run)
            return
        if run.context.own_lease != run.renewed:
            run.renewed = run.context.own_lease
            self._renew_at(run, 0.0)
        if isinstance(step, Await):
            run.awaits = step
            run.waits = run.waits or _RecipeWatchSession(self, self._watches, run)
            run.waits.begin(step.request)
        elif isinstance(step, Emit):
            self._outbox.send(run.token, step.message)
            run.is_emitting = True
            if not self._outbox.is_full(run.token):
                self.resume(run, None)
        else:
            run.request_id = self._replies.inner_id()
            self._by_request[run.request_id] = run
            self._submit(run.request_id, step, self, run.credentials)

    def _finish(self, run: _Run, message: bytes | None) -> None:
        del self._runs[run.token]
        self._on_end(run.token)
        self._stop_watching(run)
        run.context.undo = None
        if message is not None and not self._outbox.is_full(run.token):
            self._transport.respond_unary(run.token, message)
        else:
            self._outbox.finish(run.token)

    def _stop(self, run: _Run) -> None:
        """Cancel the step that the recipe is waiting on, and undo the recipe's changes."""
        run.steps.close()
        self._on_end(run.token)
        if run.request_id:
            self._by_request.pop(run.request_id, None)
            pending = self._replies.find(run.request_id)
            if pending is not None and not pending.is_proposed:
                self._replies.close(pending)
        self._stop_watching(run)
        if run.context.undo is not None:
            # Use the already authenticated user, because the call's auth token may have expired.
            credentials: Credentials = AuthenticatedUser(run.user) if run.user else run.credentials
            self._submit(self._replies.inner_id(), run.context.undo, self, credentials)
            run.context.undo = None

    def _stop_watching(self, run: _Run) -> None:
        if run.waits is not None:
            self._watches.close(run.waits)
            run.waits = None

    # --- requests -----------------------------------------------------------------------------------

    def on_response(self, pending: Pending, response: Message) -> None:
        run = self._by_request.pop(pending.request_id, None)
        if run is not None:
            if pending.caller is not None:
                run.user = pending.caller.user
            self.resume(run, response)

    def call_of(self, request_id: int) -> int:
        """Return the token of the call that a request belongs to, or 0 if there is none."""
        run = self._by_request.get(request_id)
        return 0 if run is None or run.is_abandoned else run.token

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because recipes only read one key at a time."""
        raise AssertionError("unexpected partial response to a recipe's single-key read")

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        run = self._by_request.pop(pending.request_id, None)
        if run is not None:
            self.resume(run, None, error)

    # --- flow control, leases and timers ------------------------------------------------------------

    def writable(self, token: int) -> None:
        """Resume a recipe that was blocked because its client's queue was full."""
        run = self._runs.get(token)
        if run is not None and run.is_emitting:
            self.resume(run, None)

    def advance(self, now: float) -> None:
        """Renew the leases that are due."""
        for _ in range(_RENEWALS_PER_ITERATION_MAX):
            if self.wake_at() > now:
                return
            due_at, token = heappop(self._due)
            run = self._runs.get(token)
            if run is not None and run.renewed and run.renew_at == due_at:
                self._renew_at(run, self._renewals.due_of(run.renewed, now))
                renewal = LeaseKeepAliveRequest(run.renewed)
                self._submit(self._replies.inner_id(), renewal, self._renewals, run.credentials)

    def _renew_at(self, run: _Run, due_at: float) -> None:
        run.renew_at = due_at
        if len(self._due) > 2 * len(self._runs) + _RENEWALS_PER_ITERATION_MAX:
            self._due = sorted([each for each in self._due if each[1] in self._runs])
        heappush(self._due, (due_at, run.token))

    def wake_at(self) -> float:
        return self._due[0][0] if self._due else float("inf")

    @property
    def count(self) -> int:
        """The number of running recipes."""
        return len(self._runs)


class _Renewals:
    """Handles lease renewal responses and uses them to compute each lease's renewal interval."""

    def __init__(self) -> None:
        self._ttls: dict[LeaseID, int] = {}

    def due_of(self, lease: LeaseID, now: float) -> float:
        """Return the next renewal time for a lease that is being renewed now."""
        ttl = self._ttls.pop(lease, 0)
        return now + (max(ttl * _RENEW_SHARE, 0.5) if ttl else _RENEW_RETRY_SECONDS)

    def on_response(self, pending: Pending, response: Message) -> None:
        response = cast(LeaseKeepAliveResponse, response)
        if len(self._ttls) >= _TTLS_MAX:
            self._ttls.clear()
        if response.ttl > 0:
            self._ttls[response.id] = response.ttl

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because only range responses are split into parts."""
        raise AssertionError("unexpected partial response to a keep-alive")

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Ignore the failure, since the renewal will be retried."""
