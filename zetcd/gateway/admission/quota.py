"""Enforces the quota. Rejects writes that would grow a full store, and decides when to raise the NOSPACE alarm.

Unlike etcd, zetcd counts the pages in use rather than the file size, so compaction frees space without defragmentation.
While the alarm is active, all members reject writes that need space. The alarm remains active until it is disarmed,
either by an administrator (as in etcd) or automatically (see `zetcd.health.quota.disarm`).
"""

from __future__ import annotations

import sys
from typing import Final

from zetcd.core.mvcc.backend import BackendSize
from zetcd.errors import NoSpace
from zetcd.gateway.admission.checks import PUT_COST_BYTES
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.read_server import ReadServer
from zetcd.messages.cluster import AlarmAction, AlarmMember, AlarmRequest, AlarmType

#: Interval between store size measurements.
SIZE_INTERVAL_SECONDS: Final = 0.25
#: If the latest measurement is older than this, the store is measured again before a request is rejected.
SIZE_STALE_SECONDS: Final = 0.02
#: Minimum interval between alarm proposals. An earlier proposal may have been lost or may still be in flight.
ALARM_INTERVAL_SECONDS: Final = 0.5


class Quota:
    """Tracks the store size on behalf of a gateway and checks it against the quota."""

    def __init__(self, options: GatewayOptions, reads: ReadServer) -> None:
        """Initialize with the store size not yet measured. ``reads`` provides access to the store."""
        self._quota_bytes = options.quota_bytes
        #: A store smaller than this is well under the quota, so there is no need to subtract its free pages.
        self._near_bytes = max(0, options.quota_bytes) // 2 or sys.maxsize
        self._node_id = options.node_id
        self._reads = reads
        self._size = BackendSize(0, 0)
        #: Whether the last measurement excluded free pages.
        self._is_exact = False
        #: The time at which `measure` should next be called.
        self.measure_at = float("-inf")
        #: The time at which `due_alarm` should next be called, or infinity if no request has been rejected.
        self.alarm_at = float("inf")
        self._next_alarm_at = float("-inf")
        self._refused_bytes = 0

    def check(self, cost_bytes: int, pending: Pending) -> None:
        """Check that there is room for a request that may add ``cost_bytes`` to the store.

        Raises:
            NoSpace: the request does not fit. The alarm is only raised once the rejection has been confirmed, because a
                lagging member may not yet have applied a compaction that freed space.
        """
        if not cost_bytes or not self._size.refusal(cost_bytes, self._quota_bytes):
            return
        # The last measurement may predate a compaction that freed space, or may have counted free pages as used.
        now = pending.started
        if (
            not self._is_exact
            or now >= self.measure_at - SIZE_INTERVAL_SECONDS + SIZE_STALE_SECONDS
        ):
            self.measure(now, exact_from=0)
        refusal = self._size.refusal(cost_bytes, self._quota_bytes)
        if not refusal:
            return
        if pending.is_confirmed:
            self._refused_bytes = cost_bytes
            self.alarm_at = self._next_alarm_at
        raise NoSpace(refusal)

    def refusal_of_any_put(self) -> str:
        """Return the reason why even the smallest put would be rejected, or "" if it would fit.

        The result is based on the latest measurement.
        """
        return self._size.refusal(PUT_COST_BYTES, self._quota_bytes)

    def store_advanced(self) -> None:
        """Force a new measurement before the next rejection, because the store has just caught up with the leader."""
        self._is_exact = False

    def measure(self, now: float, exact_from: int | None = None) -> None:
        """Measure the store, if one is attached.

        By default, the result is exact only if the store may be near its quota.
        """
        size = self._reads.store_size(self._near_bytes if exact_from is None else exact_from)
        self._is_exact = exact_from == 0
        if size is not None:
            self.measure_at = now + SIZE_INTERVAL_SECONDS
            self._size = size

    def due_alarm(self, now: float) -> AlarmRequest | None:
        """Return the alarm to raise for this member, or None if the alarm is already active or space was freed."""
        self.measure(now, exact_from=0)
        self.alarm_at = float("inf")
        if not self._size.refusal(self._refused_bytes, self._quota_bytes):
            return None
        self._next_alarm_at = now + ALARM_INTERVAL_SECONDS
        if AlarmMember(self._node_id, AlarmType.NOSPACE) in self._reads.alarms():
            return None
        return AlarmRequest(AlarmAction.ACTIVATE, self._node_id, AlarmType.NOSPACE)
