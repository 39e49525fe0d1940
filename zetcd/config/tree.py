"""Defines a node's complete configuration, which consists of etcd's settings and one section per actor.

Invariant: a `Config` is immutable. It is read once, validated as a whole, and then passed to the actors.
"""

from __future__ import annotations

import math
import os
from dataclasses import dataclass, field, fields
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID, Ticks
from zetcd.config.membership_id import cluster_id_of, member_id_of
from zetcd.config.rules import Rule, key_of, section_table, setting
from zetcd.config.sections import (
    GIB,
    KIB,
    MIB,
    ApplyConfig,
    AuditConfig,
    BackupConfig,
    GatewayConfig,
    RaftConfig,
    SnapshotConfig,
    StandbyConfig,
    SupervisorConfig,
    TransportSecurity,
    WalConfig,
    WatchConfig,
)
from zetcd.config.toml_text import toml_text
from zetcd.config.urls import is_secure, parse_initial_cluster

#: The quota that applies when ``quota-backend-bytes`` is 0, as in etcd.
QUOTA_BYTES_DEFAULT = 2 * GIB
#: Minimum size of the LMDB map. It reserves only address space, not memory or disk space.
MAP_BYTES_MIN = 256 * GIB
#: LMDB map size as a multiple of the quota. If value sizes change frequently, the file can become fragmented and grow
#: to 3.7 times the quota, because large values require contiguous pages.
_MAP_QUOTAS = 8


class InitialMember(NamedTuple):
    """One of the members that bootstrapped the cluster."""

    id: NodeID
    name: str
    #: The member's peer URLs, sorted.
    peer_urls: tuple[str, ...]


class MemberIdentity(NamedTuple):
    """The identity of a member."""

    cluster_id: int
    member_id: NodeID
    #: The ids and peer URLs of the cluster's members at the time this member joined. Later changes are recorded in the
    #: log.
    peers: tuple[tuple[NodeID, tuple[str, ...]], ...] = ()


class PeerTunnel(NamedTuple):
    """The local proxy that a node's actors use to connect to other members over TLS."""

    #: The port of the SOCKS5 proxy on 127.0.0.1.
    port: int
    #: The proxy password, known only to the node's processes.
    key: str
    #: File descriptor of the listening socket, inherited by all of the node's processes.
    descriptor: int


#: Maximum length of the socket directory path. This leaves room for the socket name within the kernel's 107-byte limit
#: on socket paths.
_PIPE_DIR_BYTES_MAX: Final = 88


@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    """The configuration for a single node.

    Each attribute corresponds to the etcd setting of the same name. `loading.load_config` fills in defaults for empty
    values, but constructing `Config()` directly leaves them empty.
    """

    # --- member ---------------------------------------------------------------------------

    #: Name of this member. The name must appear in ``initial-cluster``.
    name: str = setting("default")
    #: Directory for the member's persistent data. Defaults to ``<name>.zetcd``.
    data_dir: str = setting("")
    #: Directory for the write-ahead log, ideally on a dedicated disk. Defaults to ``<data-dir>/wal``.
    wal_dir: str = setting("")
    #: Path to a file containing the encryption keys for the store, log, checkpoints and backups, with the newest key
    #: first. All members must have the same keys. If empty, encryption at rest is disabled.
    encryption_key_file: str = setting("")
    #: Require encryption at rest, so that values are never written unencrypted. The member refuses to start without
    #: encryption keys, and rejects writes while any member is missing them. Enable this setting on every member.
    encryption_required: bool = setting(False)
    #: Directory for the control sockets. Defaults to ``<data-dir>/run`` if that path is short enough. The sockets that
    #: connect the actors are also created here if the member has no tmpfs directory.
    runtime_dir: str = setting("")
    #: URLs to listen on for peer traffic. Use ``https`` to enable TLS.
    listen_peer_urls: tuple[str, ...] = setting(("tcp://127.0.0.1:2380",))
    #: URLs to listen on for native protocol clients. If etcd API clients need certificates, this port is open only if
    #: the file has a setting for the native protocol, such as this one.
    listen_native_client_urls: tuple[str, ...] = setting(("tcp://127.0.0.1:2382",))
    #: Path to the secret key used to encrypt the native protocol on all native client URLs. Generate the key with
    #: ``zetcd keys``. If empty, native connections are unencrypted.
    native_key_file: str = setting("")
    #: Path to a file listing the public keys and user names of the clients that are allowed to connect when
    #: ``native-key-file`` is set. If empty, any client that knows this member's public key can connect. Both files are
    #: reloaded when they change.
    native_client_keys_file: str = setting("")
    #: Allow non-loopback addresses in ``listen-native-client-urls`` even if ``native-key-file`` is not set. Anyone on
    #: the network can then read and modify passwords and values.
    allow_clear_native_clients: bool = setting(False)
    #: URLs to listen on for etcd API clients. These URLs serve gRPC, JSON, ``/health`` and ``/version``.
    listen_client_urls: tuple[str, ...] = setting(("http://127.0.0.1:2379",))
    #: URLs to listen on for HTTP/1.1 requests, as opposed to gRPC. Defaults to ``listen-client-urls``.
    listen_client_http_urls: tuple[str, ...] = setting(())
    #: Additional URLs that serve only /metrics, /health, /livez and /readyz.
    listen_metrics_urls: tuple[str, ...] = setting(())
    #: Whether to also serve the etcd API as JSON under ``/v3/``.
    enable_grpc_gateway: bool = setting(True, shared=True)
    #: Access mode for the web console at ``/console/``. Set to ``"edit"`` to allow console users to modify keys. The
    #: console requires ``enable-grpc-gateway``.
    console: str = setting("read", choices=("off", "read", "edit"), shared=True)
    #: Origins of the web pages that may call the API, besides this member's console. ``"*"``, which is etcd's default,
    #: allows every page that a browser opens.
    cors: tuple[str, ...] = setting(())
    #: Host names that are accepted in non-TLS HTTP requests. ``"*"`` allows any host.
    host_whitelist: tuple[str, ...] = setting(("*",))
    #: Enable the ``/debug/pprof`` endpoint, which returns instructions for profiling a process.
    enable_pprof: bool = setting(False)
    #: Level of detail for /metrics. ``extensive`` adds a latency histogram for each gRPC method.
    metrics: str = setting("basic", choices=("basic", "extensive"))
    #: Interval between leader heartbeats, in milliseconds. Set this to roughly the round-trip time between members.
    heartbeat_interval: int = setting(
        100, "ms", low=1, high=10_000, unit="milliseconds", shared=True
    )
    #: How long, in milliseconds, a follower waits without hearing from a leader before starting an election. As in
    #: etcd, this must be at least five times ``heartbeat-interval``.
    election_timeout: int = setting(
        1000, "ms", low=5, high=50_000, unit="milliseconds", shared=True
    )
    #: Whether a member that has just started may campaign without waiting for a full election timeout.
    initial_election_tick_advance: bool = setting(True)
    #: Whether a member checks that it could win an election before incrementing its term.
    pre_vote: bool = setting(True, shared=True)
    #: Number of applied entries that triggers a checkpoint, once the log has also grown by ``[snapshot]
    #: log-bytes-min``. An entry can hold many requests, so a large log triggers one too; see ``log-bytes-max``.
    snapshot_count: int = setting(10_000, "entries", low=1, high=100_000_000, shared=True)
    #: Number of log entries to retain from before a checkpoint, so that slow followers can catch up.
    snapshot_catchup_entries: int = setting(5000, "entries", low=0, high=100_000_000, shared=True)
    #: Raise the NOSPACE alarm when the total size of keys, values and history reaches this many bytes. If 0, the quota
    #: is 2 GiB. A negative value disables the quota.
    quota_backend_bytes: int = setting(0, "bytes", high=1 << 46, shared=True)
    #: Automatically clear the NOSPACE alarm once every member is using less than 80% of its quota. This option does not
    #: exist in etcd.
    auto_disarm_nospace: bool = setting(False, shared=True)
    #: Maximum size of a request (etcd: 1.5 MiB). Requests larger than 10 MiB can delay heartbeats and cause elections.
    max_request_bytes: int = setting(
        1536 * KIB,
        "bytes; a request must fit in a single batch",
        low=1 * KIB,
        high=32 * MIB,
        shared=True,
    )
    #: Maximum number of operations in one transaction.
    max_txn_ops: int = setting(128, "operations", low=1, high=1_000_000, shared=True)
    #: Maximum number of learners (non-voting members). A learner puts as much load on the leader as a voter does.
    max_learners: int = setting(1, "members", low=0, high=64, shared=True)

    #: Maximum number of concurrent calls per etcd API connection.
    max_concurrent_streams: int = setting(2**32 - 1, "calls", low=1, high=2**32 - 1, shared=True)
    #: Minimum interval that an etcd API client must wait between pings. Clients that repeatedly ping more often are
    #: disconnected.
    grpc_keepalive_min_time: float = setting(
        5.0,
        "clients are disconnected if they ping more often than this",
        low=0,
        high=86_400,
        is_duration=True,
        shared=True,
    )
    #: How long an etcd API connection may be idle before the member pings the client.
    grpc_keepalive_interval: float = setting(
        7200.0, "liveness", low=1, high=31_536_000, is_duration=True, shared=True
    )
    #: How long to wait for a client to respond to a keep-alive ping.
    grpc_keepalive_timeout: float = setting(
        20.0, "liveness", low=1, high=86_400, is_duration=True, shared=True
    )

    # --- clustering -----------------------------------------------------------------------

    #: Peer URLs to advertise to the other members. Defaults to ``listen-peer-urls``.
    initial_advertise_peer_urls: tuple[str, ...] = setting(())
    #: URLs to advertise to etcd API clients. Defaults to ``listen-client-urls``.
    advertise_client_urls: tuple[str, ...] = setting(())
    #: URLs to advertise to native protocol clients. Defaults to ``listen-native-client-urls``.
    advertise_native_client_urls: tuple[str, ...] = setting(())
    #: The initial cluster members, in the format ``name=url,name=url``. By default, the cluster consists of only this
    #: member.
    initial_cluster: str = setting("")
    #: Join a running cluster by contacting one or more of its members at these peer URLs. The node ignores
    #: ``initial-cluster`` and instead looks up its own peer URLs in the cluster's member list. The lookup is skipped if
    #: the node already has data.
    join: tuple[str, ...] = setting(())
    #: Set to ``new`` to bootstrap a cluster, or to ``existing`` to join a running cluster.
    initial_cluster_state: str = setting("new", choices=("new", "existing"))
    #: Token used to derive the cluster and member ids. Use different tokens to distinguish clusters that have the same
    #: URLs.
    initial_cluster_token: str = setting("etcd-cluster")
    #: Reject membership changes that would cause a loss of quorum.
    strict_reconfig_check: bool = setting(True, shared=True)

    # --- compaction and watches ---------------------------------------------------------------

    #: Whether ``auto-compaction-retention`` is interpreted as a duration or as a number of revisions.
    auto_compaction_mode: str = setting("periodic", choices=("periodic", "revision"), shared=True)
    #: Amount of history that automatic compaction retains. In ``revision`` mode, this is a number of revisions. In
    #: ``periodic`` mode, it is either a duration such as ``"7d"`` or a number of hours. Set to ``"0"`` to disable
    #: automatic compaction.
    auto_compaction_retention: str = setting("0", accepts_number=True, shared=True)
    #: Maximum number of revisions removed per compaction batch. Most batches are kept smaller than this because writes
    #: are blocked while a batch is running.
    compaction_batch_limit: int = setting(1000, "revisions", low=1, high=1_000_000, shared=True)
    #: How long to pause after a full compaction batch. Smaller batches are followed by a shorter pause.
    compaction_sleep_interval: float = setting(
        0.01, "pause", low=0, high=86_400, is_duration=True, shared=True
    )
    #: Interval at which progress notifications are sent to idle watchers that have requested them.
    watch_progress_notify_interval: float = setting(
        600.0, "etcd's minimum is 100ms", low=0.1, high=86_400, is_duration=True, shared=True
    )

    #: Maximum interval between corruption checks, in which the leader compares the members' stores. Set to ``"0s"`` to
    #: disable the checks (etcd's default). Scrubbing rounds also start at most once per interval, or at most once per
    #: minute if the value is ``"0s"``.
    corrupt_check_time: float = setting(
        60.0,
        "limits how long a diverged member can keep serving requests",
        low=0,
        high=86_400,
        is_duration=True,
        shared=True,
    )

    # --- TLS for clients and members ----------------------------------------------------------

    #: Cipher suites allowed for TLS 1.2, specified by their Go names. If empty, Python's defaults are used.
    cipher_suites: tuple[str, ...] = setting((), shared=True)
    #: Minimum TLS version to accept.
    tls_min_version: str = setting("TLS1.2", choices=("TLS1.2", "TLS1.3"), shared=True)
    #: Maximum TLS version to accept. If empty, there is no maximum.
    tls_max_version: str = setting("", choices=("", "TLS1.2", "TLS1.3"), shared=True)
    #: Validity period, in years, of the certificates generated by ``auto-tls``.
    self_signed_cert_validity: int = setting(1, "years", low=1, high=100, unit="years")

    # --- users --------------------------------------------------------------------------------

    #: Type of token issued at login. Use ``simple``, or configure JSON Web Tokens with a value such as
    #: ``"jwt,sign-method=RS256,pub-key=/path,priv-key=/path,ttl=10m"``. If empty, password logins are disabled.
    auth_token: str = setting("simple")
    #: How long, in seconds, a simple token may go unused before it expires.
    auth_token_ttl: int = setting(
        300, "seconds", low=1, high=31_536_000, unit="seconds", shared=True
    )
    #: The bcrypt cost factor for hashing new passwords. Increasing the cost by one doubles the login time.
    bcrypt_cost: int = setting(10, "the range supported by bcrypt", low=4, high=31, shared=True)
    #: Number of passwords that can be verified concurrently. If 0, one worker is used per core, up to a maximum of 8
    #: and subject to the CPU quota.
    password_workers: int = setting(0, "threads", low=0, high=256)
    #: Minimum number of characters in a new password. With 1, an empty password is accepted, but matches no login.
    #: Only 0 lets users log in with one, as in etcd. Users without a password are always allowed.
    password_length_min: int = setting(
        1, "characters; bcrypt uses only the first 72 bytes", low=0, high=72, shared=True
    )

    # --- logging and unsafe settings ------------------------------------------------------

    #: Logging style. Use ``native`` for zetcd's own style, or ``zap`` for output that resembles etcd's.
    logger: str = setting("native", choices=("native", "zap"))
    #: Minimum severity of the messages to log.
    log_level: str = setting("info", choices=("debug", "info", "warn", "error"))
    #: Log output format. Use ``json`` for one JSON object per line, or ``console`` for human-readable text.
    log_format: str = setting("json", choices=("json", "console"))
    #: Destinations for log output: ``stderr``, ``stdout`` or file paths.
    log_outputs: tuple[str, ...] = setting(("stderr",))
    #: Log a warning when applying a batch or serving a read takes longer than this.
    warning_apply_duration: float = setting(
        0.1,
        "a batch that is slow to apply delays all requests",
        low=0,
        high=86_400,
        is_duration=True,
    )
    #: Log a warning when the time between receiving a request and responding to it exceeds this duration.
    warning_unary_request_duration: float = setting(
        0.3,
        "clients notice delays longer than this",
        low=0,
        high=86_400,
        is_duration=True,
    )
    #: Disable all fsync calls. Acknowledged writes can then be lost in a power failure. Intended for testing only.
    unsafe_no_fsync: bool = setting(False)

    # --- per-actor sections -----------------------------------------------------------------

    raft: RaftConfig = field(default_factory=RaftConfig)
    wal: WalConfig = field(default_factory=WalConfig)
    apply: ApplyConfig = field(default_factory=ApplyConfig)
    watch: WatchConfig = field(default_factory=WatchConfig)
    snapshot: SnapshotConfig = field(default_factory=SnapshotConfig)
    gateway: GatewayConfig = field(default_factory=GatewayConfig)
    backup: BackupConfig = field(default_factory=BackupConfig)
    standby: StandbyConfig = field(default_factory=StandbyConfig)
    audit: AuditConfig = field(default_factory=AuditConfig)
    supervisor: SupervisorConfig = field(default_factory=SupervisorConfig)

    client_transport_security: TransportSecurity = field(default_factory=TransportSecurity)
    peer_transport_security: TransportSecurity = field(default_factory=TransportSecurity)

    #: This member's identity if it joined a running cluster, or None if the identity is derived from the settings.
    identity: MemberIdentity | None = None
    #: The command that is restoring this member, if it was given no member list. Otherwise an empty string.
    unlisted_command: str = ""
    #: A random id generated each time the node starts and shared by all of its processes, or 0 before startup.
    start_id: int = 0
    #: The running node's private tmpfs directory, or an empty string if it has none.
    memory_dir: str = ""
    #: The running node's proxy for TLS connections to other members, or None if it has none.
    peer_tunnel: PeerTunnel | None = field(default=None, repr=False)

    # --- derived values -----------------------------------------------------------------------

    def initial_members(self) -> tuple[InitialMember, ...]:
        """Return the cluster's initial members, sorted by id."""
        token = self.initial_cluster_token
        founders = parse_initial_cluster(self.initial_cluster).items()
        return tuple(
            sorted(
                InitialMember(member_id_of(urls, token), name, tuple(sorted(urls)))
                for name, urls in founders
            )
        )

    def member_id(self) -> NodeID:
        """Return this member's id."""
        if self.identity is not None:
            return self.identity.member_id
        # Take the URLs from ``initial-cluster``, as the other members do, because the advertised URLs may be written
        # differently.
        founders = parse_initial_cluster(self.initial_cluster)
        own = founders.get(self.name, self.initial_advertise_peer_urls)
        return member_id_of(own, self.initial_cluster_token)

    def cluster_id(self) -> int:
        """Return the cluster id."""
        if self.identity is not None:
            return self.identity.cluster_id
        return cluster_id_of(member.id for member in self.initial_members())

    def has_peer_tls(self) -> bool:
        """Return whether this member has, or may later have, peers that use TLS."""
        founders = parse_initial_cluster(self.initial_cluster).values()
        urls = [*self.listen_peer_urls, *self.initial_advertise_peer_urls, *self.join]
        urls += [url for founder in founders for url in founder]
        return self.peer_transport_security.is_any_set or any(map(is_secure, urls))

    def etcd_api_urls(self) -> tuple[str, ...]:
        """Return all URLs at which this member serves the etcd API."""
        return (*self.listen_client_urls, *self.listen_client_http_urls, *self.standby.listen_urls)

    def requires_client_certificates(self) -> bool:
        """Return whether the etcd API has a URL that admits only clients with a certificate."""
        has_tls = any(map(is_secure, self.etcd_api_urls()))
        return has_tls and self.client_transport_security.requires_certificates

    def raft_tick_seconds(self) -> float:
        """Return the duration of one Raft clock tick, in seconds."""
        return self.heartbeat_interval / self.raft.ticks_per_heartbeat / 1000

    def election_ticks(self) -> Ticks:
        """Return the election timeout in ticks, rounded up."""
        return math.ceil(
            self.election_timeout * self.raft.ticks_per_heartbeat / self.heartbeat_interval
        )

    def unstable_ticks_max(self) -> Ticks:
        """Return how long a write to the leader's own disk may remain pending, in ticks."""
        return math.ceil(self.raft.unstable_seconds_max / self.raft_tick_seconds())

    def initial_election_ticks(self) -> Ticks:
        """Return how many ticks of the first election timeout are skipped at startup.

        In a single-member cluster, there is no need to wait. Otherwise, the member waits two heartbeat intervals in
        case there is already a leader.
        """
        if not self.initial_election_tick_advance:
            return 0
        is_alone = len(parse_initial_cluster(self.initial_cluster)) == 1 and not self.join
        grace = 1 if is_alone else 2 * self.raft.ticks_per_heartbeat
        return max(0, self.election_ticks() - grace)

    def pipe_dir(self) -> str:
        """Return the directory for the actors' sockets.

        A tmpfs directory is preferred because connecting to a socket on disk can block.
        """
        is_usable = 0 < len(os.fsencode(self.memory_dir)) <= _PIPE_DIR_BYTES_MAX
        return self.memory_dir if is_usable else self.runtime_dir

    def store_dir(self) -> str:
        """Return the directory containing the LMDB file that the apply actor writes and other processes read."""
        return f"{self.memory_dir or self.data_dir}/db"

    def disk_store_dir(self) -> str:
        """Return the on-disk directory for the LMDB file.

        The store is kept in this directory if it does not fit in memory or if the member is stopped.
        """
        return f"{self.data_dir}/db"

    def snapshot_dir(self) -> str:
        """Return the checkpoint directory."""
        return f"{self.data_dir}/member/snap"

    def quota_bytes(self) -> int | None:
        """Return the quota, or None if there is no limit."""
        if self.quota_backend_bytes < 0:
            return None
        return self.quota_backend_bytes or QUOTA_BYTES_DEFAULT

    def map_bytes(self) -> int:
        """Return the LMDB map size, which exceeds the largest file size the quota allows.

        The map size is a multiple of 1 MiB.
        """
        size = _MAP_QUOTAS * (self.quota_bytes() or 0) + self.apply.map_headroom_bytes
        return max(MAP_BYTES_MIN, -(-size // MIB) * MIB)

    def request_timeout_seconds(self) -> float:
        """Return the request timeout (etcd: 5 seconds plus twice the election timeout)."""
        return self.gateway.request_timeout or 5.0 + 2 * self.election_timeout / 1000

    def lease_ttl_seconds_min(self) -> int:
        """Return the minimum lease TTL (etcd: 1.5 times the election timeout, rounded up)."""
        return math.ceil(1.5 * self.election_timeout / 1000)

    def console_url(self) -> str:
        """Return the console's URL, or "" if there is none."""
        own = self.standby.listen_urls if self.standby.pass_to else ()
        urls = self.listen_client_http_urls or own or self.advertise_client_urls
        found = [each for each in urls if each.startswith(("http://", "https://"))]
        is_served = self.console != "off" and self.enable_grpc_gateway and self.listen_client_urls
        return f"{found[0].rstrip('/')}/console/" if found and is_served else ""

    def to_toml(self, *, is_whole: bool = False) -> str:
        """Return this configuration as TOML that `load_config` can read.

        Only settings that differ from their defaults are written, unless ``is_whole`` is true.
        """
        table = section_table(self, is_whole=is_whole)
        for name in SECTIONS:
            if section := section_table(getattr(self, name), is_whole=is_whole):
                table[key_of(name)] = section
        return toml_text(table)


#: Maps each section's attribute name to its class, in output order. In TOML files, section names use hyphens instead of
#: underscores.
SECTIONS = {
    "raft": RaftConfig,
    "wal": WalConfig,
    "apply": ApplyConfig,
    "watch": WatchConfig,
    "snapshot": SnapshotConfig,
    "gateway": GatewayConfig,
    "backup": BackupConfig,
    "standby": StandbyConfig,
    "audit": AuditConfig,
    "supervisor": SupervisorConfig,
    "client_transport_security": TransportSecurity,
    "peer_transport_security": TransportSecurity,
}
assert set(SECTIONS) < {each.name for each in fields(Config)}


def rule_of(key: str) -> Rule:
    """Return the validation rule for a setting, given its dotted TOML key (``section.name``)."""
    section, _, name = key.rpartition(".")
    kind = SECTIONS[section.replace("-", "_")] if section else Config
    declared = next(each for each in fields(kind) if key_of(each.name) == name)
    rule = declared.metadata["rule"]
    assert isinstance(rule, Rule)
    return rule
