"""Logs and counts the calls and connections that a gateway rejects or closes because a limit was reached."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import structlog

from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics import sample

#: The advice to log when each limit is reached.
_ADVICE: Final = {
    "connections": "increase gateway.connections-max, or gateway.sessions-max for native clients",
    "flood": "look for a client that either does not read its responses or repeatedly sends pings or resets",
    "request-memory": "increase gateway.request-memory-bytes-max",
    "requests": 'see "What every gateway limits" in `zetcd manual users-and-roles`; native clients retry',
    "slow-clients": "look for clients that are not reading their events or responses",
    "streams": "increase gateway.streams-max or max-concurrent-streams",
    "watch-requests": "look for a client that is repeatedly sending watch requests",
    "watches": "increase gateway.session-watches-max or gateway.watches-max",
}
#: The minimum interval between log messages about the same limit.
_INTERVAL_SECONDS: Final = 5.0


class RefusalLog:
    """Logs a summary line for each limit that has recently caused clients to be rejected."""

    def __init__(self) -> None:
        self._logged = dict.fromkeys(_ADVICE, 0)
        self._next = dict.fromkeys(_ADVICE, 0.0)

    def write(self, refusals: Mapping[str, int], now: float) -> None:
        """Log any new rejections. ``refusals`` contains the totals since the gateway started."""
        for limit, count in refusals.items():
            if count > self._logged[limit] and now >= self._next[limit]:
                structlog.get_logger().warning(
                    "refused clients at a limit",
                    limit=limit,
                    count=count - self._logged[limit],
                    advice=_ADVICE[limit],
                )
                self._logged[limit], self._next[limit] = count, now + _INTERVAL_SECONDS


def refusal_metrics(refusals: Mapping[str, int]) -> tuple[MetricSample, ...]:
    """Return the number of rejections caused by each limit, for /metrics."""
    name = "zetcd_gateway_refusals_total"
    return tuple(sample(name, refusals.get(limit, 0), limit) for limit in _ADVICE)
