"""Calls that wait until the gateway has room for them; connections take turns.

A call waits before it is decoded, so its time-out has not begun and nothing of it is done. Its transport counts it,
and holds the client back. Large calls wait apart, so that a small one never waits for their bytes.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from zetcd.gateway.batching import SMALL_REQUEST_BYTES
from zetcd.gateway.transport.grpc import Call, Transport, connection_of
from zetcd.gateway.transport.http import HTTP_TOKENS, HttpTransport

#: What a call costs beside its message.
_CALL_BYTES: Final = 512
#: A connection with no more open calls has not filled the gateway, and does not wait for those that have.
_FEW_CALLS: Final = 8

#: Waiting calls by connection, in the order of the connections' turns, and then by token.
_Lanes = OrderedDict[int, OrderedDict[int, Call]]


class WaitingCalls:
    """The calls of one gateway that wait for room.

    Invariant: no lane is empty.
    """

    def __init__(self, grpc: Transport, http: HttpTransport) -> None:
        """Start empty."""
        self._grpc = grpc
        self._http = http
        self._small: _Lanes = OrderedDict()
        self._large: _Lanes = OrderedDict()
        self._was_large = False
        self.count = 0

    def must_wait(self, call: Call, *, has_room: bool, takes_large: bool) -> bool:
        """Whether a new call waits; ``has_room`` is for one more request, ``takes_large`` for a large one."""
        if len(call.message) > SMALL_REQUEST_BYTES and (self._large or not takes_large):
            return True
        if has_room and not self._small:
            return False
        return self._transport_of(call.token).calls_beside(call.token) > _FEW_CALLS

    def add(self, call: Call) -> bool:
        """Let a call wait; False: its client has sent more than the transport may hold."""
        if not self._transport_of(call.token).hold_call(call.token, _size_of(call)):
            return False
        lanes = self._large if len(call.message) > SMALL_REQUEST_BYTES else self._small
        lanes.setdefault(connection_of(call.token), OrderedDict())[call.token] = call
        self.count += 1
        return True

    def has_next(self, *, takes_large: bool) -> bool:
        """Whether `take` would return a call."""
        return bool(self._small or (takes_large and self._large))

    def take(self, *, takes_large: bool) -> Call:
        """Return the call whose turn it is. Large and small ones alternate."""
        self._was_large = bool(
            takes_large and self._large and not (self._was_large and self._small)
        )
        lanes = self._large if self._was_large else self._small
        number = next(iter(lanes))
        lanes.move_to_end(number)
        return self._remove(lanes, next(iter(lanes[number])))

    def forget(self, token: int) -> None:
        """Drop a call that is over, if it waits."""
        for lanes in (self._small, self._large):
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


def _size_of(call: Call) -> int:
    return len(call.message) + _CALL_BYTES
