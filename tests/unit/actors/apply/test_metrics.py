"""Tests the metrics that the apply actor reports at /metrics."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.telemetry.metrics.values import count_of, value_of
from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.core.apply.output import ApplyCounts
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.backend import BackendSize
from zetcd.messages.base import Message
from zetcd.messages.cluster import PublishRequest
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import MetricSample


def test_counts_add_up() -> None:
    backend = MemoryBackend()
    initialise(backend, Identity(1, 2), ())
    applier = Applier(backend, Lessor(), ApplierOptions(2))
    metrics = ApplyMetrics()
    counts = ApplyCounts()
    counts.requests, counts.events, counts.deletes, counts.txns = 9, 7, 2, 3
    counts.leases_granted, counts.leases_revoked, counts.leases_expired = 4, 3, 1
    metrics.applied(counts, 0.05, is_slow=False)
    metrics.applied(counts, 0.2, is_slow=True)
    metrics.removed_records += 5
    metrics.commit_seconds.observe(0.001)
    found = metrics.samples(applier, BackendSize(4096, 1024), open_reads=3)
    assert value_of(found, "etcd_mvcc_db_open_read_transactions") == 3
    assert (metrics.requests, metrics.batches) == (18, 2)
    assert value_of(found, "etcd_mvcc_put_total") == 10
    assert value_of(found, "etcd_mvcc_delete_total") == 4
    assert value_of(found, "etcd_mvcc_txn_total") == 6
    assert value_of(found, "etcd_debugging_lease_granted_total") == 8
    assert value_of(found, "etcd_debugging_lease_revoked_total") == 6
    assert value_of(found, "etcd_debugging_server_lease_expired_total") == 2
    assert value_of(found, "etcd_server_slow_apply_total") == 1
    assert value_of(found, "etcd_debugging_mvcc_db_compaction_keys_total") == 5
    assert value_of(found, "etcd_mvcc_db_total_size_in_bytes") == 4096
    assert value_of(found, "etcd_mvcc_db_total_size_in_use_in_bytes") == 1024
    assert value_of(found, "etcd_debugging_mvcc_current_revision") == 1
    assert count_of(found, "etcd_disk_backend_commit_duration_seconds") == 1
    assert count_of(found, "zetcd_apply_batch_duration_seconds") == 2


def new_applier() -> Applier:
    backend = MemoryBackend()
    initialise(backend, Identity(1, 2), ())
    return Applier(backend, Lessor(), ApplierOptions(2))


def samples_of(metrics: ApplyMetrics) -> tuple[MetricSample, ...]:
    return metrics.samples(new_applier(), BackendSize(4096, 1024))


def test_a_request_takes_its_part_of_the_batch() -> None:
    metrics = ApplyMetrics()
    kinds: dict[type[Message], int] = {PutRequest: 3, PublishRequest: 1}
    counts = ApplyCounts()
    counts.requests, counts.kinds, counts.failed_kinds = 4, kinds, {PutRequest: 1}
    metrics.applied(counts, 0.4, is_slow=False)
    found, name = samples_of(metrics), "etcd_server_apply_duration_seconds"
    assert count_of(found, name, "v3", "Put", "true") == 2
    assert value_of(found, name, "v3", "Put", "true") == pytest.approx(0.2)
    assert count_of(found, name, "v3", "Put", "false") == 1
    assert count_of(found, name, "v3", "ClusterMemberAttrSet", "true") == 1


def test_defragmentations_are_measured_unless_they_are_given_up() -> None:
    metrics, name = ApplyMetrics(), "etcd_disk_backend_defrag_duration_seconds"
    metrics.defragmentation_began(10.0)
    assert value_of(samples_of(metrics), "etcd_disk_defrag_inflight") == 1
    metrics.defragmentation_ended(12.0, is_success=False)
    assert count_of(samples_of(metrics), name) == 0
    metrics.defragmentation_began(20.0)
    metrics.defragmentation_ended(22.0, is_success=True)
    found = samples_of(metrics)
    assert (count_of(found, name), value_of(found, name)) == (1, 2.0)
    assert value_of(found, "etcd_disk_defrag_inflight") == 0


def test_the_number_of_keys_is_absent_until_they_are_counted() -> None:
    applier, size, name = new_applier(), BackendSize(1, 1), "etcd_debugging_mvcc_keys_total"
    assert name not in {each.name for each in ApplyMetrics().samples(applier, size)}
    applier.count_step()
    assert value_of(ApplyMetrics().samples(applier, size), name) == 0
