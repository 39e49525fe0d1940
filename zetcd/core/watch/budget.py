"""Shares a gateway's memory among the sessions whose clients have not read their responses yet.

A response cannot be taken back, and nobody knows in advance whether its client will read it. The fuller the budget is,
the less each session may therefore leave unread. See "Slow watchers" in docs/internals/serving.md.
"""

from __future__ import annotations

import sys
from typing import Final

#: The budget's use is measured in this many levels.
LEVELS: Final = 8
#: From this level on, each session is limited to its share.
CROWDED_LEVEL: Final = 2
#: From this level on, the rest is reserved for sessions that keep up.
RESERVE_LEVEL: Final = 7
#: Each session's share of a full budget, unless these shares would add more than a quarter to the budget.
SHARE_BYTES_MIN: Final = 16 * 1024
#: With this much memory, the limits of the gateways' own queues are enough.
_AMPLE_BYTES: Final = 4 * 1024 * 1024 * 1024


def budget_bytes(memory_bytes: int, gateways_count: int) -> int:
    """Return each gateway's budget on a member with the given memory, or 0 if it needs none."""
    if memory_bytes >= _AMPLE_BYTES:
        return 0
    return memory_bytes // 4 // max(2, gateways_count)


class Budget:
    """The size of a gateway's unread responses, and its limit. A limit of 0 means that there is none."""

    __slots__ = ("bytes_max", "used_bytes")

    def __init__(self, bytes_max: int = 0) -> None:
        self.bytes_max = bytes_max
        self.used_bytes = 0

    def level(self) -> int:
        return self.used_bytes * LEVELS // self.bytes_max if self.bytes_max else 0

    def is_crowded(self) -> bool:
        return self.level() >= CROWDED_LEVEL

    def margin_bytes(self) -> int:
        """Return how far the sessions that have a pass may exceed the budget. This equals half of the reserve."""
        return self.bytes_max // LEVELS // 2

    def has_margin(self) -> bool:
        return self.used_bytes < self.bytes_max + self.margin_bytes()

    def range_bytes(self) -> int:
        """Return how much of the reserve one range's watchers may take: half of it, or the rest if that is less."""
        return min(self.margin_bytes(), self.bytes_max - self.used_bytes)

    def is_reserve_low(self) -> bool:
        return self.range_bytes() < self.margin_bytes()

    def small_bytes(self, sessions_count: int) -> int:
        """Return the size up to which a response is neither split nor held back because of other sessions."""
        return self.bytes_max // 4 // max(1, sessions_count)

    def share_bytes(self, sessions_count: int) -> int:
        """Return how much each session may leave unread. This reaches its minimum when half of the budget is used."""
        if not self.is_crowded():
            return sys.maxsize
        least = min(SHARE_BYTES_MIN, self.small_bytes(sessions_count))
        return max(least, (self.bytes_max // 2 - self.used_bytes) // 16)

    def admits(
        self, size: int, unread_bytes: int, sessions_count: int, *, has_reserve: bool
    ) -> bool:
        """Return whether a session may be sent ``size`` more bytes. One response may overdraw a share, if it fits."""
        left_bytes = self.share_bytes(sessions_count) - unread_bytes
        can_overdraw = self.level() < (LEVELS if has_reserve else RESERVE_LEVEL)
        is_small = size <= self.small_bytes(sessions_count)
        return left_bytes > 0 and (can_overdraw or is_small)
