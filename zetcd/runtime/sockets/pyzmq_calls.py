"""Implements the functions of ``_libzmq.c`` with pyzmq, for installations without the C extension."""

from __future__ import annotations

from typing import Final

import zmq

type Socket = zmq.Socket[bytes]
#: The frames of one message. Frames beyond `PARTS_MAX` are dropped.
type Parts = list[bytes]

#: The maximum number of frames to keep: a routing id, the payload, and one more to detect malformed messages.
PARTS_MAX: Final = 3

# Use plain integers, because pyzmq's enums would have to be converted on every call.
_EVENTS: Final = int(zmq.EVENTS)
_POLLIN: Final = int(zmq.POLLIN)
_NOBLOCK: Final = int(zmq.NOBLOCK)
_NOBLOCK_MORE: Final = int(zmq.NOBLOCK | zmq.SNDMORE)


def has_input(socket: Socket) -> bool:
    """Return whether ``socket`` has a pending message. This is cheaper than catching `zmq.Again`."""
    events = socket.getsockopt(_EVENTS)
    assert isinstance(events, int), "the EVENTS socket option must be an integer"
    return events & _POLLIN != 0


def receive(socket: Socket, limit: int) -> list[Parts]:
    """Return up to ``limit`` messages without blocking. A shorter list means that the socket is now empty."""
    messages: list[Parts] = []
    while len(messages) < limit and has_input(socket):
        # Reading `more` from the frame is three times as fast as querying the socket.
        frame = socket.recv(_NOBLOCK, False)
        parts = [frame.bytes]
        while frame.more:
            frame = socket.recv(_NOBLOCK, False)
            if len(parts) < PARTS_MAX:
                parts.append(frame.bytes)
        messages.append(parts)
    return messages


def receive_routed(socket: Socket, limit: int, kind: int) -> list[Parts]:
    """Like `receive`, but for a ROUTER socket. Connection details are added to messages of type ``kind``.

    If a message has a single payload frame whose third byte equals ``kind``, the two values returned by `origin_of` are
    appended to the message.
    """
    messages: list[Parts] = []
    while len(messages) < limit and has_input(socket):
        frame = socket.recv(_NOBLOCK, False)
        parts = [frame.bytes]
        while frame.more:
            frame = socket.recv(_NOBLOCK, False)
            if len(parts) < PARTS_MAX:
                parts.append(frame.bytes)
        if len(parts) == 2 and len(parts[1]) > 2 and parts[1][2] == kind:
            parts += origin_of(frame)
        messages.append(parts)
    return messages


def origin_of(frame: zmq.Frame) -> Parts:
    """Return the file descriptor (in decimal) and the peer address of a frame's connection.

    If this information is unavailable, the file descriptor is -1 and the address is empty.
    """
    try:
        return [b"%d" % int(frame.get(zmq.SRCFD)), str(frame.get("Peer-Address")).encode()]
    except zmq.ZMQError:
        return [b"-1", b""]


def wait(
    inlets: list[Socket],
    others: list[Socket | int],
    limit: int,
    milliseconds: int,
    _are_empty: bool,
) -> list[list[Parts]]:
    """Wait until any socket has input, and return up to ``limit`` messages per inlet. May return early.

    Args:
        inlets: The sockets to poll and read from.
        others: Additional sockets and file descriptors to poll without reading from them.
        limit: The maximum number of messages per inlet.
        milliseconds: The maximum time to wait.
        _are_empty: Whether the previous read drained every inlet. If so, the C extension relies on their file
            descriptors to signal new input.
    """
    polled = [(each, _POLLIN) for each in (*inlets, *others)]
    ready: dict[object, int] = dict(zmq.zmq_poll(polled, milliseconds))
    return [receive(each, limit) if each in ready else [] for each in inlets]


def send(socket: Socket, head: bytes, body: bytes) -> bool:
    """Send ``head`` and ``body`` as a single frame, or return False if sending would block."""
    try:
        socket.send(head + body, _NOBLOCK)
    except zmq.Again:
        return False
    return True


def send_routed(socket: Socket, routing_id: bytes, frame: bytes) -> bool:
    """Send a frame through a ROUTER socket without blocking. Return False if the peer's pipe is full."""
    try:
        socket.send(routing_id, _NOBLOCK_MORE)
        socket.send(frame, _NOBLOCK)
    except zmq.Again:
        return False
    return True
