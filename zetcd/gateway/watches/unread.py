"""Finds out how much of their responses the clients have read, for the watch actor's `Budget`.

Asking costs a system call or a PING, so it begins only one level before the watch actor would hold anything back. The
longer a client has read nothing, the less often it is asked.
"""

from __future__ import annotations

from collections import Counter
from heapq import heappop, heappush
from typing import Final

from zetcd.core.watch.budget import CROWDED_LEVEL, RESERVE_LEVEL, SHARE_BYTES_MIN, Budget
from zetcd.errors import ClientTooSlow
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX
from zetcd.gateway.watches.session import WatchSession
from zetcd.messages.watch_feed import WatchRead

_CHECKS_PER_ITERATION_MAX: Final = 256
_CHECK_SECONDS_MIN: Final = 0.001
_CHECK_SECONDS_MAX: Final = 1.0


class _Account:
    """The bytes that the watch actor counts for one session."""

    __slots__ = ("changed_at", "counted_bytes", "session", "unread_bytes")

    def __init__(self, session: WatchSession, now: float) -> None:
        self.session = session
        self.counted_bytes = 0
        #: The latest value of `WatchSession.unread_bytes`, and when it was first seen.
        self.unread_bytes = 0
        self.changed_at = now


class UnreadResponses:
    """Tracks the responses of one incarnation of the watch actor until their clients have read them."""

    def __init__(self, bytes_max: int, refusals: Counter[str]) -> None:
        self._refusals = refusals
        self.budget = Budget(bytes_max)
        self._accounts: dict[int, _Account] = {}
        #: A heap with the time of each account's next check, and its session id.
        self._checks: list[tuple[float, int]] = []

    def add(self, session: WatchSession, size: int, now: float) -> None:
        account = self._accounts.get(session.session_id)
        if account is None:
            account = self._accounts[session.session_id] = _Account(session, now)
            heappush(self._checks, (now, session.session_id))
        account.counted_bytes += size
        self.budget.used_bytes += size

    def remove(self, session_id: int) -> None:
        account = self._accounts.pop(session_id, None)
        if account is not None:
            self.budget.used_bytes -= account.counted_bytes

    def due_at(self) -> float:
        """Return the time of the next check. Checks also clear the heap of closed sessions."""
        if not self._checks:
            return float("inf")
        is_cluttered = len(self._checks) > 2 * len(self._accounts) + _CHECKS_PER_ITERATION_MAX
        is_needed = is_cluttered or self.budget.level() >= CROWDED_LEVEL - 1
        return self._checks[0][0] if is_needed else float("inf")

    def check(self, now: float) -> WatchRead:
        """Check the sessions that are due, and return what their clients have read."""
        read: list[tuple[int, int]] = []
        for _ in range(_CHECKS_PER_ITERATION_MAX):
            if not self._checks or self._checks[0][0] > now:
                break
            session_id = heappop(self._checks)[1]
            account = self._accounts.get(session_id)
            if account is not None and (size := self._settle(account, now)):
                read.append((session_id, size))
        return WatchRead(self.budget.bytes_max, tuple(read))

    def _settle(self, account: _Account, now: float) -> int:
        """Return the number of bytes that a client has read since its last check, and schedule the next."""
        session = account.session
        unread_bytes = session.unread_bytes()
        if unread_bytes != account.unread_bytes:
            account.unread_bytes, account.changed_at = unread_bytes, now
        size = max(0, account.counted_bytes - unread_bytes)
        account.counted_bytes -= size
        self.budget.used_bytes -= size
        if not account.counted_bytes:
            self.remove(session.session_id)
            return size
        pause = now - account.changed_at
        delay = min(max(pause / 2, _CHECK_SECONDS_MIN), _CHECK_SECONDS_MAX)
        heappush(self._checks, (now + delay, session.session_id))
        is_obstacle = account.counted_bytes > SHARE_BYTES_MIN and pause > PAUSE_SECONDS_MAX
        if is_obstacle and self.budget.level() >= RESERVE_LEVEL:
            self._refusals["slow-clients"] += 1
            session.shed(ClientTooSlow(f"the client has read nothing for {PAUSE_SECONDS_MAX:g} s"))
        return size
