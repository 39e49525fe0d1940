"""Tracks the cost of a request, and rejects the request if it exceeds its `Budget`.

Every member must compute the same cost. The cost therefore depends only on the keys that are live at the revision being
read, and never on timing, tombstones or the progress of a compaction.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.errors import LimitReached
from zetcd.messages.kv import KeyValue
from zetcd.messages.limits import Budget

#: Number of bytes charged for the metadata (revisions, version and lease) of each key-value pair in a response.
KV_OVERHEAD_BYTES: Final = 16


def response_bytes(kvs: Sequence[KeyValue]) -> int:
    """Return how many bytes the given key-value pairs count against `Budget.response_bytes`."""
    total = KV_OVERHEAD_BYTES * len(kvs)
    for kv in kvs:
        total += len(kv.key) + len(kv.value)
    return total


class Meter:
    """Tracks how much of its budget a request has consumed."""

    __slots__ = ("budget", "keys", "response_bytes")

    def __init__(self, budget: Budget) -> None:
        self.budget = budget
        self.keys = 0
        self.response_bytes = 0

    def charge_keys(self, keys: int) -> None:
        """Charge the request for visiting the given number of live keys.

        Raises:
            LimitReached: the budget is exceeded.
        """
        self.keys += keys
        if 0 < self.budget.keys < self.keys:
            raise LimitReached(
                f"the request would scan at least {self.keys} keys, but the per-request limit is "
                f"{self.budget.keys}; split it into smaller ranges"
            )

    def charge_response(self, size: int) -> None:
        """Charge the request for ``size`` bytes of response data.

        Raises:
            LimitReached: the budget is exceeded.
        """
        self.response_bytes += size
        if 0 < self.budget.response_bytes < self.response_bytes:
            raise LimitReached(
                f"the response would be at least {self.response_bytes} bytes, but the per-request limit is "
                f"{self.budget.response_bytes}; request fewer keys or values at a time"
            )
