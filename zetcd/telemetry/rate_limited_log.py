"""Rate-limits the warnings that a client or peer could otherwise trigger at will."""

from __future__ import annotations

from typing import Final

import structlog

#: The minimum interval between repeats of the same warning.
_INTERVAL_SECONDS: Final = 5.0
#: The maximum number of distinct warnings per interval. Additional warnings are dropped, and their count is included in
#: the next one that is logged.
WARNINGS_MAX: Final = 64


class RateLimitedLog:
    """Rate-limits warnings separately for each problem and each client or peer."""

    def __init__(self) -> None:
        self._log = structlog.get_logger()
        #: The time at which each warning may be logged again, in ascending order.
        self._next: dict[tuple[str, str, str], float] = {}
        self._omitted_count = 0

    def warn(
        self, event: str, error: BaseException | str, now: float, whose: str = "", **fields: str
    ) -> None:
        """Log a warning, subject to rate limiting.

        The warning is dropped if it was recently logged for the same client or peer, or if the overall limit has been
        reached.
        """
        while self._next and self._next[oldest := next(iter(self._next))] <= now:
            del self._next[oldest]
        text = str(error) or type(error).__name__
        key = event, text, whose
        if key in self._next or len(self._next) >= WARNINGS_MAX:
            self._omitted_count += 1
            return
        self._next[key] = now + _INTERVAL_SECONDS
        omitted = {"omitted_before": self._omitted_count} if self._omitted_count else {}
        self._omitted_count = 0
        self._log.warning(event, error=text, **fields, **omitted)
