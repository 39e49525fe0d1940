"""Finds out how much the clients have read, for the watch actor's `Budget`, and drops stalled ones.

Asking costs a system call or a PING, so it begins only one level before the watch actor would hold anything back. The
longer a client has read nothing, the less often it is asked.
"""

from __future__ import annotations

import sys
from collections import Counter
from heapq import heappop, heappush
from typing import Final

from zetcd.core.watch.budget import CROWDED_LEVEL, LEVELS, RESERVE_LEVEL, SHARE_BYTES_MIN, Budget
from zetcd.errors import ClientTooSlow
from zetcd.gateway.transport.grpc.options import PAUSE_SECONDS_MAX
from zetcd.gateway.watches.session import WatchSession
from zetcd.messages.watch_feed import WatchRead

_CHECKS_PER_ITERATION_MAX: Final = 256
_CHECK_SECONDS_MIN: Final = 0.001
_CHECK_SECONDS_MAX: Final = 1.0
#: A client is slow if it takes longer than this to read its responses. It then loses only its precedence.
_SLOW_SECONDS: Final = 5.0
#: Clients count as stalled if they have paused for some seconds, and together hold some share of the unread bytes. The
#: shorter the pause, the more connections of a congested link have one.
_STANDSTILL_SECONDS: Final = 10.0
_STANDSTILLS: Final[dict[float, float]] = {_STANDSTILL_SECONDS: 0.75}
#: Once the reserve runs low, watchers of other keys are waiting too, so shorter pauses count.
_FULL_STANDSTILLS: Final[dict[float, float]] = {1.0: 1.0, 3.0: 0.9, **_STANDSTILLS}


class _Account:
    """The bytes that the watch actor counts for one session."""

    __slots__ = (
        "counted_bytes",
        "held_from",
        "pause_seconds",
        "queued_bytes",
        "read_at",
        "session",
    )

    def __init__(self, session: WatchSession, now: float) -> None:
        self.session = session
        self.counted_bytes = 0
        #: The size of the client's queues at the latest check. They shrink only by reading, but a PING can add to them.
        self.queued_bytes = sys.maxsize
        self.read_at = now
        #: How long the client had read nothing when it was last checked.
        self.pause_seconds = 0.0
        #: The time since which regular checks have found unread responses, and none that were finished.
        self.held_from = now

    def update(self, now: float) -> int:
        """Ask the session what is unread, and return the number of bytes that no longer count."""
        unread_bytes = self.session.unread_bytes()
        queued_bytes = unread_bytes + self.session.socket_bytes()
        if queued_bytes < self.queued_bytes:
            self.read_at = now
        self.queued_bytes = queued_bytes
        self.pause_seconds = now - self.read_at
        size = max(0, self.counted_bytes - unread_bytes)
        if size:
            self.held_from = now
        self.counted_bytes -= size
        return size


class UnreadResponses:
    """Tracks the responses of one incarnation of the watch actor until their clients have read them."""

    def __init__(self, bytes_max: int, refusals: Counter[str]) -> None:
        self._refusals = refusals
        self.budget = Budget(bytes_max)
        self._accounts: dict[int, _Account] = {}
        #: A heap with the time of each account's next check, and its session id.
        self._checks: list[tuple[float, int]] = []
        #: When a slow client was last seen to read.
        self._drained_at = float("-inf")

    def add(self, session: WatchSession, size: int, now: float) -> None:
        account = self._accounts.get(session.session_id)
        if account is None:
            account = self._accounts[session.session_id] = _Account(session, now)
            heappush(self._checks, (now, session.session_id))
        account.counted_bytes += size
        account.queued_bytes = sys.maxsize
        account.pause_seconds = 0.0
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
            if now - due_at > _CHECK_SECONDS_MAX:
                # Checks pause while the budget is almost empty, and that time says nothing about the client.
                account.held_from = now
            is_late = now - account.held_from > _SLOW_SECONDS
            if size := self._settle(account, now):
                read.append((session_id, size))
                if is_late:
                    slow.append(session_id)
        return WatchRead(self.budget.bytes_max, tuple(read), tuple(slow))

    def make_room(self, size: int, *, is_overdue: bool = False) -> None:
        """Drop stalled clients until ``size`` more bytes fit without the reserve.

        For an overdue session, drop any clients until the margin has room. The longest pauses go first. Pace does not
        matter, because healthy clients that share a thin link are as slow as any others.
        """
        budget = self.budget
        holders = [each for each in self._accounts.values() if each.counted_bytes > SHARE_BYTES_MIN]
        holders.sort(key=lambda each: each.read_at)
        seconds = self._stall_seconds(holders)
        used_bytes_max = budget.bytes_max * RESERVE_LEVEL // LEVELS - size
        for account in holders[:_CHECKS_PER_ITERATION_MAX]:
            if account.pause_seconds >= seconds and budget.used_bytes > used_bytes_max:
                self._drop(account, f"the client has read nothing for {seconds:g} s")
            elif is_overdue and not budget.has_margin():
                self._drop(account, "other watchers need the memory of the unread responses")

    def _stall_seconds(self, holders: list[_Account]) -> float:
        """Return the pause from which a client counts as stalled.

        A congested link starves some of its connections, so a pause counts only if it is the rule.
        """
        held_bytes = sum(each.counted_bytes for each in holders)
        standstills = _FULL_STANDSTILLS if self.budget.is_reserve_low() else _STANDSTILLS
        for seconds, share in standstills.items():
            stalled = (each.counted_bytes for each in holders if each.pause_seconds >= seconds)
            if sum(stalled) >= share * held_bytes:
                return seconds
        return float("inf")

    def _drop(self, account: _Account, reason: str) -> None:
        self._refusals["slow-clients"] += 1
        account.session.shed(ClientTooSlow(reason))

    def _settle(self, account: _Account, now: float) -> int:
        """Return the number of bytes that a client has read since its last check, and schedule the next."""
        session = account.session
        size = account.update(now)
        self.budget.used_bytes -= size
        if not account.counted_bytes:
            self.remove(session.session_id)
            return size
        pause = account.pause_seconds
        delay = min(max(pause / 2, _CHECK_SECONDS_MIN), _CHECK_SECONDS_MAX)
        heappush(self._checks, (now + delay, session.session_id))
        is_obstacle = account.counted_bytes > SHARE_BYTES_MIN and pause > PAUSE_SECONDS_MAX
        if not pause and now - account.held_from > _SLOW_SECONDS:
            self._drained_at = now
        # On a congested link, TCP can starve a healthy client for minutes, and the reset could be lost too.
        is_draining = now - self._drained_at < _STANDSTILL_SECONDS
        if is_obstacle and not is_draining and self.budget.level() >= RESERVE_LEVEL:
            self._drop(account, f"the client has read nothing for {PAUSE_SECONDS_MAX:g} s")
        return size
