"""Tells whether a client reads its answers, before one more that may be large is made for it.

An answer that was made must be kept until it has left, so the application asks first, and waits as long as
the connection has too much to send. Streams that their own reader has left behind do not count: a proxy
serves many clients on one connection, and one that stopped reading must not hold up the others.
"""

from __future__ import annotations

from typing import Final

from zetcd.gateway.transport.grpc.connection import Connection

#: A stream that could send nothing for this time is left behind.
_CHECK_SECONDS: Final = 1.0
#: The answer to a read of one key may overtake lists: this many times as much may wait before it.
SMALL_ANSWER_FACTOR: Final = 4


def takes_answer(connection: Connection, now: float, *, is_small: bool) -> bool:
    """Whether an answer may be made now; False: ask again a little later."""
    options, shared = connection.options, connection.shared
    if shared.queued_bytes >= options.process_queue_bytes_max and connection.queued_bytes:
        return False
    bytes_max = options.connection_queue_bytes_max * (SMALL_ANSWER_FACTOR if is_small else 1)
    reading = connection.reading
    if connection.queued_bytes - reading.stalled_bytes < bytes_max:
        return True
    if now >= reading.checked_at + _CHECK_SECONDS:
        reading.checked_at = now
        _count_stalled(connection)
    return connection.queued_bytes - reading.stalled_bytes < bytes_max


def _count_stalled(connection: Connection) -> None:
    """Add up what waits on streams that have sent nothing since the last check, for want of a window."""
    reading = connection.reading
    before, reading.sent_bytes = reading.sent_bytes, {}
    reading.stalled_bytes = 0
    for stream in connection.streams.values():
        if stream.queued_bytes and stream.send_window <= 0:
            reading.sent_bytes[stream.id] = stream.sent_bytes
            if before.get(stream.id) == stream.sent_bytes:
                reading.stalled_bytes += stream.queued_bytes
