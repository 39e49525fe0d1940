"""Tracks the fence that prevents unacknowledged writes from being applied later.

See docs/reference/protocol.md, "Fencing writes".

A write that received no response may still be executed. Subsequent writes and linearizable reads are held back until
the cluster guarantees that this can no longer happen. Unacknowledged writes are retained until their deadlines, and are
resent if the cluster confirms that they were not executed.

Invariant: no writes are sent while a fence is pending, so each fence applies to a single session.
"""

from __future__ import annotations

from typing import Final

from zetcd.client.call import Call, ResponseLost
from zetcd.client.log import logger
from zetcd.client.requests import encode_request
from zetcd.errors import AuthOldRevision, Code, NotConnected, RetryClass, ZetcdError
from zetcd.messages.client import FENCE, Welcome
from zetcd.messages.fence import FenceRequest, FenceResponse

_KEY_BYTES_SHOWN: Final = 100


class Fence:
    """Tracks the unacknowledged writes that must be fenced, and the calls waiting for the fence."""

    def __init__(self) -> None:
        #: Whether the session can fence writes that receive no response.
        self.is_available = False
        #: The number of writes that could not be fenced and may still take effect. Either the session had no fence
        #: secret, or the fence request was rejected.
        self.unfenced_count = 0
        #: The pending fence request, or None if there is none.
        self.call: Call | None = None
        #: The calls that are held back by the pending fence.
        self.held: list[Call] = []
        #: Writes whose outcome may be resolved by the fence response. Each one carries the error to raise if its
        #: outcome remains unknown.
        self.unresolved: list[Call] = []
        self._session_secret = b""
        self._secret = b""
        self._last_id = 0
        self._requested = FenceRequest(b"", 0)
        self._first_write = ""

    def on_welcome(self, welcome: Welcome) -> None:
        """Record the start of a new session."""
        self._session_secret = welcome.fence_secret
        self.is_available = bool(welcome.fence_secret) and FENCE in welcome.features

    def record_write(self, write: Call) -> bool:
        """Record that a write in the current session has an unknown outcome, and return whether it can be fenced."""
        if not self._session_secret:
            self.unfenced_count += 1
            return False
        if self.call is None:
            self._secret = self._session_secret
            self._last_id = 0
            self._first_write = _name_of(write)
        self._last_id = max(self._last_id, write.request_id)
        return True

    def timeout_error(self) -> NotConnected:
        """Return the error for a call that was held back until its deadline."""
        error = NotConnected(
            f"{self._first_write} received no response, and the cluster has not yet confirmed that it can no longer "
            "be applied, so this request was not sent"
        )
        error.text = "zetcd: an earlier write is unresolved"
        return error

    def new_call(self, deadline: float) -> Call:
        """Create the call that sends the pending fence request."""
        self.call = Call(FenceRequest(self._secret, self._last_id), deadline)
        return self.call

    def body(self) -> bytes:
        """Return an encoded fence request that covers all writes recorded so far."""
        self.unresolved = [each for each in self.unresolved if not each.is_done]
        first_id = min((each.request_id for each in self.unresolved), default=0)
        revision = min((each.revision_before for each in self.unresolved), default=0)
        self._requested = FenceRequest(self._secret, self._last_id, first_id, revision)
        return encode_request(self._requested)

    def is_settled_by(self, call: Call, now: float) -> bool:
        """Return whether the completed ``call`` resolves the pending fence. If not, the request must be resent."""
        if isinstance(call.result, FenceResponse):
            self.is_available = True
            return self._requested.last_id == self._last_id
        if call.error is None or now >= call.deadline or not _is_final(call.error):
            return False
        logger().warning(
            "fence request failed, so unacknowledged writes may still be applied: %s", call.error
        )
        self.is_available = False
        self.unfenced_count += 1
        return True

    def clear(self, call: Call) -> tuple[list[Call], list[tuple[Call, ZetcdError]]]:
        """Clear the pending fence after ``call`` has resolved it.

        Return the calls that can now be sent, and the failed calls paired with their errors.
        """
        executed: frozenset[int] | None = None
        if isinstance(call.result, FenceResponse) and call.result.is_known:
            executed = frozenset(call.result.executed)
        to_send: list[Call] = []
        failed: list[tuple[Call, ZetcdError]] = []
        for write in self.unresolved:
            assert write.last_error is not None
            if write.is_done:
                continue
            if executed is None or not 0 < self._requested.first_id <= write.request_id:
                failed.append((write, write.last_error))
            elif write.request_id in executed:
                failed.append((write, ResponseLost(write.last_error)))
            else:
                write.is_sent = False
                write.last_error = None
                to_send.append(write)
        to_send += self.held
        self.call = None
        self.held = []
        self.unresolved = []
        return to_send, failed


def _name_of(write: Call) -> str:
    kind, key = type(write.request).__name__, getattr(write.request, "key", b"")
    return f"{kind} for the key {key[:_KEY_BYTES_SHOWN]!r}" if key else kind


def _is_final(error: ZetcdError) -> bool:
    """Return whether the error is permanent, in which case the fence request should not be retried."""
    is_token_refused = error.code is Code.UNAUTHENTICATED or isinstance(error, AuthOldRevision)
    return error.retry is RetryClass.NEVER or is_token_refused
