"""Uses flow-control windows to apply backpressure when too many requests are buffered in memory.

* A request that is larger than the stream window needs a *grant*, which is a window update covering the rest of the
  request. Grants are issued to connections round-robin. This way, the server receives a few requests completely instead
  of receiving all of them partially.
* When many calls are waiting to be processed, their connections stop getting connection-level window updates. This also
  blocks reads and lease renewals on those connections, so the application suspends this rule while writes are stalled.
* Waiting for a grant costs a round trip. To avoid this, a connection that sends only one or two large requests at a
  time is made *wide*, meaning that each stream window can hold an entire request. The connection is narrowed again if
  its requests start to pile up, and only a few connections can be wide at once. `Stream.receive_window` does not
  include the extra bytes, so it can be negative.

Invariants
    - Backpressure cannot deadlock, because a window is only kept closed by data that can be freed without opening that
      window. This data is either a granted request, which needs no further stream window updates, or a fully received
      call, which the application will eventually process.
    - A connection's `intake_bytes` is the sum of its `grants` and `waiting_bytes`. The counter in `shared` is the total
      across all connections.
"""

from __future__ import annotations

from zetcd.api.http2.frames import (
    FRAME_PAYLOAD_BYTES_MAX,
    SETTINGS_INITIAL_WINDOW_SIZE,
    pack_settings,
    pack_window_update,
)
from zetcd.api.http2.message import PREFIX, PREFIX_BYTES
from zetcd.gateway.transport.grpc.connection import Connection, SharedState
from zetcd.gateway.transport.grpc.stream import Stream


def open_window(connection: Connection, stream: Stream) -> None:
    """Replenish a stream's window once half of it is used up."""
    window = connection.options.stream_window_bytes
    if stream.receive_window < window >> 1:
        connection.put(pack_window_update(stream.id, window - stream.receive_window))
        stream.receive_window = window


def open_connection_window(connection: Connection) -> None:
    """Replenish a connection's window, unless the connection has queued calls and the backlog is too large."""
    options = connection.options
    window = options.connection_window_bytes
    may_hold = connection.waiting_bytes > 0 and not connection.shared.keeps_windows_open
    is_held = may_hold and (
        connection.waiting_bytes >= options.intake_bytes_max
        or connection.shared.intake_bytes >= options.process_intake_bytes_max
    )
    if connection.receive_window < window >> 1 and not is_held:
        connection.put(pack_window_update(0, window - connection.receive_window))
        connection.receive_window = window


def widen(connection: Connection) -> None:
    """Enlarge a connection's stream windows so that large requests do not need a grant.

    Connections that have requests buffered in memory are not widened.
    """
    shared, options = connection.shared, connection.options
    if connection.number in shared.wide:
        shared.wide.move_to_end(connection.number)
        return
    wide_max = options.process_intake_bytes_max // options.connection_window_bytes
    if (
        connection.assembling_bytes
        or connection.waiting_bytes
        or shared.awaiting_grant
        or not wide_max
    ):
        return
    if len(shared.wide) >= wide_max:
        narrow(next(iter(shared.wide.values())))
    shared.wide[connection.number] = connection
    connection.extra_window = min(options.message_bytes_max, options.connection_window_bytes)
    _announce_window(connection, options.stream_window_bytes + connection.extra_window)


def narrow(connection: Connection) -> None:
    """Undo `widen`, including for streams that are already open."""
    if connection.shared.wide.pop(connection.number, None) is not None:
        _announce_window(connection, connection.options.stream_window_bytes)


def _announce_window(connection: Connection, window: int) -> None:
    connection.put(pack_settings({SETTINGS_INITIAL_WINDOW_SIZE: window}))
    connection.shared.dirty[connection.number] = connection


def request_window(connection: Connection, stream: Stream) -> None:
    """Open a stream's window enough to receive the entire request, either now or once a grant is available."""
    held_bytes = connection.assembling_bytes + connection.waiting_bytes
    if held_bytes > connection.options.connection_window_bytes:
        narrow(connection)
    assembly = stream.assembly
    if assembly is None or len(assembly) < PREFIX_BYTES:
        open_window(connection, stream)
    elif _size_of(stream) - len(assembly) <= stream.receive_window:
        return
    elif stream.id in connection.grants:
        # Padding has used up the stream's window.
        _open_message_window(connection, stream)
    else:
        connection.wanting[stream.id] = stream
        connection.shared.awaiting_grant[connection.number] = connection
        grant_windows(connection.shared, connection.now)


def grant_windows(shared: SharedState, now: float) -> None:
    """Grant windows to the waiting connections round-robin, until the memory limit is reached."""
    options, has_granted = shared.options, True
    while has_granted and shared.intake_bytes < options.process_intake_bytes_max:
        has_granted = False
        for connection in shared.awaiting_grant.values():
            if connection.intake_bytes < options.intake_bytes_max:
                _grant(connection, now)
                has_granted = True
                break


def _grant(connection: Connection, now: float) -> None:
    shared = connection.shared
    stream = connection.wanting.popitem(last=False)[1]
    if connection.wanting:
        shared.awaiting_grant.move_to_end(connection.number)
    else:
        del shared.awaiting_grant[connection.number]
    if connection.number not in shared.granted:
        shared.granted[connection.number] = connection
        connection.granted_at = now
    size = connection.grants[stream.id] = _size_of(stream)
    _count(connection, size)
    _open_message_window(connection, stream)
    shared.dirty[connection.number] = connection


def _size_of(stream: Stream) -> int:
    assert stream.assembly is not None
    length: int = PREFIX.unpack_from(stream.assembly)[1]
    return PREFIX_BYTES + length


def _open_message_window(connection: Connection, stream: Stream) -> None:
    assert stream.assembly is not None
    window = _size_of(stream) - len(stream.assembly) + FRAME_PAYLOAD_BYTES_MAX
    connection.put(pack_window_update(stream.id, window - stream.receive_window))
    stream.receive_window = window


def _count(connection: Connection, change: int) -> None:
    connection.intake_bytes += change
    connection.shared.intake_bytes += change


def end_grant(connection: Connection, stream: Stream) -> None:
    """Release a call's window grant once its message has been fully received or the call has ended."""
    shared = connection.shared
    if connection.wanting.pop(stream.id, None) is not None and not connection.wanting:
        del shared.awaiting_grant[connection.number]
    size = connection.grants.pop(stream.id, 0)
    if size:
        _count(connection, -size)
        del shared.granted[connection.number]
        if connection.intake_bytes > connection.waiting_bytes:
            shared.granted[connection.number] = connection
            connection.granted_at = connection.now


def grants_due(shared: SharedState) -> float | None:
    """Return the time at which `expire_grants` should next be called, or None if no call is needed."""
    if shared.awaiting_grant:
        for connection in shared.granted.values():
            return connection.granted_at + shared.options.grant_timeout
    return None


def expire_grants(shared: SharedState, now: float) -> None:
    """Stop counting unused window grants toward the memory limit. The windows themselves remain open."""
    while (due := grants_due(shared)) is not None and due <= now:
        connection = shared.granted.popitem(last=False)[1]
        _count(connection, connection.waiting_bytes - connection.intake_bytes)
        connection.grants = dict.fromkeys(connection.grants, 0)
    grant_windows(shared, now)


def count_waiting(connection: Connection, change: int) -> None:
    """Update the total size of the fully received calls that are waiting to be processed."""
    connection.waiting_bytes += change
    connection.shared.waiting_bytes += change
    _count(connection, change)


def exceeds_memory_share(connection: Connection) -> bool:
    """Return whether a call should be rejected because its connection exceeds its share of request memory."""
    shared, options = connection.shared, connection.options
    own = connection.assembling_bytes + connection.waiting_bytes
    limit = options.process_assembling_bytes_max
    return own > options.assembling_bytes_max or (
        shared.assembling_bytes + shared.waiting_bytes > limit
        and own > limit // len(shared.connections)
    )
