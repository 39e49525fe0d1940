"""Responsible for what one user, or everybody below a prefix, has used of a limit at one gateway."""

from __future__ import annotations

from typing import Final

from zetcd.errors import RateLimited, ZetcdError
from zetcd.messages.limits import Limit
from zetcd.mvcc.usage import holder_text

#: The shortest and the longest delay of a refusal.
REFUSAL_SECONDS: Final = 0.1
REFUSAL_SECONDS_MAX: Final = 1.0
#: Requests that may come at once, if the limit allows so many a second; of higher limits, a tenth of a second's.
BURST_REQUESTS: Final = 100
#: The bytes of this time may be written at once.
BURST_WRITE_SECONDS: Final = 1.0
#: The fractions of its multiples lie evenly between 0 and 1.
_GOLDEN_RATIO: Final = 1.618033988749895


class Rate:
    """Allows an amount a second, and a short burst.

    A request may take more than is left. The next one waits until that is paid for. So no request is too large.
    """

    __slots__ = (
        "_burst_seconds",
        "_seconds_each",
        "_text",
        "_used_until",
        "copies_count",
        "refusals_count",
    )

    def __init__(self, a_second: int, burst_seconds: float, what: str) -> None:
        """Start with nothing used; ``what`` follows the number in a refusal."""
        self._seconds_each = 1 / a_second
        self._burst_seconds = burst_seconds
        self._text = f"at most {a_second} {what}"
        #: Monotonic seconds at which everything taken is paid for.
        self._used_until = 0.0
        #: Answers that wait.
        self.refusals_count = 0
        #: Requests with ``ignore_value`` that have paid and have no result yet.
        self.copies_count = 0

    def wait_seconds(self, now: float) -> float:
        """Return how long it takes until a request may be made; 0 or less: now."""
        return self._used_until - now - self._burst_seconds

    def take(self, amount: int, now: float) -> None:
        """Note a request; a negative amount is given back."""
        self._used_until = max(self._used_until, now) + amount * self._seconds_each

    def refusal_seconds(self, amount: int, number: int) -> float:
        """Return how long the gateway's ``number``-th refusal waits: about until all before it could be served."""
        longest = min(
            2 * self.refusals_count * amount * self._seconds_each,
            REFUSAL_SECONDS_MAX - REFUSAL_SECONDS,
        )
        return REFUSAL_SECONDS + longest * (1 - number * _GOLDEN_RATIO % 1 / 2)

    def refusal(self, now: float) -> ZetcdError:
        """Return the error for a refusal that is sent now."""
        return RateLimited(f"{self._text}; try again in {max(self.wait_seconds(now), 0.01):.2f} s")


class Account:
    """The rates and the watches of one limit."""

    __slots__ = ("limit", "requests", "watches_count", "whose", "writes")

    def __init__(self, limit: Limit) -> None:
        """Start with nothing used."""
        self.limit = limit
        #: The user or the prefix, for people.
        self.whose = holder_text((limit.user, limit.prefix))
        #: None = no limit.
        self.requests: Rate | None = None
        self.writes: Rate | None = None
        if limit.requests:
            burst = min(limit.requests, max(BURST_REQUESTS, limit.requests // 10))
            seconds = (burst - 1) * (1 / limit.requests)
            self.requests = Rate(limit.requests, seconds, f"requests a second {self.whose}")
        if limit.write_rate:
            what = f"written bytes a second {self.whose}"
            self.writes = Rate(limit.write_rate, BURST_WRITE_SECONDS, what)
        #: At least as many as there are.
        self.watches_count = 0
