"""Handles incoming and outgoing pings, connection timeouts and graceful shutdown.

A client gets a strike for each ping that arrives too early, and is disconnected after a few strikes. This follows gRPC
proposal A8 and uses etcd's values. Each connection has a single timer, which fires when its next check is due.

gRPC clients estimate bandwidth by sending a PING after nearly every message that they receive. While a call is open,
the server briefly delays the acknowledgment so that it can be sent in the same write as the call's response. This
halves the number of writes on a busy gateway and the number of reads on its clients, although RFC 9113 §6.7 recommends
sending the acknowledgment first.
"""

from __future__ import annotations

from typing import Final

from zetcd.api.http2.codes import ConnectionFault, ErrorCode
from zetcd.api.http2.frames import LOW_31_BITS, pack_goaway, pack_ping
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.connection import Connection, SharedState
from zetcd.gateway.transport.grpc.sending import (
    close_connection,
    end_connection,
    forget,
    release_acks,
    reset,
)
from zetcd.gateway.transport.grpc.stream import NON_GRPC, Stream

#: gRPC's minimum ping interval for clients without an open call.
_IDLE_PING_INTERVAL_MIN: Final = 7200.0
_KEEPALIVE_PING: Final = b"keepaliv"
_DRAIN_PING: Final = b"farewell"
#: Maximum time for which a PING acknowledgment is delayed so that it can be sent with other output. This is far below
#: any keepalive timeout.
ACK_HOLD_SECONDS: Final = 0.05
#: Maximum number of delayed acknowledgments. A client normally has only one or two PINGs in flight.
_ACKS_MAX: Final = 8
#: How long a graceful shutdown waits for the client to acknowledge the PING. After that, new calls are ignored
#: regardless.
_DRAIN_SECONDS: Final = 0.5


def receive_ping(connection: Connection, opaque: bytes, *, is_ack: bool) -> None:
    """Acknowledge a client's PING, or handle the acknowledgment of a PING that the server sent."""
    if is_ack:
        connection.pinged_at = None
        if opaque == _DRAIN_PING and connection.is_draining:
            send_final_goaway(connection)
        return
    _check_ping_rate(connection)
    ack = pack_ping(opaque, is_ack=True)
    if len(connection.acks) >= _ACKS_MAX:
        connection.put(ack)
        return
    if not connection.acks:
        connection.acks_since = connection.now
        connection.shared.holding[connection.number] = connection
    connection.acks.append(ack)


def release_due_acks(shared: SharedState, now: float) -> None:
    """Send the delayed PING acknowledgments that are now due."""
    for connection in list(shared.holding.values()):
        if now < connection.acks_since + ACK_HOLD_SECONDS:
            return
        release_acks(connection)
        shared.dirty[connection.number] = connection


def acks_due(shared: SharedState) -> float | None:
    """Return the time at which `release_due_acks` should next be called, or None if nothing is pending."""
    for connection in shared.holding.values():
        return connection.acks_since + ACK_HOLD_SECONDS
    return None


def _check_ping_rate(connection: Connection) -> None:
    now, options = connection.now, connection.options
    if connection.has_responded:
        connection.has_responded = False
        connection.ping_strikes = 0
    else:
        is_idle = not connection.streams and not options.may_ping_without_stream
        interval = _IDLE_PING_INTERVAL_MIN if is_idle else options.ping_interval_min
        if now - connection.client_pinged_at < interval:
            connection.ping_strikes += 1
    connection.client_pinged_at = now
    if connection.ping_strikes > options.ping_strikes_max:
        raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "too_many_pings")


# --- connection timer -------------------------------------------------------------------------


def set_timer(connection: Connection, at: float, now: float) -> None:
    """Schedule `check` to run no later than ``at``."""
    if at >= connection.timer_at:
        return
    timers = connection.shared.connection_timers
    if connection.timer_slot:
        timers.remove(connection.number, connection.timer_slot)
    connection.timer_at = at
    connection.timer_slot = timers.add(connection.number, connection.number, at, now)


def check(connection: Connection, now: float) -> None:
    """Handle any timeouts and pings that are due on a connection, and reschedule its timer."""
    connection.now = now
    connection.timer_at = float("inf")
    connection.timer_slot = 0
    if connection.is_closed:
        return
    if now < connection.silent_until:
        set_timer(connection, connection.silent_until, now)
    else:
        connection.silent_until = 0.0
    options = connection.options
    if not connection.has_settings:
        if now >= connection.connected_at + options.handshake_timeout:
            close_connection(connection, ErrorCode.SETTINGS_TIMEOUT, "handshake timed out")
            return
        set_timer(connection, connection.connected_at + options.handshake_timeout, now)
        return
    if connection.is_paused:
        if now >= connection.paused_at + options.write_stall_timeout:
            end_connection(connection, "the peer is not reading")
            return
        set_timer(connection, connection.paused_at + options.write_stall_timeout, now)
    if connection.is_draining:
        _check_drain(connection, now)
    if not connection.is_closed:
        _check_keepalive(connection, now)


def _check_keepalive(connection: Connection, now: float) -> None:
    options = connection.options
    pinged_at = connection.pinged_at
    if pinged_at is not None and connection.received_at > pinged_at:
        # Any input shows that the client is alive.
        connection.pinged_at = pinged_at = None
    if pinged_at is not None:
        if now >= pinged_at + options.keepalive_timeout:
            close_connection(connection, ErrorCode.NO_ERROR, "keepalive timed out")
        else:
            set_timer(connection, pinged_at + options.keepalive_timeout, now)
        return
    due = connection.received_at + options.keepalive_interval
    if now >= due:
        connection.pinged_at = now
        connection.put(pack_ping(_KEEPALIVE_PING, is_ack=False))
        due = now + options.keepalive_timeout
    set_timer(connection, due, now)


# --- graceful shutdown ------------------------------------------------------------------------


def start_drain(connection: Connection, now: float, until: float) -> None:
    """Tell the client to stop opening new streams. ``until`` is the deadline for open streams to finish.

    Two GOAWAY frames are sent, as recommended by RFC 9113 §6.8. The first does not specify the last stream id, because
    calls may still be in flight. The second is sent one round trip later and contains the actual last stream id.
    """
    if connection.is_closed:
        return
    if connection.is_draining:
        connection.drain_until = min(connection.drain_until, until)
        set_timer(connection, until, now)
        return
    connection.is_draining = True
    connection.drain_until = until
    if not connection.is_http2:
        end_connection(connection, "the server is shutting down")
        return
    connection.put(pack_goaway(LOW_31_BITS, ErrorCode.NO_ERROR, "graceful_stop"))
    connection.put(pack_ping(_DRAIN_PING, is_ack=False))
    set_timer(connection, min(now + _DRAIN_SECONDS, until), now)


def send_final_goaway(connection: Connection) -> None:
    """Stop accepting new streams, and close the connection once all open streams have finished."""
    if not connection.is_last_call_over and not connection.is_closed:
        connection.is_last_call_over = True
        connection.put(pack_goaway(_last_read_id(connection), ErrorCode.NO_ERROR, "graceful_stop"))
        for stream_id in connection.unread_ids:
            reset(connection, stream_id, ErrorCode.REFUSED_STREAM)
    close_if_done(connection)


def drop_unprocessed(connection: Connection, stream: Stream) -> None:
    """During graceful shutdown, drop a call that has had no effect. The final GOAWAY reports it as unprocessed."""
    stream.head.method.metrics.end(Code.UNAVAILABLE, stream.started_at)
    forget(connection, stream)
    if connection.is_last_call_over:
        reset(connection, stream.id, ErrorCode.REFUSED_STREAM)
        return
    if not connection.unread_ids:
        connection.last_taken_id = connection.last_stream_id
        for other in list(connection.streams.values()):
            if not other.is_announced and not other.has_trailers and other.head is not NON_GRPC:
                connection.unread_ids[other.id] = None
                drop_unprocessed(connection, other)
    connection.unread_ids[stream.id] = None


def _last_read_id(connection: Connection) -> int:
    """Return the id of the last processed stream, for use in a GOAWAY frame.

    gRPC's C core retries streams whose ids are higher than the one in GOAWAY, but not streams that were reset with
    REFUSED_STREAM.
    """
    last_id = connection.last_taken_id if connection.unread_ids else connection.last_stream_id
    while last_id in connection.unread_ids:
        last_id -= 2
    return max(0, last_id)


def close_if_done(connection: Connection) -> None:
    """Close the connection if the final GOAWAY has been sent and no streams remain open."""
    if connection.is_last_call_over and not connection.streams and not connection.is_closed:
        end_connection(connection, "the server is shutting down")


def _check_drain(connection: Connection, now: float) -> None:
    send_final_goaway(connection)
    if connection.is_closed:
        return
    if now >= connection.drain_until:
        close_connection(connection, ErrorCode.NO_ERROR, "the server is shutting down")
    else:
        set_timer(connection, connection.drain_until, now)
