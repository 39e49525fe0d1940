"""Collects the apply actor's metrics."""

from __future__ import annotations

from typing import Final

from zetcd.core.apply import Applier
from zetcd.core.apply.output import ApplyCounts
from zetcd.core.mvcc.backend import BackendSize
from zetcd.messages.base import Message
from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics import Histogram, histogram_sample, sample

_BATCH_SECONDS = "zetcd_apply_batch_duration_seconds"
_REQUEST_SECONDS = "etcd_server_apply_duration_seconds"
_DEFRAGMENT_SECONDS = "etcd_disk_backend_defrag_duration_seconds"
#: Maps zetcd's request names to etcd's, where the two differ.
_OPERATIONS: Final = {"Publish": "ClusterMemberAttrSet"}
_SLICE_SECONDS = "zetcd_apply_slice_duration_seconds"
_KEYS = "etcd_debugging_mvcc_keys_total"
_STANDBY: Final = "zetcd_standby_phase"
_COMMIT_SECONDS = "etcd_disk_backend_commit_duration_seconds"


def _operation(kind: type[Message]) -> str:
    name = kind.__name__.removesuffix("Request")
    return _OPERATIONS.get(name, name)


class ApplyMetrics:
    """The apply actor's counters and histograms."""

    def __init__(self) -> None:
        self.requests = 0
        self.batches = 0
        self.removed_records = 0
        self.defragmentations_aborted = 0
        self.commit_seconds = Histogram.of(_COMMIT_SECONDS)
        self._batch_seconds = Histogram.of(_BATCH_SECONDS)
        self._defragment_seconds = Histogram.of(_DEFRAGMENT_SECONDS)
        #: Slice durations for each background task.
        self._slice_seconds: dict[str, Histogram] = {}
        self._defragment_started_at = 0.0
        self.is_defragmenting = False
        #: Request durations, keyed by request type and whether the request succeeded.
        self._request_seconds: dict[tuple[type[Message], bool], Histogram] = {}
        self._slow = 0
        self._puts = self._deletes = self._txns = 0
        self._granted = self._revoked = self._expired = 0
        self._fences = self._fenced = 0

    def applied(self, counts: ApplyCounts, seconds: float, *, is_slow: bool) -> None:
        """Update the metrics after a batch of entries has been applied."""
        self.batches += 1
        self._batch_seconds.observe(seconds)
        self._slow += is_slow
        self.requests += counts.requests
        for kind, count in counts.kinds.items():
            failed = counts.failed_kinds.get(kind, 0)
            # Only the whole batch is timed, so each request is assigned the average duration.
            self._record_duration(kind, seconds / counts.requests, count - failed, is_success=True)
            self._record_duration(kind, seconds / counts.requests, failed, is_success=False)
        self._puts += counts.events - counts.deletes
        self._deletes += counts.deletes
        self._txns += counts.txns
        self._granted += counts.leases_granted
        self._revoked += counts.leases_revoked
        self._expired += counts.leases_expired
        self._fences += counts.fences
        self._fenced += counts.fenced

    def record_slice(self, task: str, seconds: float) -> None:
        """Record the duration of a slice of background work. Batches have to wait while a slice runs."""
        histogram = self._slice_seconds.get(task)
        if histogram is None:
            histogram = self._slice_seconds[task] = Histogram.of(_SLICE_SECONDS)
        histogram.observe(seconds)

    def defragmentation_began(self, now: float) -> None:
        """Record the start of a defragmentation."""
        self._defragment_started_at = now
        self.is_defragmenting = True

    def defragmentation_ended(self, now: float, *, is_success: bool) -> None:
        """Record the end of a defragmentation, and its duration if it succeeded."""
        self.is_defragmenting = False
        if is_success:
            self._defragment_seconds.observe(now - self._defragment_started_at)

    def _record_duration(
        self, kind: type[Message], seconds: float, count: int, *, is_success: bool
    ) -> None:
        if count:
            histogram = self._request_seconds.get((kind, is_success))
            if histogram is None:
                histogram = self._request_seconds[kind, is_success] = Histogram.of(_REQUEST_SECONDS)
            histogram.observe_many(seconds, count)

    def samples(
        self, applier: Applier, size: BackendSize, *, open_reads: int = 0
    ) -> tuple[MetricSample, ...]:
        """Return samples for the counters and for the store's current index and revision."""
        state = applier.state
        keys = applier.key_counts.total
        role = applier.role.record
        return (
            sample("etcd_server_proposals_applied_total", state.consistent_index),
            sample("etcd_server_slow_apply_total", self._slow),
            sample("etcd_mvcc_db_total_size_in_bytes", size.file_bytes),
            sample("etcd_mvcc_db_total_size_in_use_in_bytes", size.used_bytes),
            sample("etcd_mvcc_put_total", self._puts),
            sample("etcd_mvcc_delete_total", self._deletes),
            sample("etcd_mvcc_txn_total", self._txns),
            sample("etcd_debugging_mvcc_current_revision", state.current_revision),
            sample("etcd_debugging_mvcc_compact_revision", max(0, state.compact_revision)),
            sample("etcd_debugging_mvcc_db_compaction_keys_total", self.removed_records),
            sample("etcd_debugging_auth_revision", applier.permissions.revision),
            sample("etcd_debugging_lease_granted_total", self._granted),
            sample("etcd_debugging_lease_revoked_total", self._revoked),
            sample("etcd_debugging_lease_renewed_total", applier.lessor.renewed_count),
            sample("etcd_debugging_server_lease_expired_total", self._expired),
            sample("zetcd_copies_given_up_total", self.defragmentations_aborted, "defragmentation"),
            sample("zetcd_fences_total", self._fences),
            sample("zetcd_fenced_writes_total", self._fenced),
            sample("etcd_mvcc_db_open_read_transactions", open_reads),
            sample("etcd_disk_defrag_inflight", self.is_defragmenting),
            histogram_sample(_COMMIT_SECONDS, self.commit_seconds),
            histogram_sample(_DEFRAGMENT_SECONDS, self._defragment_seconds),
            *((sample(_STANDBY, 1, role.phase.name.lower()),) if role.is_standby else ()),
            *(() if keys is None else (sample(_KEYS, keys),)),
            *(
                histogram_sample(_REQUEST_SECONDS, histogram, "v3", _operation(kind), success)
                for (kind, is_success), histogram in self._request_seconds.items()
                for success in (str(is_success).lower(),)
            ),
            histogram_sample(_BATCH_SECONDS, self._batch_seconds),
            *(
                histogram_sample(_SLICE_SECONDS, histogram, task)
                for task, histogram in self._slice_seconds.items()
            ),
            *(
                sample("etcd_debugging_server_alarms", 1, f"{each.member_id:x}", each.alarm.name)
                for each in applier.alarms.list_alarms()
            ),
        )
