"""Watch streams of the etcd API: calls on one side, the watch actor on the other.

Each call is a session of its own with one stream, so that nothing has to be told apart twice. What
the client says is passed on in order; what watch answers is translated and sent. Credit, which the
native protocol leaves to its clients, is granted here: as long as the transport takes what is sent.

Invariants
    - Every call is known to watch from its first request until `WatchSessionClosed`.
    - A call whose client does not read has granted no more than `_CREDIT_MESSAGES`, `_CREDIT_BYTES`.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Protocol

from google.protobuf.message import DecodeError

from zetcd.errors import Code, RequestTooManyRequests, TooManyWatches, ZetcdError
from zetcd.gateway.auth.guard import Verdict
from zetcd.gateway.auth.identity import ANONYMOUS
from zetcd.gateway.checks import too_many_watches
from zetcd.gateway.etcd.outbox import TURN_WORK_MAX, Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.requests import watch_create_request
from zetcd.gateway.etcd.responses import Responses
from zetcd.gateway.etcd.statuses import malformed, reason_text, status_of
from zetcd.gateway.etcd.watch_responses import WatchBody, WatchResponses, decode_body
from zetcd.gateway.gateway import AUTHORIZED_WATCHERS_MAX, ToWatch
from zetcd.gateway.native.watch_streams import WHOLE_STREAM, WatchStream
from zetcd.gateway.pending import Credentials
from zetcd.gateway.reads.long_lists import LARGE_BYTES
from zetcd.gateway.transport.grpc import Status
from zetcd.messages.auth import Caller
from zetcd.messages.base import Message
from zetcd.messages.client import WATCH_CREDIT_INITIAL
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import WatchDelivery, WatchForward, WatchSessionClosed
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
)
from zetcd.scalars import WatchID

#: Asks whether somebody may do something: (credentials, request, who takes the answer).
Judge = Callable[[Credentials, Message, Verdict], None]
#: Returns why somebody may not go on with something, or None: (caller, credentials, request).
RefusalOf = Callable[[Caller, Credentials, Message], ZetcdError | None]

#: Messages of a client that wait while it is decided whether it may watch something.
_HELD_MAX: Final = 4096
#: Every session has one stream, of this number.
STREAM: Final = 1
#: What watch may send before the transport has taken something of it: one event for each of
#: thousands of watchers of one stream.
_CREDIT_MESSAGES: Final = 16_384
_CREDIT_BYTES: Final = WATCH_CREDIT_INITIAL[1]
#: Credit goes back in pieces of a quarter, so that granting costs little.
_GRANT_MESSAGES: Final = _CREDIT_MESSAGES // 4
_GRANT_BYTES: Final = _CREDIT_BYTES // 4


@dataclass(slots=True)
class _WatchCall:
    """One call."""

    token: int
    credentials: Credentials
    session_id: int
    stream: WatchStream
    #: The caller that most recently created a watcher on this stream.
    caller: Caller = ANONYMOUS
    #: What the client has said and nobody has looked at yet.
    held: deque[bytes] = field(default_factory=deque)
    is_hearing: bool = False
    #: Whether a watcher may be created is not decided yet; what comes after that must wait.
    is_undecided: bool = False
    #: Why it may not. This is told when the earlier creations are answered: clients count on the order.
    refusal: str = ""
    #: Rights have changed while watchers were being created.
    must_judge: bool = False
    #: Watchers that were cancelled from this side, until watch has confirmed it.
    revoked: set[WatchID] = field(default_factory=set)
    #: Used up and not yet granted again.
    used_messages: int = 0
    used_bytes: int = 0


class Listener(Protocol):
    """Somebody within the gateway who watches."""

    def delivered(self, session_id: int, body: WatchBody) -> None:
        """Take a response."""
        ...

    def broken(self, session_id: int) -> None:
        """The watch is lost; start again."""
        ...


class WatchCalls:
    """The watches of one gateway, those of clients and those of its own recipes."""

    def __init__(
        self,
        outbox: Outbox,
        responses: Responses,
        judge: Judge,
        refusal_of: RefusalOf,
        *,
        incarnation: int,
        watches_max: int,
    ) -> None:
        """Start without calls.

        Args:
            outbox: takes responses.
            responses: makes headers.
            judge: says who may create a watcher, now or a little later.
            refusal_of: says who may not keep one.
            incarnation: of the gateway.
            watches_max: watchers of one call.
        """
        self._judge = judge
        self._refusal_of = refusal_of
        self._outbox = outbox
        self._responses = responses
        self._encoder = WatchResponses(responses)
        self._watches_max = watches_max
        self._last_session = incarnation << 32
        self._calls: dict[int, _WatchCall] = {}
        self._by_session: dict[int, _WatchCall] = {}
        self._listeners: dict[int, Listener] = {}
        #: Calls whose watchers were not authorized since permissions have changed; they get no event before.
        self._unauthorized: dict[int, _WatchCall] = {}
        #: Watchers of all calls that there may be, and at least as many as there are.
        self.all_watches_max = sys.maxsize
        self._watches_bound = 0
        self.to_watch: list[ToWatch] = []
        #: Figures for status.
        self.delivered_count = 0

    # --- calls of clients -------------------------------------------------------------------------

    def open(self, token: int, credentials: Credentials) -> None:
        """Begin a call."""
        self._last_session += 1
        call = _WatchCall(token, credentials, self._last_session, WatchStream(STREAM))
        self._calls[token] = call
        self._by_session[call.session_id] = call

    def close(self, token: int) -> None:
        """Forget a call that is over."""
        call = self._calls.pop(token, None)
        if call is not None:
            del self._by_session[call.session_id]
            self.to_watch.append(WatchSessionClosed(call.session_id))
            self._outbox.forget(token)

    def end(self, token: int, status: Status) -> None:
        """End a call from this side."""
        if token in self._calls:
            self._outbox.finish(token, status)
            self._forget(token)

    def _forget(self, token: int) -> None:
        call = self._calls.pop(token)
        del self._by_session[call.session_id]
        self.to_watch.append(WatchSessionClosed(call.session_id))

    def message(self, token: int, message: bytes) -> None:
        """Take what a client says on its stream."""
        call = self._calls.get(token)
        if call is None:
            return
        call.held.append(message)
        self._hear(call)
        if len(call.held) > _HELD_MAX:
            self.end(token, status_of(RequestTooManyRequests()))

    def _hear(self, call: _WatchCall) -> None:
        """Look at what the client has said, in order, until something must be decided first."""
        if call.is_hearing:
            return
        call.is_hearing = True
        while call.held and not call.is_undecided and call.token in self._calls:
            self._take(call, call.held.popleft())
        call.is_hearing = False

    def _take(self, call: _WatchCall, message: bytes) -> None:
        try:
            request = pb.WatchRequest.FromString(message)
        except DecodeError as error:
            self.end(call.token, malformed(error))
            return
        kind = request.WhichOneof("request_union")
        if kind == "create_request":
            self._create(call, request.create_request)
        elif not call.stream.watchers_count:
            # There is nothing that could be cancelled or make progress.
            return
        elif kind == "cancel_request":
            self._cancel(call, request.cancel_request.watch_id)
        elif kind == "progress_request":
            self._forward(call, WatchProgressRequest(STREAM))

    def _create(self, call: _WatchCall, message: pb.WatchCreateRequest) -> None:
        call.is_undecided = True
        request = watch_create_request(message, STREAM)
        if self._watches_bound >= self.all_watches_max:
            self._watches_bound = self.watchers_count
        if call.stream.watchers_count >= self._watches_max:
            self._decided(call, request, TooManyWatches())
        elif self._watches_bound >= self.all_watches_max:
            self._decided(call, request, too_many_watches(self._watches_bound))
        else:
            self._watches_bound += 1
            self._judge(call.credentials, request, partial(self._decided, call, request))

    def _decided(
        self, call: _WatchCall, request: WatchCreateRequest, verdict: Caller | ZetcdError
    ) -> None:
        """Create a watcher, or refuse to."""
        if call.token not in self._calls:
            return
        if isinstance(verdict, ZetcdError):
            call.refusal = reason_text(verdict)
            self._tell_refusal(call)
        else:
            if self._unauthorized.pop(call.token, None) is not None:
                self._judge_watchers(call)
            call.caller = verdict
            call.is_undecided = False
            self._begin(call, request)
        self._hear(call)

    def _tell_refusal(self, call: _WatchCall) -> None:
        """Answer a creation as etcd refuses one, once the earlier ones are answered."""
        if call.stream.creating:
            return
        header = self._responses.header(ResponseHeader(0, 0))
        refused = pb.WatchResponse(
            watch_id=WHOLE_STREAM, created=True, canceled=True, cancel_reason=call.refusal
        )
        self._outbox.send(call.token, header + refused.SerializeToString())
        call.refusal = ""
        call.is_undecided = False

    def _begin(self, call: _WatchCall, request: WatchCreateRequest) -> None:
        stream = call.stream
        is_first = not stream.sequence and not stream.creating
        stream.creating.append(request)
        self._forward(call, request)
        if is_first and stream.credit_messages < _CREDIT_MESSAGES:
            self._grant(call, _CREDIT_MESSAGES - stream.credit_messages, 0)

    def _cancel(self, call: _WatchCall, watch_id: int) -> None:
        watcher = call.stream.watchers.get(watch_id)
        if watcher is not None:
            watcher.is_canceling = True
        self._forward(call, WatchCancelRequest(STREAM, watch_id))

    def _forward(
        self,
        call: _WatchCall,
        request: WatchCreateRequest | WatchCancelRequest | WatchProgressRequest | WatchCredit,
    ) -> None:
        self.to_watch.append(WatchForward(call.session_id, request))

    def rights_changed(self) -> None:
        """Cancel what clients may not watch any more."""
        self._unauthorized = dict(self._calls)
        self._authorize_some()
        for session_id, listener in list(self._listeners.items()):
            listener.broken(session_id)

    def _authorize_some(self) -> None:
        count = 0
        while self._unauthorized and count < AUTHORIZED_WATCHERS_MAX:
            token, call = self._unauthorized.popitem()
            if token in self._calls:
                count += 1 + call.stream.watchers_count
                self._judge_watchers(call)

    @property
    def has_unauthorized(self) -> bool:
        """Whether `end_turn` has something to do."""
        return bool(self._unauthorized)

    def _judge_watchers(self, call: _WatchCall) -> None:
        call.must_judge = bool(call.stream.creating)
        for watch_id in list(call.stream.watchers):
            self._judge_watcher(call, watch_id)

    def _judge_watcher(self, call: _WatchCall, watch_id: WatchID) -> None:
        watcher = call.stream.watchers.get(watch_id)
        if watcher is not None:
            refusal = self._refusal_of(call.caller, call.credentials, watcher.request)
            if refusal is not None:
                self._revoke(call, watch_id, reason_text(refusal))

    def _revoke(self, call: _WatchCall, watch_id: WatchID, reason: str) -> None:
        del call.stream.watchers[watch_id]
        call.revoked.add(watch_id)
        self._forward(call, WatchCancelRequest(STREAM, watch_id))
        header = self._responses.header(ResponseHeader(0, 0))
        canceled = pb.WatchResponse(watch_id=watch_id, canceled=True, cancel_reason=reason)
        self._outbox.send(call.token, header + canceled.SerializeToString())

    def watches(self) -> Iterator[tuple[str, bytes]]:
        """Yield user and first key of each watcher of a client."""
        for call in self._calls.values():
            for key in call.stream.watched_keys():
                yield call.caller.user, key

    # --- credit -------------------------------------------------------------------------------------

    def _grant(self, call: _WatchCall, messages: int, size: int) -> None:
        call.stream.credit_messages += messages
        call.stream.credit_bytes += size
        self._forward(call, WatchCredit(STREAM, messages, size))

    def _grant_again(self, call: _WatchCall) -> None:
        messages, size = call.used_messages, call.used_bytes
        if messages >= _GRANT_MESSAGES or size >= _GRANT_BYTES:
            call.used_messages = call.used_bytes = 0
            self._grant(call, messages, size)

    def writable(self, token: int) -> None:
        """Note that a client that did not read does so again; its outbox is empty."""
        call = self._calls.get(token)
        if call is not None:
            self._grant_again(call)

    # --- watches of the gateway itself ----------------------------------------------------------------

    def listen(self, listener: Listener, request: WatchCreateRequest) -> int:
        """Watch for ``listener`` until `unlisten`; returns the session."""
        self._last_session += 1
        session_id = self._last_session
        self._listeners[session_id] = listener
        self.to_watch.append(WatchForward(session_id, request))
        return session_id

    def unlisten(self, session_id: int) -> None:
        """End such a watch."""
        if self._listeners.pop(session_id, None) is not None:
            self.to_watch.append(WatchSessionClosed(session_id))

    # --- watch → clients --------------------------------------------------------------------------

    def deliver(self, delivery: WatchDelivery) -> None:
        """Pass responses on; those of a call that is over are dropped."""
        call = self._by_session.get(delivery.session_id)
        if call is None:
            self._deliver_inside(delivery)
            return
        if self._unauthorized and self._unauthorized.pop(call.token, None) is not None:
            self._judge_watchers(call)
        outbox, stream, encoder = self._outbox, call.stream, self._encoder
        for _, encoded in delivery.bodies:
            body = decode_body(encoded)
            if body.canceled and body.watch_id == WHOLE_STREAM and not body.created:
                # The client asks on without reading; watch has given the stream up.
                self.end(call.token, status_of(RequestTooManyRequests()))
                return
            stream.delivered(body, len(encoded))
            call.used_messages += 1
            call.used_bytes += len(encoded)
            if call.revoked and body.watch_id in call.revoked:
                # The client was told already; watch confirms with the last one.
                if body.canceled:
                    call.revoked.discard(body.watch_id)
                continue
            if len(encoded) < LARGE_BYTES and encoder.work < TURN_WORK_MAX:
                outbox.send(call.token, encoder.encode(body))
            else:
                outbox.send_later(call.token, encoder.encode_in_steps(body), len(encoded))
            if call.must_judge and body.created:
                # Before its first events, which may follow at once.
                self._judge_watcher(call, body.watch_id)
                call.must_judge = bool(stream.creating)
        self.delivered_count += len(delivery.bodies)
        if call.refusal:
            self._tell_refusal(call)
            self._hear(call)
        if not outbox.is_full(call.token):
            self._grant_again(call)

    def end_turn(self) -> None:
        """Authorize further watchers, and let the next turn translate small responses at once again."""
        if self._unauthorized:
            self._authorize_some()
        self._encoder.work = 0

    def _deliver_inside(self, delivery: WatchDelivery) -> None:
        for _, encoded in delivery.bodies:
            listener = self._listeners.get(delivery.session_id)
            if listener is None:
                return
            body = decode_body(encoded)
            self.to_watch.append(
                WatchForward(delivery.session_id, WatchCredit(STREAM, 1, len(encoded)))
            )
            listener.delivered(delivery.session_id, body)

    def watch_restarted(self) -> None:
        """Bring every call to the new watch actor; clients in the middle of a revision must resume.

        etcd's clients do so by themselves after UNAVAILABLE, from the last revision they have.
        """
        self.to_watch.clear()
        for token, call in list(self._calls.items()):
            call.revoked.clear()
            if call.stream.can_move:
                self.to_watch.extend(call.stream.resume(call.session_id))
            else:
                self.end(token, Status(Code.UNAVAILABLE, "zetcd: watch restarted"))
        listeners, self._listeners = self._listeners, {}
        for session_id, listener in listeners.items():
            listener.broken(session_id)

    def call_of(self, session_id: int) -> int:
        """Return the token of the call that has this session; 0 = none has."""
        call = self._by_session.get(session_id)
        return 0 if call is None else call.token

    def tokens(self) -> list[int]:
        """Return the calls that are open."""
        return list(self._calls)

    @property
    def watchers_count(self) -> int:
        """Watchers of all calls."""
        return sum(call.stream.watchers_count for call in self._calls.values())

    def check(self) -> None:
        """Assert the invariants."""
        assert len(self._calls) == len(self._by_session)
        for token, call in self._calls.items():
            assert call.token == token
            assert self._by_session[call.session_id] is call
