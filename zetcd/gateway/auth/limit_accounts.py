"""Tracks each user's or prefix's usage against its limits on a single gateway."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.common.scalars import LeaseID
from zetcd.common.token_bucket import TokenBucket
from zetcd.core.mvcc.usage import holder_text
from zetcd.errors import LimitReached, RateLimited, ZetcdError
from zetcd.messages.limits import Limit

#: The minimum delay before a rate limit error is sent to the client.
REFUSAL_SECONDS: Final = 0.1
#: The maximum delay before a rate limit error is sent to the client.
REFUSAL_SECONDS_MAX: Final = 1.0
#: The default burst size. The actual burst size is clamped to between 10% and 100% of the per-second limit.
BURST_REQUESTS: Final = 100
#: The burst size for resumed watches. It lets a session resume all of its watches after the member it was connected to
#: stops.
BURST_RESUMED_WATCHES: Final = 10_000
#: The burst allowance for written bytes, expressed in seconds at the allowed rate.
BURST_WRITE_SECONDS: Final = 1.0
#: Each lease can be renewed once per interval without counting against the rate limit. This allows about twice the
#: renewal rate needed for the shortest TTL.
RENEWAL_SECONDS: Final = 0.25
#: Used for jitter, because the fractional parts of its multiples are evenly distributed between 0 and 1.
_GOLDEN_RATIO: Final = 1.618033988749895


class RateLimiter:
    """A rate limiter that allows a fixed amount per second, plus a short burst.

    A request may overdraw the balance, so no request is ever too large to be allowed. Later requests must wait until
    the balance has recovered.
    """

    __slots__ = ("_bucket", "_text", "copies_count", "refusals_count")

    def __init__(self, a_second: int, burst: float, what: str) -> None:
        """Create a limiter with a full allowance. ``what`` describes the limit's unit for error messages."""
        self._bucket = TokenBucket(a_second, burst)
        self._text = f"at most {a_second} {what}"
        #: The number of rejections that are currently being delayed.
        self.refusals_count = 0
        #: The number of ``ignore_value`` requests that have been charged and are still waiting for a result.
        self.copies_count = 0

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until the next request is allowed (zero or negative if it is allowed now)."""
        self._bucket.fill(now)
        return -self._bucket.tokens / self._bucket.per_second

    def take(self, amount: int, now: float) -> None:
        """Deduct ``amount`` from the allowance. A negative amount is a refund."""
        self._bucket.fill(now)
        self._bucket.tokens -= amount

    def refusal_seconds(self, amount: int, number: int) -> float:
        """Return how long to wait before sending a rate limit error.

        The delay is roughly the time it would take to serve the previously rejected requests. ``number`` is the
        rejection's sequence number, and is used to add jitter.
        """
        longest = min(
            2 * self.refusals_count * amount / self._bucket.per_second,
            REFUSAL_SECONDS_MAX - REFUSAL_SECONDS,
        )
        return REFUSAL_SECONDS + longest * (1 - number * _GOLDEN_RATIO % 1 / 2)

    def refusal(self, now: float) -> ZetcdError:
        """Return a rate limit error that tells the client how long to wait before retrying."""
        return RateLimited(f"{self._text}; try again in {max(self.wait_seconds(now), 0.01):.2f} s")


class Account:
    """Tracks usage for a user or prefix that has a limit: request rate, write rate, watches and connections."""

    __slots__ = (
        "_connections",
        "_renewed",
        "_renewed_until",
        "limit",
        "owner",
        "requests",
        "resumed_watches",
        "watches_count",
        "writes",
    )

    def __init__(self, limit: Limit) -> None:
        self.limit = limit
        #: The display name of the user or prefix.
        self.owner = holder_text((limit.user, limit.prefix))
        #: The account's rate limiters. A limiter is None if the corresponding rate is unlimited.
        self.requests: RateLimiter | None = None
        self.resumed_watches: RateLimiter | None = None
        self.writes: RateLimiter | None = None
        if limit.requests:
            burst = min(limit.requests, max(BURST_REQUESTS, limit.requests // 10))
            self.requests = RateLimiter(
                limit.requests, burst - 1, f"requests a second {self.owner}"
            )
            what = f"watches per second {self.owner}"
            self.resumed_watches = RateLimiter(limit.requests, BURST_RESUMED_WATCHES - 1, what)
        if limit.write_rate:
            what = f"bytes written per second {self.owner}"
            self.writes = RateLimiter(
                limit.write_rate, limit.write_rate * BURST_WRITE_SECONDS, what
            )
        #: An upper bound on the number of open watches.
        self.watches_count = 0
        #: The connections on which the user has sent a request. Some of them may have been closed since.
        self._connections: set[int] = set()
        self._renewed: set[LeaseID] = set()
        self._renewed_until = 0.0

    def refusal_of_connection(
        self, number: int, is_open: Callable[[int], bool]
    ) -> ZetcdError | None:
        """Register a connection, or return an error if it would exceed the limit. Connection number 0 is ignored."""
        allowed = self.limit.connections
        if not allowed or not number or number in self._connections:
            return None
        if len(self._connections) >= allowed:
            self._connections = {each for each in self._connections if is_open(each)}
        if len(self._connections) >= allowed:
            return LimitReached(
                f"{len(self._connections)} of {allowed} connections {self.owner} are already open on this "
                "gateway; close some before opening more"
            )
        self._connections.add(number)
        return None

    def is_first_renewal(self, lease: LeaseID, now: float) -> bool:
        """Record a lease renewal, and return whether it is the first in the current `RENEWAL_SECONDS` period."""
        if now >= self._renewed_until:
            self._renewed.clear()
            self._renewed_until = now + RENEWAL_SECONDS
        is_first = lease not in self._renewed
        self._renewed.add(lease)
        return is_first
