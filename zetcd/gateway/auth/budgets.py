"""Determines a request's cost limit, which is the lower of the member's setting and the user's limit."""

from __future__ import annotations

from typing import Final

from zetcd.config.sections import GatewayConfig
from zetcd.gateway.pending import Pending
from zetcd.messages.kv import RangeRequest
from zetcd.messages.limits import Budget

_DEFAULTS: Final = GatewayConfig()


class Budgets:
    """A gateway's per-request limits on the number of keys scanned and the response size."""

    def __init__(self, config: GatewayConfig) -> None:
        self._read = Budget(config.request_keys_max, config.response_bytes_max)
        self._write = Budget(config.request_keys_max, config.write_response_bytes_max)
        # Range responses are sent in parts and do not delay other requests, so ranges are unlimited unless an
        # administrator sets a limit.
        self._range = Budget(
            0 if self._read.keys == _DEFAULTS.request_keys_max else self._read.keys,
            0
            if self._read.response_bytes == _DEFAULTS.response_bytes_max
            else self._read.response_bytes,
        )
        #: Per-user budgets, keyed by user name. Users without their own budget are not listed.
        self.user_budgets: dict[str, Budget] = {}

    def for_read(self, pending: Pending) -> Budget:
        """Return the cost limit for a read request."""
        budget = self._range if type(pending.request) is RangeRequest else self._read
        return (
            budget
            if pending.caller is None
            else self._apply_user_limit(budget, pending.caller.user)
        )

    def for_write(self, user: str) -> Budget:
        """Return the cost limit for a write request from ``user``."""
        return self._apply_user_limit(self._write, user)

    def _apply_user_limit(self, budget: Budget, user: str) -> Budget:
        own = self.user_budgets.get(user)
        if own is None:
            return budget
        return Budget(
            _lower(budget.keys, own.keys), _lower(budget.response_bytes, own.response_bytes)
        )


def _lower(one: int, other: int) -> int:
    """Return the lower of two limits, where 0 means no limit."""
    return min(one, other) or one or other
