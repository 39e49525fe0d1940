"""Handles client requests on watch streams: create, cancel, credit, progress and close.

Error messages and edge cases match etcd. A rejection is always reported in a response on the stream, never as a session
error.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, assert_never

from zetcd.common.scalars import Revision, WatchID
from zetcd.core.watch import progress
from zetcd.core.watch.stream import GatewayState, Session, Stream
from zetcd.core.watch.watcher import Watcher, watched_range
from zetcd.errors import Compacted, RequestTooManyRequests, WatcherDuplicateID, WatcherRangeEmpty
from zetcd.messages.node import WatchForward, WatchRegister
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCloseRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
    WatchResponse,
)
from zetcd.messages.watch_feed import WatchRead

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub

#: The watch id used in responses that refer to a watcher that was never created, or to the entire stream.
NO_WATCHER: Final = -1
#: Watch ids above this value must have been chosen by the client rather than assigned by the server.
_WATCH_ID_COUNTED_MAX: Final = 1 << 32
#: Maximum number of watchers removed from closed streams per event loop iteration.
REMOVALS_PER_ITERATION_MAX: Final = 1_024


def handle_forward(hub: Hub, gateway: GatewayState, message: WatchForward, now: float) -> None:
    """Handle a client request.

    Only a create request can open a stream. Any other request for an unknown stream is ignored.
    """
    request = message.request
    session = gateway.sessions.get(message.session_id)
    stream = None if session is None else session.streams.get(request.stream_id)
    if stream is None:
        if not isinstance(request, WatchCreateRequest):
            return
        stream = _open(hub, gateway, message.session_id, request.stream_id)
        stream.joins_fragments = message.joins_fragments
    stream.revision = max(stream.revision, message.revision)
    if isinstance(request, WatchCloseRequest):
        close_stream(hub, stream)
    elif isinstance(request, WatchCredit):
        _grant(hub, stream, request)
    elif stream.is_closed:
        return
    elif isinstance(request, WatchCreateRequest):
        _create(hub, stream, request, now)
    elif isinstance(request, WatchCancelRequest):
        _cancel(hub, stream, request.watch_id)
    elif isinstance(request, WatchProgressRequest):
        hub.progress_requests[stream] = None
    else:
        assert_never(request)


def handle_register(hub: Hub, gateway: GatewayState, message: WatchRegister, now: float) -> None:
    """Resume a stream after the watch actor has restarted, without sending a response to the client."""
    stream = _open(hub, gateway, message.session_id, message.stream_id)
    assert not stream.watchers, (
        "a stream must be registered only once, before it receives any requests"
    )
    stream.joins_fragments = message.joins_fragments
    stream.next_sequence = message.next_sequence
    stream.credit_messages = message.credit_messages
    stream.credit_bytes = message.credit_bytes
    for resume in message.watchers:
        # Avoid reusing a known id, so that a delayed cancel request cannot affect a new watcher.
        if resume.watch_id <= _WATCH_ID_COUNTED_MAX:
            stream.next_watch_id = max(stream.next_watch_id, resume.watch_id + 1)
        _add(hub, Watcher(stream, resume.watch_id, resume.create, resume.next_revision), now)


def handle_read(hub: Hub, gateway: GatewayState, message: WatchRead) -> None:
    """Return the responses that clients have read to the gateway's budget."""
    gateway.budget.bytes_max = message.budget_bytes
    for session_id, size in message.sessions:
        session = gateway.sessions.get(session_id)
        if session is not None:
            session.is_slow = session_id in message.slow_sessions
            session.has_pass = session.has_pass and not session.is_slow
            _free(hub, session, min(size, session.unread_bytes))
            if gateway.crowded_out:
                for stream in session.streams.values():
                    hub.retry_crowded_out(stream)


def _free(hub: Hub, session: Session, size: int) -> None:
    budget = session.gateway.budget
    level = budget.level()
    session.unread_bytes -= size
    budget.used_bytes -= size
    if budget.level() < level:
        hub.woken.update(session.gateway.crowded_out)


def close_session(hub: Hub, gateway: GatewayState, session_id: int) -> None:
    """Remove a client's session and close all of its streams."""
    session = gateway.sessions.get(session_id)
    if session is None:
        return
    for stream in list(session.streams.values()):
        close_stream(hub, stream)
    session.take()
    _free(hub, session, session.unread_bytes)
    del gateway.sessions[session_id]


def close_stream(hub: Hub, stream: Stream) -> None:
    """Close a stream so that nothing more is sent on it. Its watchers are removed later by `remove_closed`."""
    if stream.transfer is not None:
        hub.large.end(hub, stream.transfer)
    _stop_sending(hub, stream)
    stream.credit_messages = 0
    if stream.watchers:
        hub.closed.append(stream)
    del stream.session.streams[stream.stream_id]
    stream.session.gateway.waiting.pop(stream, None)
    stream.session.gateway.crowded_out.pop(stream, None)
    stream.session.gateway.lacking.pop(stream, None)


def remove_closed(hub: Hub) -> None:
    """Remove up to `REMOVALS_PER_ITERATION_MAX` watchers from closed streams."""
    for _ in range(REMOVALS_PER_ITERATION_MAX):
        if not hub.closed:
            return
        watchers = hub.closed[-1].watchers
        # Take the last watcher, because finding the first entry in a dict becomes slow after many deletions.
        watch_id, watcher = watchers.popitem()
        watchers[watch_id] = watcher
        hub.remove(watcher)
        if not watchers:
            hub.closed.pop()


def cancel_compacted(hub: Hub, watcher: Watcher, compact_revision: Revision) -> None:
    """Cancel a watcher whose next revision, or a previous value in it, has been compacted.

    The client is notified, so events are never skipped silently.
    """
    hub.remove(watcher)
    response = WatchResponse(
        hub.header(0), 0, watcher.watch_id, canceled=True, compact_revision=compact_revision
    )
    _respond(hub, watcher.stream, response)


def cancel_too_large(hub: Hub, watcher: Watcher, bytes_max: int) -> None:
    """Cancel a watcher whose next revision can be sent neither whole nor in fragments."""
    hub.remove(watcher)
    revision = watcher.next_revision
    reason = (
        f"zetcd: the events of revision {revision} exceed the limit of {bytes_max} bytes for one response; "
        "set `fragment` in the watch request, or raise [watch] response-bytes-max"
    )
    response = WatchResponse(
        hub.header(revision - 1), 0, watcher.watch_id, canceled=True, cancel_reason=reason
    )
    _respond(hub, watcher.stream, response)


def _open(hub: Hub, gateway: GatewayState, session_id: int, stream_id: int) -> Stream:
    session = gateway.sessions.get(session_id)
    if session is None:
        session = gateway.sessions[session_id] = Session(gateway, session_id)
    stream = session.streams.get(stream_id)
    if stream is None:
        stream = Stream(session, stream_id, hub.options.credit_initial)
        session.streams[stream_id] = stream
    return stream


def _create(hub: Hub, stream: Stream, request: WatchCreateRequest, now: float) -> None:
    current_revision = max(hub.store_revision, stream.revision)
    header = hub.header(current_revision)
    refusal = _refusal(stream, request)
    if refusal:
        refused = WatchResponse(
            header, 0, NO_WATCHER, created=True, canceled=True, cancel_reason=refusal
        )
        _respond(hub, stream, refused)
        return
    watch_id = request.watch_id or stream.free_watch_id()
    _respond(hub, stream, WatchResponse(header, 0, watch_id, created=True))
    if stream.is_closed:
        return
    # By default, start after the store's revision, which may be ahead of the batches received so far. A watch must not
    # deliver a put that was acknowledged before the client created the watch.
    first = request.start_revision or current_revision + 1
    watcher = Watcher(stream, watch_id, request, first)
    watcher.starts_at_compaction = first == hub.history.compact_revision
    _add(hub, watcher, now)


def _refusal(stream: Stream, request: WatchCreateRequest) -> str:
    """Validate a create request, and return etcd's error message if it is invalid, or "" otherwise."""
    if request.start_revision < 0:
        return Compacted.text
    if watched_range(request.key, request.range_end).is_empty:
        return WatcherRangeEmpty.text
    if request.watch_id in stream.watchers and request.watch_id != 0:
        return WatcherDuplicateID.text
    # Responses use -1 for "no watcher", so that id is reserved.
    return WatcherDuplicateID.text if request.watch_id == NO_WATCHER else ""


def _add(hub: Hub, watcher: Watcher, now: float) -> None:
    watcher.stream.watchers[watcher.watch_id] = watcher
    hub.watchers_total += 1
    hub.assign_group(watcher)
    if watcher.progress_notify:
        hub.progress_watchers_count += 1
        progress.set_timer(hub, watcher, now)


def _cancel(hub: Hub, stream: Stream, watch_id: WatchID) -> None:
    watcher = stream.watchers.get(watch_id)
    if watcher is None:
        return
    hub.remove(watcher)
    header = hub.header(max(hub.revision, stream.revision))
    _respond(hub, stream, WatchResponse(header, 0, watch_id, canceled=True))


def _grant(hub: Hub, stream: Stream, credit: WatchCredit) -> None:
    options = hub.options
    stream.grant(
        credit.messages, credit.bytes, options.credit_messages_max, options.credit_bytes_max
    )
    if stream.responses or stream.victims or stream.unsynced:
        hub.woken[stream] = None


def _respond(hub: Hub, stream: Stream, response: WatchResponse) -> None:
    stream.respond(response, hub.options.delivery_bytes_max)
    if len(stream.responses) > hub.options.responses_waiting_max:
        _abort_stream(hub, stream)


def _abort_stream(hub: Hub, stream: Stream) -> None:
    """Close a stream whose client keeps sending requests without reading the responses.

    A final response tells the client why the stream was closed.
    """
    for watcher in list(stream.watchers.values()):
        hub.remove(watcher)
    _stop_sending(hub, stream)
    stream.is_closed = True
    reason = RequestTooManyRequests.text
    stream.responses.append(
        WatchResponse(hub.header(hub.revision), 0, NO_WATCHER, canceled=True, cancel_reason=reason)
    )


def _stop_sending(hub: Hub, stream: Stream) -> None:
    stream.responses.clear()
    hub.runnable.pop(stream, None)
    hub.woken.pop(stream, None)
    hub.progress_requests.pop(stream, None)
