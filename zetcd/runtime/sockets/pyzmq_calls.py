"""The calls of a turn where there is no extension; ``_libzmq.c`` has the same functions."""

from __future__ import annotations

from typing import Final, TypeAlias

import zmq

Socket: TypeAlias = "zmq.Socket[bytes]"
#: The frames of one message; at most `PARTS_MAX`, further ones are dropped.
Parts: TypeAlias = list[bytes]

#: A routing id, a frame, and one more that shows that there were too many.
PARTS_MAX: Final = 3

# Plain numbers: pyzmq's enumerations cost a conversion in every call.
_EVENTS: Final = int(zmq.EVENTS)
_POLLIN: Final = int(zmq.POLLIN)
_NOBLOCK: Final = int(zmq.NOBLOCK)
_NOBLOCK_MORE: Final = int(zmq.NOBLOCK | zmq.SNDMORE)


def has_input(socket: Socket) -> bool:
    """Whether ``socket`` has a message; asking is cheaper than the exception `zmq.Again`."""
    events = socket.getsockopt(_EVENTS)
    assert isinstance(events, int), "EVENTS is a number"
    return events & _POLLIN != 0


def receive(socket: Socket, limit: int) -> list[Parts]:
    """Return at most ``limit`` messages without waiting. If there are fewer, the socket is empty."""
    messages: list[Parts] = []
    while len(messages) < limit and has_input(socket):
        # Asking a frame for `more` costs a third of asking the socket.
        frame = socket.recv(_NOBLOCK, False)
        parts = [frame.bytes]
        while frame.more:
            frame = socket.recv(_NOBLOCK, False)
            if len(parts) < PARTS_MAX:
                parts.append(frame.bytes)
        messages.append(parts)
    return messages


def receive_routed(socket: Socket, limit: int, kind: int) -> list[Parts]:
    """Receive from a ROUTER as `receive` does, and say where some messages are from.

    A message of a routing id and one frame whose third byte is ``kind`` gets two more parts: see `origin_of`.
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
    """Return the file descriptor of a frame's connection in digits, and the peer address; -1 and empty: none."""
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
    """Wait until any socket has input, and return at most ``limit`` messages of each inlet. It may return early.

    Args:
        inlets: Sockets that are read.
        others: Sockets and file descriptors that only end the wait.
        limit: Messages of each inlet.
        milliseconds: The longest wait.
        _are_empty: The last call on each inlet found it empty. The extension then trusts their descriptors.
    """
    polled = [(each, _POLLIN) for each in (*inlets, *others)]
    ready: dict[object, int] = dict(zmq.zmq_poll(polled, milliseconds))
    return [receive(each, limit) if each in ready else [] for each in inlets]


def send(socket: Socket, head: bytes, body: bytes) -> bool:
    """Send ``head`` and ``body`` as one frame without waiting; False: the socket does not take it now."""
    try:
        socket.send(head + body, _NOBLOCK)
    except zmq.Again:
        return False
    return True


def send_routed(socket: Socket, routing_id: bytes, frame: bytes) -> bool:
    """Send a frame through a ROUTER without waiting; False: the pipe of that peer is full."""
    try:
        socket.send(routing_id, _NOBLOCK_MORE)
        socket.send(frame, _NOBLOCK)
    except zmq.Again:
        return False
    return True
