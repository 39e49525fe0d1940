"""Queues calls until the gateway has capacity for them, serving connections in round-robin order.

Calls are queued before they are decoded, so a queued call has had no effect and its timeout has not started. The
transport accounts for the queued bytes and applies backpressure. Each size class has its own queue, so small calls
never wait behind larger ones.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from zetcd.gateway.transport.grpc import Call, Transport, connection_of
from zetcd.gateway.transport.http import HTTP_TOKENS, HttpTransport
from zetcd.gateway.writes.batching import HUGE_REQUEST_BYTES, SMALL_REQUEST_BYTES

#: The memory overhead of a call, in addition to its message.
_CALL_BYTES: Final = 512
#: A connection with at most this many open calls is assumed not to be the cause of an overload, so its small calls
#: bypass the queue.
_FEW_CALLS: Final = 8

#: Call size classes.
SMALL: Final = 0
LARGE: Final = 1
HUGE: Final = 2

#: One queue (a lane) of waiting calls per connection, in round-robin order. Each lane is keyed by call token.
_Lanes = OrderedDict[int, OrderedDict[int, Call]]


class WaitingCalls:
    """A queue of calls that cannot start until the gateway has spare capacity.

    Invariant: a connection's queue is removed as soon as it is empty.
    """

    def __init__(self, grpc: Transport, http: HttpTransport) -> None:
        self._grpc = grpc
        self._http = http
        #: The per-connection queues for each size class. The size classes are stored in round-robin order.
        self._classes: dict[int, _Lanes] = {each: OrderedDict() for each in (HUGE, LARGE, SMALL)}
        self.count = 0

    def must_wait(self, call: Call, *, has_room: bool, class_max: int) -> bool:
        """Return whether a new call must be queued.

        ``has_room`` is true if one more call can start, and ``class_max`` is the largest size class that may start.
        """
        own = _class_of(call)
        if own != SMALL and (self._classes[own] or own > class_max):
            return True
        if has_room and not self._classes[SMALL]:
            return False
        return self._transport_of(call.token).connection_call_count(call.token) > _FEW_CALLS

    def add(self, call: Call) -> bool:
        """Queue a call. Return False if the client has exceeded the transport's buffer limit."""
        if not self._transport_of(call.token).hold_call(call.token, _size_of(call)):
            return False
        lanes = self._classes[_class_of(call)]
        lanes.setdefault(connection_of(call.token), OrderedDict())[call.token] = call
        self.count += 1
        return True

    def has_next(self, class_max: int) -> bool:
        """Whether `take` would return a call."""
        return any(lanes and each <= class_max for each, lanes in self._classes.items())

    def take(self, class_max: int) -> Call:
        """Dequeue the next call, rotating among the size classes up to ``class_max``."""
        due = next(each for each, calls in self._classes.items() if calls and each <= class_max)
        lanes = self._classes[due] = self._classes.pop(due)
        number = next(iter(lanes))
        lanes.move_to_end(number)
        return self._remove(lanes, next(iter(lanes[number])))

    def forget(self, token: int) -> None:
        """Remove a closed call from the queue, if present."""
        for lanes in self._classes.values():
            if token in lanes.get(connection_of(token), ()):
                self._remove(lanes, token)

    def _remove(self, lanes: _Lanes, token: int) -> Call:
        number = connection_of(token)
        call = lanes[number].pop(token)
        if not lanes[number]:
            del lanes[number]
        self.count -= 1
        self._transport_of(token).release_call(token, _size_of(call))
        return call

    def _transport_of(self, token: int) -> Transport | HttpTransport:
        return self._grpc if token < HTTP_TOKENS else self._http


def _class_of(call: Call) -> int:
    if len(call.message) <= SMALL_REQUEST_BYTES:
        return SMALL
    return LARGE if len(call.message) <= HUGE_REQUEST_BYTES else HUGE


def _size_of(call: Call) -> int:
    return len(call.message) + _CALL_BYTES
