"""The names, types, labels and buckets of all metrics. They match etcd's wherever etcd has the same metric."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final


class MetricType(Enum):
    """A Prometheus metric type."""

    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class MetricDefinition:
    """The definition of a metric."""

    name: str
    kind: MetricType
    help: str
    labels: tuple[str, ...] = ()
    #: The upper bounds of a histogram's buckets, excluding infinity.
    buckets: tuple[float, ...] = ()


def exponential(start: float, factor: float, count: int) -> tuple[float, ...]:
    """Return exponentially growing bucket bounds, rounded to remove floating-point error."""
    return tuple(float(f"{start * factor**power:.6g}") for power in range(count))


def _counter(name: str, text: str, *labels: str) -> MetricDefinition:
    return MetricDefinition(name, MetricType.COUNTER, text, labels)


def _gauge(name: str, text: str, *labels: str) -> MetricDefinition:
    return MetricDefinition(name, MetricType.GAUGE, text, labels)


def _histogram(name: str, text: str, buckets: tuple[float, ...], *labels: str) -> MetricDefinition:
    return MetricDefinition(name, MetricType.HISTOGRAM, text, labels, buckets)


_DISK: Final = exponential(0.001, 2, 14)
_ROUND_TRIP: Final = exponential(0.0001, 2, 16)
#: The default buckets of the Prometheus client libraries, which etcd also uses.
_DEFAULT_BUCKETS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
_APPLY: Final = exponential(0.0001, 2, 20)
_APPLIED: Final = ("version", "op", "success")
_CLIENT: Final = ("type", "client_api_version")
_GRPC: Final = ("grpc_type", "grpc_service", "grpc_method")

# fmt: off
_PEERS: Final = (
    _gauge("etcd_server_has_leader", "1 if this member has a leader, otherwise 0."),
    _gauge("etcd_server_is_leader", "1 if this member is the leader, otherwise 0."),
    _gauge("etcd_server_is_learner", "1 if this member is a learner (a non-voting member), otherwise 0."),
    _counter("etcd_server_leader_changes_seen_total", "Number of leader changes seen by this member."),
    _counter("etcd_server_heartbeat_send_failures_total",
        "Number of heartbeats that could not be sent because the peer was disconnected or its queue was full."),
    _counter("etcd_server_read_indexes_failed_total",
        "Number of read index requests that failed, for example because there was no leader."),
    _gauge("etcd_network_active_peers", "1 if the peer has been active recently, otherwise 0.", "Local", "Remote"),
    _gauge("etcd_network_known_peers", "Always 1, with one series per member, including this one.", "Local", "Remote"),
    _counter("etcd_network_peer_sent_bytes_total", "Total bytes of Raft messages sent to each peer.", "To"),
    _counter("etcd_network_peer_received_bytes_total", "Total bytes of Raft messages received from each peer.", "From"),
    _counter("etcd_network_peer_sent_failures_total",
        "Number of messages that could not be sent because the peer was disconnected or its queue was full.", "To"),
    _histogram("etcd_network_peer_round_trip_time_seconds", "Round-trip time to each peer.", _ROUND_TRIP, "To"),
    _counter("etcd_server_learner_promote_successes",
        "Number of successful learner promotions while this member was the leader."),
    _counter("etcd_server_learner_promote_failures",
        "Number of learner promotions rejected while this member was the leader.", "Reason"),
    _counter("etcd_server_slow_read_indexes_total", "Number of read index requests that a gateway had to retry."),
    _histogram("zetcd_raft_tick_lateness_seconds", "How late each Raft clock tick fired.", exponential(0.0005, 2, 14)),
    _gauge("zetcd_raft_fit_to_lead",
        "1 if this member's disk and apply actor are fast enough for it to act as leader, otherwise 0."),
)
_LOG: Final = (
    _gauge("etcd_server_proposals_committed_total", "Index of the last entry known to be committed."),
    _histogram("etcd_disk_wal_fsync_duration_seconds", "Latency of fdatasync calls on the write-ahead log.", _DISK),
    _histogram("etcd_disk_wal_write_duration_seconds", "Latency of WAL writes, excluding fdatasync.", _DISK),
    _gauge("etcd_disk_wal_write_bytes_total", "Total bytes written to the write-ahead log."),
    _gauge("zetcd_archive_lag_seconds",
        "How long a change has been waiting to be archived by zetcd backup run. Not reported without an archive."),
    _gauge("zetcd_backup_proved_time_seconds",
        "Unix time at which a test restore last matched the cluster, or 0 if none has run or the latest one failed.",
        "cluster"),
    _gauge("zetcd_backup_proof_interval_seconds",
        "How often a test restore is due: every 90 days if it needs the recovery file, and otherwise every 3 days.",
        "cluster"),
    _gauge("zetcd_backup_proved_revision", "Revision verified by the last test restore.", "cluster"),
    _gauge("zetcd_backup_window_start_time_seconds",
        "Start of the continuous point-in-time restore window as a Unix time, or 0 if unknown.", "cluster"),
    _gauge("zetcd_backup_gaps", "Number of gaps in the archive.", "cluster"),
    _gauge("zetcd_backup_failing_tasks",
        "Number of zetcd backup run tasks (listing, base backup, proof, prune) whose last attempt failed.", "cluster"),
    _histogram("zetcd_wal_batch_entries", "Number of entries per WAL write.", exponential(1, 2, 13)),
)
_STORE: Final = (
    _gauge("etcd_server_proposals_applied_total", "Index of the last entry that this member has applied."),
    _counter("etcd_server_slow_apply_total",
        "Number of batches that took longer than warning-apply-duration to apply."),
    _gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the store file, in bytes."),
    _gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Space in use within the store file, in bytes."),
    _counter("etcd_mvcc_put_total", "Total number of puts."),
    _counter("etcd_mvcc_delete_total", "Total number of keys deleted."),
    _counter("etcd_mvcc_txn_total", "Total number of transactions executed."),
    _gauge("etcd_debugging_mvcc_keys_total",
        "Number of keys in the store. Not reported until the keys have been counted."),
    _gauge("etcd_mvcc_db_open_read_transactions", "Number of open read transactions across all processes."),
    _histogram("etcd_disk_backend_defrag_duration_seconds",
        "Time taken to defragment the store.", exponential(0.1, 2, 13)),
    _gauge("etcd_disk_defrag_inflight", "1 while the store is being defragmented, otherwise 0."),
    _histogram("etcd_server_apply_duration_seconds",
        "Time taken to apply a request, averaged over its batch.", _APPLY, *_APPLIED),
    _gauge("etcd_debugging_mvcc_current_revision", "Current revision of the store."),
    _gauge("etcd_debugging_mvcc_compact_revision", "Revision of the last compaction."),
    _counter("etcd_debugging_mvcc_db_compaction_keys_total", "Number of old key versions removed by compaction."),
    _gauge("etcd_debugging_server_alarms", "Always 1, with one series per active alarm.", "server_id", "alarm_type"),
    _histogram("etcd_disk_backend_commit_duration_seconds",
        "Latency of LMDB commits, which do not sync to disk.", _DISK),
    _counter("etcd_mvcc_range_total", "Number of range requests served, excluding those in transactions."),
    _histogram("etcd_debugging_snap_save_total_duration_seconds", "Time taken to write a checkpoint.", _DISK),
    _gauge("etcd_server_quota_backend_bytes", "Storage quota, in bytes."),
    _histogram("zetcd_apply_batch_duration_seconds",
        "Time taken to apply a batch of entries.", exponential(0.0001, 2, 16)),
    _histogram(
        "zetcd_apply_slice_duration_seconds",
        "CPU time used per slice of a background task. Writes may be blocked until the slice finishes.",
        exponential(0.0001, 2, 16),
        "task",
    ),
    _gauge("zetcd_apply_long_entry_seconds", "Time spent so far applying the current long-running log entry."),
    _gauge("zetcd_store_in_memory", "1 if the store is in memory, 0 if it is on disk."),
    _gauge("zetcd_store_memory_budget_bytes", "Maximum size at which the store can be kept in memory."),
    _gauge("zetcd_store_live_bytes",
        "Space used by live keys. Reported while the store is nearly full or growing fast."),
    _gauge("zetcd_members_compared_time_seconds",
        "Unix time at which all members' stores were last verified to match."),
    _gauge("zetcd_store_full_seconds",
        "Estimated time until the store reaches its quota. Reported only if this is expected within hours."),
    _gauge("zetcd_store_growth_bytes_per_second",
        "Growth rate of live keys and of history, used to estimate zetcd_store_full_seconds.", "part"),
    _counter("zetcd_fences_total",
        "Number of fences applied. Native clients use fences to stop unacknowledged writes from being applied later."),
    _counter("zetcd_fenced_writes_total",
        "Number of writes discarded because they were, or might have been, fenced by the client."),
    _counter("zetcd_copies_given_up_total",
        "Number of failed attempts to copy the store. The usual cause is insufficient disk space.", "kind"),
    _counter("zetcd_scrub_findings_total",
        "Number of times scrubbing has found damage in the store, checkpoints or log.", "part"),
    _gauge("zetcd_scrub_last_round_time_seconds",
        "Unix time at which the last error-free scrub started, or 0 if there has not been one.", "part"),
    _gauge("zetcd_scrub_progress_ratio", "Progress of the current scrub, from 0 to 1.", "part"),
)
_LEASES_AND_WATCHES: Final = (
    _counter("etcd_debugging_lease_granted_total", "Total number of leases granted."),
    _counter("etcd_debugging_lease_revoked_total", "Total number of leases revoked, including expired leases."),
    _counter("etcd_debugging_lease_renewed_total", "Total number of lease renewals. Counted only on the leader."),
    _counter("etcd_debugging_server_lease_expired_total", "Total number of expired leases."),
    _gauge("etcd_debugging_mvcc_watcher_total", "Number of active watchers."),
    _gauge("etcd_debugging_mvcc_watch_stream_total", "Number of open watch streams."),
    _gauge("etcd_debugging_mvcc_slow_watcher_total", "Number of watchers lagging behind the current revision."),
    _gauge("zetcd_watch_budget_used_ratio",
        "Used part of the fullest gateway's budget for unread watch responses, or 0 if there is no budget."),
)
_CLIENTS: Final = (
    _gauge("etcd_server_proposals_pending", "Number of proposals waiting for a result."),
    _counter("etcd_server_proposals_failed_total",
        "Number of writes that consensus refused or whose outcome is unknown."),
    _counter("etcd_network_client_grpc_received_bytes_total", "Total bytes received from gRPC clients."),
    _counter("etcd_network_client_grpc_sent_bytes_total", "Total bytes sent to gRPC clients."),
    _counter("etcd_server_client_requests_total",
        "Number of client requests, by type and client API version.", *_CLIENT),
    _counter("grpc_server_started_total", "Total number of RPCs started.", *_GRPC),
    _counter("grpc_server_handled_total", "Total number of RPCs completed, by status code.", *_GRPC, "grpc_code"),
    _histogram("grpc_server_handling_seconds", "RPC latency. Requires metrics = extensive.", _DEFAULT_BUCKETS, *_GRPC),
    _counter("grpc_server_msg_received_total", "Total number of gRPC messages received.", *_GRPC),
    _counter("grpc_server_msg_sent_total", "Total number of gRPC messages sent.", *_GRPC),
    _counter("etcd_server_health_success", "Number of successful health checks."),
    _counter("etcd_server_health_failures", "Number of failed health checks."),
    _gauge("etcd_server_healthcheck", "1 if the last run of a health check succeeded, otherwise 0.", "type", "name"),
    _counter("etcd_server_healthchecks_total",
        "Number of times each health check has run, by result.", "type", "name", "status"),
    _counter("zetcd_contained_errors_total", "Number of unexpected errors that aborted a single connection or call."),
    _counter("zetcd_gateway_refusals_total",
        "Number of calls and connections terminated because a gateway reached a capacity limit.", "limit"),
    _gauge("zetcd_gateway_connections", "Number of open client connections.", "protocol"),
    _counter("zetcd_gateway_batches_total",
        "Number of proposals sent to the raft actor. Each contains a batch of requests."),
    _histogram("zetcd_gateway_call_seconds",
        "Duration of reads, large reads and writes, estimated from a sample.", exponential(0.0005, 1.5, 26), "kind"),
    _counter("zetcd_gateway_queue_seconds_total", "Time for which the first request of each batch was queued."),
    _counter("zetcd_gateway_read_rounds_total",
        "Number of linearizable read rounds. Each round serves all pending reads."),
    _counter("zetcd_gateway_repeated_writes_total",
        "Number of writes that were proposed again because they were lost with a leader."),
)
_SECURITY: Final = (
    _gauge("etcd_debugging_auth_revision",
        "Current auth revision, which increases with every change to users, roles or permissions."),
    _gauge(
        "zetcd_certificate_chain_info",
        "Digests of a certificate's top-level issuer, its trust anchors, and all trusted CAs.",
        "listener", "file", "issuer", "anchors", "trusted",
    ),
    _gauge("zetcd_certificate_expiry_time_seconds",
        "Unix time at which each active certificate expires.", "listener", "file"),
    _gauge("zetcd_certificate_info",
        "One series per certificate in use, for up to 16 certificates per file.", "listener", "file", "sha256"),
    _gauge("zetcd_encryption_members_without_key",
        "Number of members that are missing the encryption key. The log cannot be encrypted until this is 0."),
    _counter("zetcd_auth_logins_total", "Number of password logins, by result.", "result"),
    _histogram("zetcd_auth_bcrypt_seconds", "Time taken to verify or hash a password.", exponential(0.01, 2, 12)),
    _counter("zetcd_limits_refused_total",
        "Number of requests and watches rejected by a gateway for exceeding a limit."),
    _counter("zetcd_audit_lines_total", "Number of audit log lines, by result (written, lost or omitted).", "result"),
)
_MEMBER: Final = (
    _gauge("etcd_server_version", "Always 1, labeled with the etcd API version.", "server_version"),
    _gauge("etcd_cluster_version", "Always 1, labeled with the cluster version.", "cluster_version"),
    _gauge("etcd_server_id", "Always 1, labeled with this member's id.", "server_id"),
    _gauge("os_fd_limit", "Maximum number of open file descriptors per process."),
    _gauge("os_fd_used", "Number of open file descriptors across all of the node's processes."),
    _counter("process_cpu_seconds_total", "Total CPU time used by all of the node's processes."),
    _gauge("process_resident_memory_bytes",
        "Resident memory used by the node. Pages shared between its processes are counted once."),
    _gauge("process_open_fds", "Number of open file descriptors across all of the node's processes."),
    _gauge("process_max_fds", "Maximum number of open file descriptors per process."),
    _gauge("process_start_time_seconds", "Unix time at which the node started."),
    _gauge("zetcd_build_info", "Always 1, labeled with the zetcd version.", "version"),
    _gauge("zetcd_cluster_status",
        "Cluster status as seen by this member: 1 for the current status and 0 for all others.", "status"),
    _gauge("zetcd_cluster_writable", "1 if this member believes that the cluster can accept writes, otherwise 0."),
    _gauge("zetcd_cluster_failures_tolerated",
        "Number of additional voting members that can fail while the cluster still accepts writes."),
    _gauge("zetcd_cluster_members", "Number of members in each state, as seen by this member.", "state"),
    _gauge("zetcd_standby_phase",
        "1 for the standby's current phase (open, held or abandoned). Not reported on a primary.", "phase"),
    _gauge("zetcd_standby_following",
        "1 if the standby is replicating from the source, otherwise 0. Not reported on a primary."),
    _gauge("zetcd_standby_lag_seconds",
        "How long a change on the source has been waiting to be replicated. Not reported on a primary."),
    _counter("zetcd_damage_found_total", "Number of times file damage was detected or suspected.", "part"),
    _gauge("zetcd_repairing",
        "1 while this member is out of service to repair the labeled part of its data, otherwise 0.", "part"),
    _gauge("zetcd_repairs_last_day",
        "Number of repairs completed on this member in the last 24 hours. Persists across restarts."),
    _counter("zetcd_actor_cpu_seconds_total", "Total CPU time used by each actor.", "actor"),
    _gauge("zetcd_actor_resident_memory_bytes", "Resident memory used by each actor.", "actor"),
    _gauge("zetcd_actor_open_fds", "Number of open file descriptors in each actor.", "actor"),
    _gauge("zetcd_actor_ready", "1 if the actor is ready, otherwise 0.", "actor"),
    _counter("zetcd_actor_restarts_total", "Number of times each actor has been restarted.", "actor"),
    _counter("zetcd_log_lines_dropped_total", "Number of log lines dropped because an output was blocked or too slow."),
)
# fmt: on

#: The metrics under each heading of the reference page.
GROUPS: Final = {
    "Leadership and peers": _PEERS,
    "Log": _LOG,
    "Store": _STORE,
    "Leases and watches": _LEASES_AND_WATCHES,
    "Clients": _CLIENTS,
    "Security": _SECURITY,
    "Member and processes": _MEMBER,
}
#: All metric definitions, keyed by name and in export order.
DEFINITIONS: Final = dict(sorted((each.name, each) for group in GROUPS.values() for each in group))
