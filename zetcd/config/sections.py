"""Defines the per-actor settings, including all queue, batch and retry limits.

Each setting documents its unit and the rationale for its default. `Seconds` values are written as plain numbers if the
key ends in ``-seconds``, and as strings such as ``"5m"`` if etcd has a duration setting with the same name.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from zetcd.config.rules import setting

KIB: Final = 1024
MIB: Final = 1024 * KIB
GIB: Final = 1024 * MIB


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftConfig:
    """``[raft]``: consensus settings. All in-memory data is limited by both message count and size."""

    #: Number of Raft clock ticks per heartbeat interval. With more ticks, the members' randomized election timeouts are
    #: less likely to coincide.
    ticks_per_heartbeat: int = setting(5, "Raft clock resolution", low=1, high=100)
    #: Maximum total size, in bytes, of the entries in a single append message to a peer (etcd: 1 MiB).
    append_bytes_max: int = setting(1 * MIB, "bytes", low=4 * KIB, high=16 * MIB, shared=True)
    #: Maximum number of in-flight append messages per peer (etcd: 512). Messages that the peer has received but not yet
    #: written to disk count only toward ``inflight-bytes-max``.
    inflight_messages_max: int = setting(8192, "messages", low=1, high=65_536, shared=True)
    #: Maximum total size, in bytes, of in-flight entries per peer. A follower with a stalled disk continues to serve
    #: requests until twice this amount is waiting to be written.
    inflight_bytes_max: int = setting(64 * MIB, "bytes", low=64 * KIB, high=1 * GIB, shared=True)
    #: Maximum total size, in bytes, of uncommitted entries. New writes are blocked while this limit is exceeded.
    uncommitted_bytes_max: int = setting(64 * MIB, "bytes", low=1 * MIB, high=4 * GIB, shared=True)
    #: Maximum total size, in bytes, of the entries waiting to be written to the leader's own disk. If this limit is
    #: exceeded, the leader transfers leadership.
    unstable_bytes_max: int = setting(64 * MIB, "bytes", low=1 * MIB, high=4 * GIB, shared=True)
    #: Like ``unstable-bytes-max``, but limits the number of pending disk writes. Once 1,024 writes are pending,
    #: additional entries are combined into 1 MiB writes.
    unstable_writes_max: int = setting(8192, "writes", low=16, high=16_384, shared=True)
    #: How long a write to the leader's own disk may remain pending before the leader transfers leadership. In the
    #: meantime, the leader relies on its followers' disks to commit entries, so clients are not delayed.
    unstable_seconds_max: float = setting(
        10.0, "s; twice the maximum tolerated fdatasync latency", low=0.5, high=600, shared=True
    )
    #: This member's leadership priority. The leader transfers leadership to a higher-priority member once that member
    #: has stayed up to date for ten election timeouts. Priorities do not affect elections, and a member with a stalled
    #: disk does not serve as leader regardless of its priority.
    leader_priority: int = setting(
        0, "the highest-priority member is preferred as leader", low=0, high=100
    )
    #: Maximum size, in bytes, of the in-memory cache of persisted entries, which is used for followers that are
    #: slightly behind. Older entries are read from disk.
    log_tail_bytes_max: int = setting(64 * MIB, "bytes", low=0, high=4 * GIB, shared=True)
    #: Maximum total size, in bytes, of the entries sent to the apply actor at one time. This limit keeps the actor
    #: responsive.
    apply_bytes_max: int = setting(4 * MIB, "bytes", low=64 * KIB, high=64 * MIB, shared=True)
    #: Maximum total size, in bytes, of the entries that have been sent to the apply actor but not yet applied. A
    #: member with less than 768 MiB of memory uses at most 8 MiB, or ``apply-bytes-max`` if that is larger.
    applying_bytes_max: int = setting(32 * MIB, "bytes", low=64 * KIB, high=1 * GIB, shared=True)
    #: Maximum number of linearizable read rounds that can be waiting for confirmation from a quorum.
    reads_waiting_max: int = setting(4096, "read rounds", low=1, high=1_000_000, shared=True)
    #: Maximum number of messages handled per event loop iteration. This limits how long a heartbeat can be delayed.
    messages_per_turn_max: int = setting(256, "messages", low=1, high=65_536, shared=True)
    #: Maximum size of a frame sent between peers. It must be large enough to hold ``append-bytes-max`` plus one
    #: additional entry.
    peer_frame_bytes_max: int = setting(
        16 * MIB, "bytes", low=64 * KIB, high=256 * MIB, shared=True
    )
    #: How long, in seconds, an initial member without a log will wait to be contacted by a running cluster before
    #: bootstrapping a new one. This allows a member that has lost its disk to rejoin its cluster. A longer wait is
    #: safer but delays the first startup. If the peers are on other hosts, the wait is extended by one second plus two
    #: election timeouts. Set to 0 to disable the wait.
    founding_wait: float = setting(0.5, "s", low=0, high=3600, unit="seconds")
    #: Deadline for bootstrapping a new cluster, such as ``2027-01-31T00:00:00Z``. After this time, a member that has no
    #: log can only join an existing cluster, as if ``initial-cluster-state = "existing"`` were set. If empty, there is
    #: no deadline.
    founding_until: str = setting("")
    #: Nice value of the raft and peer-tls processes. A negative value raises their scheduling priority, if the system
    #: permits.
    nice: int = setting(-5, "niceness", low=-20, high=19)

    def is_founding_over(self) -> bool:
        """Return whether ``founding-until`` has passed."""
        until = self.founding_until
        return bool(until) and datetime.fromisoformat(until) <= datetime.now(UTC)


@dataclass(frozen=True, slots=True, kw_only=True)
class WalConfig:
    """``[wal]``: write-ahead log settings."""

    #: Size of each preallocated log segment (etcd: 64 MB).
    segment_bytes: int = setting(64 * MIB, "bytes", low=64 * KIB, high=1 * GIB)
    #: Maximum number of bytes written per batch (one pwrite and one fdatasync). All entries that arrive during a slow
    #: fdatasync must fit in the next batch, or the log will never catch up. A member with less than 768 MiB of memory
    #: uses at most 8 MiB.
    batch_bytes_max: int = setting(32 * MIB, "bytes", low=64 * KIB, high=64 * MIB)
    #: Maximum total size, in bytes, of the entries returned to the raft actor by a single log read.
    read_bytes_max: int = setting(1 * MIB, "bytes", low=4 * KIB, high=64 * MIB)
    #: Artificial delay, in milliseconds, added to each fdatasync. Intended only for simulating slow disks in tests.
    test_fdatasync_delay_ms: int = setting(0, "ms", low=0, high=60_000, unit="milliseconds")
    #: How long after startup the artificial fdatasync delay takes effect. This gives the member time to win an election
    #: first.
    test_fdatasync_delay_after: float = setting(
        0.0, "only for simulating slow disks in tests", low=0, high=3600, is_duration=True
    )
    #: Path to a file containing the artificial fdatasync delay in milliseconds. The file is read before each fdatasync,
    #: and no delay is added if it does not exist. Tests use this to change the disk speed of a running member.
    test_fdatasync_delay_file: str = setting("")


@dataclass(frozen=True, slots=True, kw_only=True)
class ApplyConfig:
    """``[apply]``: state machine and lease settings."""

    #: Location of the store while the member is running. ``auto`` keeps the store in memory as long as it fits, so that
    #: a slow disk does not delay requests. It normally uses the roomier of systemd's runtime directory and
    #: ``/dev/shm``. An absolute path behaves like ``auto`` but uses the specified directory, which must be on a
    #: tmpfs. ``disk`` always keeps the store in the data directory.
    store_location: str = setting("auto")
    #: Maximum number of log entries executed in one LMDB transaction.
    batch_entries_max: int = setting(256, "entries", low=1, high=10_000)
    #: Extra address space to reserve for the store. The total reservation is eight times the quota plus this value,
    #: with a minimum of 256 GiB.
    map_headroom_bytes: int = setting(1 * GIB, "bytes", low=16 * MIB, high=1024 * GIB)
    #: Maximum number of committed entries waiting to be applied (etcd: 5000). New writes are blocked while this limit
    #: is exceeded.
    lag_entries_max: int = setting(5000, "entries", low=1, high=1_000_000)
    #: How often remaining lease TTLs are written to the log (etcd: 5 minutes).
    lease_checkpoint_interval: float = setting(
        300.0,
        "a new leader restores TTLs from the latest lease checkpoint",
        low=0.1,
        high=86_400,
        is_duration=True,
    )
    #: Maximum number of leases in one lease checkpoint (etcd: 1000).
    lease_checkpoint_leases_max: int = setting(1000, "leases", low=1, high=100_000)
    #: Maximum number of expired leases revoked per second (etcd: 1000). This limit prevents revocations from starving
    #: other writes.
    lease_revokes_per_second_max: int = setting(1000, "leases/s", low=1, high=1_000_000)
    #: How often the leader checks for expired leases (etcd: 500 ms).
    lease_expiry_interval: float = setting(
        0.5, "maximum delay in detecting an expired lease", low=0.01, high=60, is_duration=True
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchConfig:
    """``[watch]``: event delivery settings. A slow client does not delay other clients."""

    #: Maximum flow-control credit that a client may have outstanding on one stream, in messages.
    credit_messages_max: int = setting(65_536, "messages", low=1, high=1 << 30, shared=True)
    #: Maximum flow-control credit that a client may have outstanding on one stream, in bytes.
    credit_bytes_max: int = setting(64 * MIB, "bytes", low=64 * KIB, high=4 * GIB, shared=True)
    #: Maximum number of unsynced watchers to process per catch-up round (etcd: 512).
    sync_watchers_max: int = setting(512, "watchers", low=1, high=100_000, shared=True)
    #: Maximum number of revisions to read per catch-up round for unsynced watchers (etcd: 1000).
    sync_revisions_max: int = setting(1000, "revisions", low=1, high=100_000, shared=True)
    #: Delay between catch-up rounds for unsynced watchers (etcd: 100 ms).
    sync_interval: float = setting(0.1, "pause", low=0.001, high=10, is_duration=True)
    #: Delay before retrying event delivery to a blocked stream (etcd: 10 ms).
    victim_retry_interval: float = setting(0.01, "pause", low=0.001, high=10, is_duration=True)
    #: Maximum size, in bytes, of the events from one revision that are sent in a single response. etcd's Go client and
    #: zetcd's clients get larger revisions in fragments, which they reassemble. Other clients that did not ask for
    #: fragments get up to 128 MiB or a sixteenth of the memory, or this size if it is larger. Beyond that, Go programs
    #: get fragments, and the rest an error.
    response_bytes_max: int = setting(32 * MIB, "bytes", low=64 * KIB, high=2 * GIB, shared=True)
    #: Maximum total size, in bytes, of the events queued for each gateway.
    queue_bytes_max: int = setting(64 * MIB, "bytes", low=1 * MIB, high=4 * GIB, shared=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayConfig:
    """``[gateway]``: settings for serving clients over the native protocol and the etcd API."""

    #: Number of gateway processes for the native protocol. Set to 0 to disable the protocol. Running more than one
    #: process only helps if the machine has idle cores.
    native_processes: int = setting(1, "processes", low=0, high=16)
    #: Number of gateway processes for the etcd API, all of which share the same port. Set to 0 to disable the API.
    etcd_processes: int = setting(1, "processes", low=0, high=16)
    #: Maximum number of requests in one proposal.
    batch_requests_max: int = setting(256, "requests", low=1, high=10_000, shared=True)
    #: Maximum total size, in bytes, of the requests in one proposal. A request that exceeds this size is proposed on
    #: its own.
    batch_bytes_max: int = setting(1 * MIB, "bytes", low=4 * KIB, high=16 * MIB, shared=True)
    #: Maximum number of in-flight proposals. When this limit is reached, new requests are queued and combined into
    #: larger batches. While rounds are slow, further small proposals are spread over each round, unless this is 1.
    batches_inflight_max: int = setting(4, "proposals", low=1, high=1024, shared=True)
    #: Maximum number of concurrent connections, counted separately for gRPC and HTTP. Each connection uses 4 to 10 kB
    #: of memory, not including its socket.
    connections_max: int = setting(100_000, "connections", low=1, high=10_000_000, shared=True)
    #: Maximum number of open gRPC calls across all connections. While this limit is exceeded, connections that are
    #: using more than their fair share cannot start new calls.
    streams_max: int = setting(1_000_000, "calls", low=1, high=100_000_000, shared=True)
    #: Maximum memory used by etcd API requests that are waiting to be processed. When usage reaches one eighth of this
    #: limit, gRPC clients are slowed down by flow control. While the limit is exceeded, requests are rejected on
    #: connections that are using more than their fair share.
    request_memory_bytes_max: int = setting(
        1 * GIB, "bytes", low=8 * MIB, high=1024 * GIB, shared=True
    )
    #: Maximum number of concurrent native sessions. Each session uses about 30 kB of memory.
    sessions_max: int = setting(10_000, "sessions", low=1, high=1_000_000, shared=True)
    #: Maximum number of requests in progress. Requests beyond this limit are queued in the etcd API gateway or in the
    #: native client.
    pending_requests_max: int = setting(20_000, "requests", low=1, high=1_000_000, shared=True)
    #: Maximum number of requests in progress per session.
    session_requests_max: int = setting(4096, "requests", low=1, high=1_000_000, shared=True)
    #: Maximum number of watches per native session or etcd API stream. Note that etcd's Go client uses a single stream
    #: for all of its watches.
    session_watches_max: int = setting(500_000, "watches", low=1, high=100_000_000, shared=True)
    #: Maximum number of watches per gateway, across all sessions. Each watch uses about 3 kB of memory.
    watches_max: int = setting(1_000_000, "watches", low=1, high=100_000_000, shared=True)
    #: Maximum size of a frame received from a client. It must be large enough to hold the largest request allowed by
    #: ``max-request-bytes``.
    frame_bytes_max: int = setting(2 * MIB, "bytes", low=4 * KIB, high=64 * MIB, shared=True)
    #: Request timeout. If 0, the timeout is 5 seconds plus twice ``election-timeout``, as in etcd.
    request_timeout: float = setting(
        0.0, "0 = same timeout as etcd", low=0, high=3600, is_duration=True
    )
    #: How long a connection may be idle before the client or server sends a ping.
    ping_interval: float = setting(2.0, "liveness", low=0.05, high=600, is_duration=True)
    #: Number of ping intervals that may pass without a message before a session is closed.
    dead_after_missed: int = setting(3, "ping intervals", low=1, high=100)
    #: Time allowed for a new connection to complete the ZeroMQ handshake.
    handshake_timeout: float = setting(5.0, "seconds", low=0.05, high=600, is_duration=True)
    #: Size of each fragment of a streamed range response.
    fragment_bytes: int = setting(1 * MIB, "bytes", low=4 * KIB, high=16 * MIB)
    #: Maximum number of live keys that one request may read, compare or delete.
    request_keys_max: int = setting(10_000_000, "keys", low=1, high=1 << 40, shared=True)
    #: Maximum total size, in bytes, of the keys and values returned by a single read. gRPC does not support responses
    #: larger than the default value.
    response_bytes_max: int = setting(2 * GIB, "bytes", low=1 * KIB, high=1024 * GIB, shared=True)
    #: Like ``response-bytes-max``, but for requests that go through the log, such as a delete with ``prev_kv``. These
    #: responses are built entirely in memory. The limit also applies to read-only transactions and to requests that
    #: list leases or the keys attached to a lease.
    write_response_bytes_max: int = setting(
        1 * GIB, "bytes", low=1 * KIB, high=2 * GIB, shared=True
    )
    #: Maximum memory used to sort the results of a single read. Larger results are sorted in multiple passes. When the
    #: combined memory usage of a gateway's reads reaches half of this limit, all but the largest read are paused.
    read_memory_bytes_max: int = setting(
        256 * MIB, "bytes", low=64 * KIB, high=2 * GIB, shared=True
    )
    #: Maximum nesting depth of transactions.
    txn_depth_max: int = setting(32, "levels", low=1, high=64, shared=True)
    #: How long to wait for a response to a read index request before retrying (etcd: 500 ms).
    read_retry_interval: float = setting(0.5, "pause", low=0.01, high=60, is_duration=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class SnapshotConfig:
    """``[snapshot]``: settings for checkpoints and snapshot transfers, which are deliberately throttled."""

    #: Minimum number of bytes written to the log between checkpoints, regardless of ``snapshot-count``. The effective
    #: minimum is this value or a quarter of the store size, whichever is larger, so checkpoints write at most four
    #: times as much data as the log.
    log_bytes_min: int = setting(
        64 * MIB,
        "bytes; limits the disk writes caused by checkpoints",
        low=0,
        high=64 * GIB,
        shared=True,
    )
    #: Amount of new log data, in bytes, that triggers a checkpoint even if ``snapshot-count`` has not been reached.
    #: Unless you raise this setting or ``snapshot-count``, a member whose disk has room and is fast or idle does not
    #: wait that long, but only until the log has grown by 64 MiB and by the size of the previous checkpoint.
    log_bytes_max: int = setting(
        1 * GIB, "bytes; limits log replay time", low=64 * KIB, high=1024 * GIB, shared=True
    )
    #: Number of checkpoints to retain. The log is retained back to the oldest checkpoint, so a member can start from an
    #: older checkpoint if the latest one is damaged. If 0, two checkpoints are retained for stores of up to 128 MiB,
    #: and one for larger stores.
    checkpoints_kept: int = setting(0, "files; 0 = automatic, based on store size", low=0, high=100)
    #: Maximum amount of log data, in bytes, retained for a member that is receiving a snapshot. If this limit is
    #: exceeded, the retained entries are deleted and the member will need another snapshot.
    log_held_bytes_max: int = setting(
        4 * GIB, "bytes; limits log growth", low=1 * MIB, high=1024 * GIB, shared=True
    )
    #: Maximum rate at which checkpoints and client-requested snapshots are written. This limit reserves disk bandwidth
    #: for the log.
    write_bytes_per_second: int = setting(64 * MIB, "bytes/s", low=1 * MIB, high=64 * GIB)
    #: Port on which snapshots are served to peers. The host is taken from the first URL in ``listen-peer-urls``. If 0,
    #: the peer port is used.
    port: int = setting(0, "port; 0 = use the peer port", low=0, high=65_535)
    #: Maximum combined rate at which snapshots are sent to peers. This limit reserves network bandwidth for heartbeats.
    send_bytes_per_second: int = setting(64 * MIB, "bytes/s", low=64 * KIB, high=64 * GIB)
    #: Maximum size of a snapshot chunk. Smaller chunks are used on a slow network.
    chunk_bytes: int = setting(1 * MIB, "bytes", low=4 * KIB, high=16 * MIB)
    #: Maximum number of snapshot chunks that a receiver requests in advance. A higher value helps on slow networks but
    #: uses more memory.
    requests_inflight_max: int = setting(8, "requests", low=1, high=64, shared=True)
    #: Maximum number of peers that can fetch a snapshot at the same time.
    receivers_max: int = setting(16, "peers", low=1, high=1024, shared=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupConfig:
    """``[backup]``: member settings for continuous archiving with ``zetcd backup run``."""

    #: Maximum amount of log data, in bytes, that is retained while waiting to be archived. If this limit is exceeded,
    #: the retained entries are deleted, leaving a gap in the archive.
    held_bytes_max: int = setting(
        1 * GIB,
        "bytes; the retained log is read on restart",
        low=1 * MIB,
        high=1024 * GIB,
        shared=True,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class StandbyConfig:
    """``[standby]``: settings for routing a standby's client connections before the cutover."""

    #: Address (``HOST:PORT``) on which the source cluster listens on this machine. Until the cutover, connections to
    #: ``listen-client-urls`` are forwarded unchanged to this address. If empty, the standby handles these connections
    #: itself.
    pass_to: str = setting("")
    #: Additional client URLs for the console and ``zetcdctl``. Connections to these URLs are never forwarded to the
    #: source cluster.
    listen_urls: tuple[str, ...] = setting(())


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditConfig:
    """``[audit]``: settings for the audit log, which records users, operations and keys, but not values."""

    #: Path to the audit log. Each member must use a separate file. If empty, auditing is disabled.
    file: str = setting("")
    #: Size at which the audit log is rotated to ``FILE.1``.
    file_bytes_max: int = setting(100 * MIB, "bytes", low=64 * KIB, high=1024 * GIB)
    #: Number of rotated files to keep.
    files_kept: int = setting(10, "files", low=1, high=1000)
    #: Fraction of successful reads and keep-alives to record in the audit log. All other requests are always recorded.
    read_share: float = setting(0.01, "0 = none, 1 = all", low=0, high=1)
    #: Maximum rate at which each gateway logs rejected requests. This prevents a flood of rejections from pushing older
    #: lines out of the audit log. Unused allowance accumulates for up to 256 seconds. Rejections that exceed the rate
    #: are summarized in a single line.
    refusal_bytes_per_second: int = setting(4 * KIB, "bytes; 0 = no limit", low=0, high=GIB)
    #: If the audit log cannot be written, reject requests that require auditing instead of serving them without an
    #: audit record.
    required: bool = setting(False)


@dataclass(frozen=True, slots=True, kw_only=True)
class SupervisorConfig:
    """``[supervisor]``: settings that control when to restart a failed actor and when to stop the member."""

    #: The member shuts down after this many actor crashes within ``restart-window-seconds``. Crashes that a client can
    #: trigger are not counted. This setting also limits the number of attempts to apply a single log entry.
    restarts_max: int = setting(5, "deaths", low=0, high=1000)
    #: Length of the time window during which crashes count toward ``restarts-max``.
    restart_window_seconds: float = setting(30.0, "s", low=0.1, high=3600)
    #: Delay before an actor's first restart. The delay doubles with each subsequent restart within the restart window.
    restart_pause_seconds: float = setting(0.05, "s", low=0, high=60)
    #: Maximum delay before an actor is restarted.
    restart_pause_seconds_max: float = setting(2.0, "s", low=0, high=600)
    #: How long to wait after SIGTERM before killing any remaining processes. Requests in progress are given just under
    #: half of this time to finish.
    drain_seconds: float = setting(5.0, "s", low=0, high=600)
    #: Startup timeout for actors. The member shuts down if an actor is idle for this long during startup, or uses this
    #: much CPU time without becoming ready.
    start_seconds_max: float = setting(
        300.0,
        "s; recovery may have to read the entire log or copy a checkpoint",
        low=0.5,
        high=86_400,
    )
    #: How long an actor may be unresponsive before it is killed and restarted. An actor is considered unresponsive if
    #: it is neither reporting to the supervisor nor doing any work.
    silent_seconds_max: float = setting(
        5.0, "s; time before an unresponsive actor is restarted", low=1, high=3600
    )
    #: Maximum CPU time that an actor may use without reporting to the supervisor. Long-running tasks are split into
    #: slices, and the actor reports between slices.
    busy_seconds_max: float = setting(
        120.0,
        "s; an actor in an infinite loop is restarted after using this much CPU time",
        low=1,
        high=86_400,
    )
    #: Like ``silent-seconds-max``, but for the wal actor. An actor is never killed while the kernel reports that it is
    #: blocked on disk I/O, no matter how long the I/O takes. A process that was stopped by SIGSTOP is not given any
    #: extra time.
    wal_silent_seconds_max: float = setting(
        30.0, "s; allows extra time for a slow disk", low=1, high=3600
    )
    #: Like ``silent-seconds-max``, but for the snapshot actor, which cannot report to the supervisor while it is
    #: writing a checkpoint to a slow disk. It also applies to the audit actor.
    snapshot_silent_seconds_max: float = setting(
        300.0, "s; allows extra time for a slow disk", low=1, high=3600
    )
    #: Like ``silent-seconds-max``, but for the password actor, which cannot report to the supervisor while it is
    #: hashing a password. Hashing takes less than 0.1 seconds at a ``bcrypt-cost`` of 10, and the time doubles with
    #: each cost increment.
    password_silent_seconds_max: float = setting(
        30.0, "s; allows extra time for slow password hashing", low=1, high=3600
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class TransportSecurity:
    """``[client-transport-security]`` and ``[peer-transport-security]``: TLS settings that use etcd's names.

    The TLS files are reloaded when they change.
    """

    #: Path to this member's certificate chain, in PEM format.
    cert_file: str = setting("")
    #: Path to the private key for ``cert-file``. The key must be in PEM format and must not be password-protected.
    key_file: str = setting("")
    #: Path to the certificate used for outgoing connections to other members. Defaults to ``cert-file``.
    client_cert_file: str = setting("")
    #: Path to the private key for ``client-cert-file``. Defaults to ``key-file``.
    client_key_file: str = setting("")
    #: Require a client certificate for all incoming connections. Needs ``trusted-ca-file``.
    client_cert_auth: bool = setting(False)
    #: Path to the CA certificates, in PEM format, used to verify the remote side's certificate. As in etcd, when this
    #: is set, every incoming connection must present a certificate.
    trusted_ca_file: str = setting("")
    #: Path to the certificate revocation list, in PEM or DER format.
    client_crl_file: str = setting("")
    #: Use a self-signed certificate. This encrypts traffic but does not prove the member's identity.
    auto_tls: bool = setting(False)
    #: Accept only certificates with one of these common names. If empty, any name is accepted.
    allowed_cn: tuple[str, ...] = setting(())
    #: Accept only certificates that are valid for one of these host names. If empty, any name is accepted.
    allowed_hostname: tuple[str, ...] = setting(())
    #: Do not verify that a client certificate matches the connection's source address.
    skip_client_san_verification: bool = setting(False)

    @property
    def requires_certificates(self) -> bool:
        """Return whether incoming TLS connections must present a certificate."""
        return self.client_cert_auth or bool(self.trusted_ca_file)

    @property
    def is_any_set(self) -> bool:
        """Return whether any setting in this section has a non-default value."""
        return self != TransportSecurity()
