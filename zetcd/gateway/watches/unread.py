"""Finds out how much the clients have read, for the watch actor's `Budget`, and drops slow ones.

Asking costs a system call or a PING, so it begins only one level before the watch actor would hold anything back. The
longer a client has read nothing, the less often it is asked.
"""

from __future__ import annotations

from collections import Counter
from heapq import heappop, heappush, nlargest
from typing import Final

from zetcd.core.watch.budget import CROWDED_LEVEL, LEVELS, RESERVE_LEVEL, SHARE_BYTES_MIN, Budget
from zetcd.errors import ClientTooSlow
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX
from zetcd.gateway.watches.session import WatchSession
from zetcd.messages.watch_feed import WatchRead

_CHECKS_PER_ITERATION_MAX: Final = 256
_CHECK_SECONDS_MIN: Final = 0.001
_CHECK_SECONDS_MAX: Final = 1.0
#: A client's pace is measured for at least this long before the client can be dropped.
_MEASURE_SECONDS: Final = 1.0
#: A client is slow if it needs longer than this to read the responses that it holds. With a shorter time, healthy
#: clients that share a busy machine or link would displace each other.
_DRAIN_SECONDS_MAX: Final = 5.0


class _Account:
    """The bytes that the watch actor counts for one session."""

    __slots__ = (
        "changed_at",
        "counted_bytes",
        "drained_bytes",
        "measured_from",
        "session",
        "unread_bytes",
    )

    def __init__(self, session: WatchSession, now: float) -> None:
        self.session = session
        self.counted_bytes = 0
        #: The latest value of `WatchSession.unread_bytes`, and when it was first seen.
        self.unread_bytes = 0
        self.changed_at = now
        #: When the measurement of the client's pace began, and how much the client has read since.
        self.measured_from = float("inf")
        self.drained_bytes = 0

    def measure_from(self, now: float) -> None:
        self.measured_from = now
        self.drained_bytes = 0

    def update(self, now: float) -> int:
        """Ask the session what is unread, and return the number of bytes that no longer count."""
        unread_bytes = self.session.unread_bytes()
        size = max(0, self.counted_bytes - unread_bytes)
        self.drained_bytes += max(size, self.unread_bytes - unread_bytes)
        if now < self.measured_from or self.drained_bytes >= self.counted_bytes:
            self.measure_from(now)
        if unread_bytes != self.unread_bytes:
            self.unread_bytes = unread_bytes
            self.changed_at = now
        self.counted_bytes -= size
        return size

    def drain_seconds(self, now: float) -> float:
        """Estimate how long the client needs for its responses. Return 0 if it is too early or too little to tell."""
        seconds = now - self.measured_from
        if seconds < _MEASURE_SECONDS or self.counted_bytes <= SHARE_BYTES_MIN:
            return 0.0
        return seconds * self.counted_bytes / max(1, self.drained_bytes)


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
        slow: list[int] = []
        for _ in range(_CHECKS_PER_ITERATION_MAX):
            if not self._checks or self._checks[0][0] > now:
                break
            due_at, session_id = heappop(self._checks)
            account = self._accounts.get(session_id)
            if account is None:
                continue
            if now - due_at > _MEASURE_SECONDS:
                # Checks pause while the budget is almost empty, and that time says nothing about the client.
                account.measure_from(now)
            is_late = now - account.measured_from > _DRAIN_SECONDS_MAX
            if size := self._settle(account, now):
                read.append((session_id, size))
                if is_late:
                    slow.append(session_id)
        return WatchRead(self.budget.bytes_max, tuple(read), tuple(slow))

    def make_room(self, size: int, now: float) -> None:
        """Drop slow clients, the slowest first, until ``size`` more bytes fit without the reserve."""
        used_bytes_max = self.budget.bytes_max * RESERVE_LEVEL // LEVELS - size
        ranked = [(each.drain_seconds(now), key) for key, each in self._accounts.items()]
        slow = [(seconds, key) for seconds, key in ranked if seconds > _DRAIN_SECONDS_MAX]
        slow_bytes = sum([self._accounts[key].counted_bytes for _, key in slow])
        if slow_bytes < self.budget.bytes_max // 4:
            # Readers hold the rest and will soon return it. In a busy crowd, a few always look slow.
            return
        # The least slow may only have paused, and dropping them would gain little.
        spared_bytes = self.budget.bytes_max // 16
        used_bytes_max = max(used_bytes_max, self.budget.used_bytes - slow_bytes + spared_bytes)
        for _, session_id in nlargest(_CHECKS_PER_ITERATION_MAX, slow):
            if self.budget.used_bytes <= used_bytes_max:
                return
            account = self._accounts.get(session_id)
            if account is not None and account.session.unread_bytes():
                self._refusals["slow-clients"] += 1
                detail = f"the client needs over {_DRAIN_SECONDS_MAX:g} s for {account.counted_bytes} bytes of events"
                account.session.shed(ClientTooSlow(f"{detail}, and other watchers lack room"))

    def _settle(self, account: _Account, now: float) -> int:
        """Return the number of bytes that a client has read since its last check, and schedule the next."""
        session = account.session
        size = account.update(now)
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
