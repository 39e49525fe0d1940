"""Checks that each metric in a real cluster's /metrics output changes when it should."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest

from tests.integration.cluster import Cluster, wait_until
from tests.integration.etcd_api.http_client import HttpClient, b64
from tests.integration.etcd_api.kv_calls import get, put
from tests.integration.etcd_api.stubs import EtcdClient
from zetcd.backup.prove import METRICS as OF_ARCHIVES
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.telemetry.metrics import DEFINITIONS
from zetcd.telemetry.metrics.definitions import MetricType

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

_SAMPLE = re.compile(r"([a-z_][a-z0-9_]*)(\{[^}]*\})? (\S+)")

OF_STANDBYS = {"zetcd_standby_phase", "zetcd_standby_following", "zetcd_standby_lag_seconds"}
#: These metrics only appear when the store is filling up. They are covered by
#: `tests/unit/actors/snapshot/test_space_watch.py`.
OF_FULL_STORES = {name for name in DEFINITIONS if name.startswith("zetcd_store_")}

#: These metrics are nonzero only if something has gone wrong or an operation is in progress.
OF_TROUBLE = {
    # There are no logins while authentication is disabled. Covered by `test_logins.py`.
    "zetcd_auth_logins_total",
    # Only reported if the audit log is enabled. Covered by `test_audit.py`.
    "zetcd_audit_lines_total",
    # Only reported if TLS is enabled. Covered by `launcher/test_tls.py`.
    "zetcd_certificate_expiry_time_seconds",
    "zetcd_certificate_info",
    "zetcd_certificate_chain_info",
    "zetcd_encryption_members_without_key",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_server_alarms",
    "etcd_disk_defrag_inflight",
    "etcd_mvcc_db_open_read_transactions",
    "etcd_network_peer_sent_failures_total",
    "etcd_server_health_failures",
    "etcd_server_heartbeat_send_failures_total",
    "etcd_server_is_learner",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_read_indexes_failed_total",
    "etcd_server_slow_apply_total",
    "etcd_server_slow_read_indexes_total",
    "zetcd_actor_restarts_total",
    "zetcd_apply_long_entry_seconds",
    "zetcd_contained_errors_total",
    "zetcd_copies_given_up_total",
    "zetcd_damage_found_total",
    "zetcd_fenced_writes_total",
    "zetcd_fences_total",
    "zetcd_gateway_refusals_total",
    "zetcd_gateway_repeated_writes_total",
    "zetcd_log_lines_dropped_total",
    "zetcd_repairing",
    "zetcd_repairs_last_day",
    "zetcd_scrub_findings_total",
    "zetcd_scrub_progress_ratio",
    # A lone client is never queued.
    "zetcd_gateway_queue_seconds_total",
    # Only a member with little memory has this budget.
    "zetcd_watch_budget_used_ratio",
    # Covered by `tests/unit/gateway/auth/test_limits.py`.
    "zetcd_limits_refused_total",
    # Covered by `test_readiness.py`, which promotes a learner.
    "etcd_server_learner_promote_failures",
    "etcd_server_learner_promote_successes",
    # This test does not write enough entries to trigger a checkpoint.
    "etcd_debugging_snap_save_total_duration_seconds",
    # This test uses two kinds of connection.
    "zetcd_gateway_connections",
    *OF_STANDBYS,
    # This test does not use archiving or logins.
    "zetcd_archive_lag_seconds",
    *OF_ARCHIVES,
    "zetcd_backup_failing_tasks",
    "zetcd_backup_proof_interval_seconds",
    "zetcd_auth_bcrypt_seconds",
    *OF_FULL_STORES,
}

#: These metrics have no series in this test, either because their labels describe a failure or because nothing reports
#: them.
WITHOUT_SERIES = {
    *OF_STANDBYS,
    *OF_FULL_STORES,
    "etcd_debugging_server_alarms",
    "etcd_server_learner_promote_failures",
    "zetcd_archive_lag_seconds",
    *OF_ARCHIVES,
    "zetcd_backup_failing_tasks",
    "zetcd_backup_proof_interval_seconds",
    "zetcd_audit_lines_total",
    "zetcd_certificate_expiry_time_seconds",
    "zetcd_certificate_info",
    "zetcd_certificate_chain_info",
    "zetcd_encryption_members_without_key",
}

Samples = dict[str, float]


def scrape(client: HttpClient) -> Samples:
    status, kind, body = client.get("/metrics")
    assert (status, kind) == (200, "text/plain; version=0.0.4; charset=utf-8")
    samples: Samples = {}
    for line in body.decode().splitlines():
        if not line.startswith("#"):
            match = _SAMPLE.fullmatch(line)
            assert match, line
            samples[match[1] + (match[2] or "")] = float(match[3])
    return samples


def total(samples: Samples, name: str) -> float:
    """Return the sum of a metric across all labels. For a histogram, return the number of observations."""
    if DEFINITIONS[name].kind is MetricType.HISTOGRAM:
        name += "_count"
    return sum(value for key, value in samples.items() if key.partition("{")[0] == name)


def move_everything(grpc: EtcdClient, http: HttpClient) -> None:
    put(grpc, b"metrics/a", b"1")
    put(grpc, b"metrics/b", b"1")
    get(grpc, b"metrics/a")
    grpc.call("KV.DeleteRange", pb.DeleteRangeRequest(key=b"metrics/b"), pb.DeleteRangeResponse)
    operation = pb.RequestOp(request_put=pb.PutRequest(key=b"metrics/a", value=b"2"))
    done = grpc.call("KV.Txn", pb.TxnRequest(success=[operation]), pb.TxnResponse)
    grpc.call(
        "KV.Compact",
        pb.CompactionRequest(revision=done.header.revision, physical=True),
        pb.CompactionResponse,
    )
    grpc.call("Maintenance.Defragment", pb.DefragmentRequest(), pb.DefragmentResponse)
    granted = [
        grpc.call("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=ttl), pb.LeaseGrantResponse).ID
        for ttl in (60, 1)
    ]
    keep_alive = pb.LeaseKeepAliveRequest(ID=granted[0])
    list(grpc.stream("Lease.LeaseKeepAlive", iter([keep_alive]), pb.LeaseKeepAliveResponse))
    grpc.call("Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=granted[0]), pb.LeaseRevokeResponse)
    user = pb.AuthUserAddRequest(name="metrics", password="x")
    grpc.call("Auth.UserAdd", user, pb.AuthUserAddResponse)
    grpc.call(
        "Auth.UserDelete", pb.AuthUserDeleteRequest(name="metrics"), pb.AuthUserDeleteResponse
    )
    assert http.get("/health")[0] == 200
    assert http.get("/readyz")[0] == 200


def test_every_metric_moves(etcd_cluster: Cluster) -> None:
    port = etcd_cluster.leader().client_port
    http, grpc = HttpClient(port), EtcdClient(f"127.0.0.1:{port}")
    with http.lines("/v3/watch", {"create_request": {"key": b64(b"metrics/a")}}) as lines:
        assert next(lines)["result"]["created"]
        move_everything(grpc, http)

        def still() -> set[str]:
            samples = scrape(http)
            return {name for name in DEFINITIONS if not total(samples, name)} - OF_TROUBLE

        # Metrics are only reported periodically, and the lease needs time to expire.
        wait_until(lambda: not still(), "every metric has moved")
    names = {name.partition("{")[0] for name in scrape(http)}
    for name in OF_TROUBLE - WITHOUT_SERIES:
        suffix = "_count" if DEFINITIONS[name].kind is MetricType.HISTOGRAM else ""
        assert name + suffix in names, name
    http.close()
    grpc.close()


def test_counters_count(etcd_cluster: Cluster) -> None:
    follower = etcd_cluster.followers()[0]
    http, grpc = HttpClient(follower.client_port), EtcdClient(f"127.0.0.1:{follower.client_port}")
    # Wait for earlier activity to appear in the metrics, which can take up to half a second.
    revision = put(grpc, b"metrics/before", b"1").header.revision
    wait_until(
        lambda: scrape(http)["etcd_debugging_mvcc_current_revision"] >= revision, "it is reported"
    )
    before = scrape(http)
    for number in range(25):
        put(grpc, b"metrics/c%d" % number, b"1")

    def grown(name: str, labels: str = "") -> float:
        return scrape(http).get(name + labels, 0) - before.get(name + labels, 0)

    def by(name: str, count: float, labels: str = "") -> Callable[[], bool]:
        return lambda: grown(name, labels) == count

    wait_until(by("etcd_mvcc_put_total", 25), "puts are counted")
    wait_until(by("etcd_debugging_mvcc_current_revision", 25), "revisions are shown")
    method = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}'
    labels, handled = "{" + method, '{grpc_code="OK",' + method
    # The gateway reports its metrics independently, so the increase may include an earlier call.
    wait_until(lambda: grown("grpc_server_started_total", labels) >= 25, "calls are counted")
    wait_until(lambda: grown("grpc_server_handled_total", handled) >= 25, "so are their ends")
    never = '{grpc_code="DataLoss",' + method
    assert scrape(http)["grpc_server_handled_total" + never] == 0
    assert scrape(http)["etcd_server_is_leader"] == 0
    assert scrape(http)["etcd_server_has_leader"] == 1
    http.close()
    grpc.close()
