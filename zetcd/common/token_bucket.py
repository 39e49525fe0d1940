"""A token bucket rate limiter that allows short bursts."""

from __future__ import annotations


class TokenBucket:
    """A token bucket that refills over time, up to its burst size."""

    __slots__ = ("_burst", "_filled_at", "per_second", "tokens")

    def __init__(self, per_second: float, burst: float, now: float = 0.0) -> None:
        self.per_second = float(per_second)
        self._burst = float(burst)
        self._filled_at = now
        #: The token count as of the last call to `fill`. Callers may modify it and even make it negative, in which case
        #: later refills pay off the deficit.
        self.tokens = float(burst)

    def fill(self, now: float) -> None:
        """Add the tokens that have accrued since the last call."""
        filled = self.tokens + max(now - self._filled_at, 0.0) * self.per_second
        self._filled_at = max(self._filled_at, now)
        self.tokens = min(filled, self._burst)

    def spend(self, count: float, now: float) -> bool:
        """Consume ``count`` tokens, or return False if not enough are available."""
        self.fill(now)
        if self.tokens < count:
            return False
        self.tokens -= count
        return True

    def available_at(self, count: float) -> float:
        """Return the time at which ``count`` tokens will be available."""
        return self._filled_at + max(count - self.tokens, 0.0) / self.per_second
