"""Lists etcd's flags, along with each flag's type and how zetcd handles it.

Setting a flag to etcd's default value never causes a warning or an error. An unsupported flag is rejected if ignoring
it would be dangerous, for example because that would weaken security or select a different cluster. ``python -m tools``
generates `docs/reference/etcd-flags.md` from the flag table.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final


class FlagType(Enum):
    """The type of a flag's value."""

    STRING = "text"
    BOOL = "true or false"
    #: The integer kinds correspond to Go's int, int64, uint and uint32 types.
    INT = "number"
    UINT = "number, not negative"
    UINT32 = "number below 2^32"
    DURATION = "duration"
    #: A comma-separated list of URLs, each of which is validated.
    URLS = "URLs"
    #: A comma-separated list of peer URLs. The tcp scheme is allowed if the cluster was bootstrapped from a zetcd
    #: configuration.
    PEER_URLS = "URLs of members"
    #: A comma-separated list of strings.
    STRINGS = "texts"


#: The name of the flag used to pass zetcd-specific settings.
OWN_SETTINGS: Final = "zetcd-set"
#: The flag types whose values are tuples of strings.
LISTS: Final = (FlagType.URLS, FlagType.PEER_URLS, FlagType.STRINGS)


class Treatment(Enum):
    """How zetcd handles an etcd flag."""

    ACTED_ON = "acted on"
    IGNORED = "ignored with a warning"
    REFUSED = "refused"


@dataclass(frozen=True, slots=True)
class Flag:
    """Describes an etcd 3.6 flag."""

    name: str
    kind: FlagType
    #: The default value in etcd, as a string.
    default: str
    section: str
    treatment: Treatment
    #: The zetcd setting that this flag maps to directly, or "" if `translation` handles the flag as a special case.
    key: str = ""
    #: Explains how zetcd uses the flag, or why the flag is ignored or rejected.
    note: str = ""
    choices: tuple[str, ...] = ()


class _Table:
    """Collects flag definitions, one section at a time."""

    def __init__(self) -> None:
        self.flags: list[Flag] = []
        self.section = ""

    def supported(
        self,
        name: str,
        kind: FlagType,
        default: str = "",
        *,
        key: str | None = None,
        note: str = "",
        choices: tuple[str, ...] = (),
    ) -> None:
        treatment = Treatment.ACTED_ON
        where = name if key is None else key
        self.flags.append(
            Flag(
                name=name,
                kind=kind,
                default=default,
                section=self.section,
                treatment=treatment,
                key=where,
                note=note,
                choices=choices,
            )
        )

    def ignored(
        self, name: str, kind: FlagType, default: str, note: str, choices: tuple[str, ...] = ()
    ) -> None:
        self.flags.append(
            Flag(
                name=name,
                kind=kind,
                default=default,
                section=self.section,
                treatment=Treatment.IGNORED,
                key="",
                note=note,
                choices=choices,
            )
        )

    def refused(
        self, name: str, kind: FlagType, default: str, note: str, choices: tuple[str, ...] = ()
    ) -> None:
        self.flags.append(
            Flag(
                name=name,
                kind=kind,
                default=default,
                section=self.section,
                treatment=Treatment.REFUSED,
                key="",
                note=note,
                choices=choices,
            )
        )


_STRING = FlagType.STRING
_BOOL = FlagType.BOOL
_INT = FlagType.INT
_UINT = FlagType.UINT
_DURATION = FlagType.DURATION
_URLS = FlagType.URLS
_STRINGS = FlagType.STRINGS

_NO_DISCOVERY: Final = (
    "zetcd does not support discovery, so the members would be unable to find each other"
)
_NO_BBOLT: Final = "this flag applies only to bbolt, and zetcd stores its data in LMDB"
_NO_TRACING: Final = "zetcd does not support tracing"
_CLIENT: Final = "client-transport-security."
_PEER: Final = "peer-transport-security."


def _member(table: _Table) -> None:
    table.section = "Member"
    table.supported("name", _STRING, "default")
    table.supported("data-dir", _STRING, note="defaults to NAME.etcd")
    table.supported("wal-dir", _STRING)
    table.supported("snapshot-count", _UINT, "10000")
    table.supported("snapshot-catchup-entries", _UINT, "5000")
    table.ignored(
        "max-snapshots",
        _UINT,
        "5",
        "use [snapshot] checkpoints-kept in zetcd's configuration file instead",
    )
    table.ignored(
        "max-wals",
        _UINT,
        "5",
        "write-ahead log files are removed once they are covered by checkpoints",
    )
    table.supported("heartbeat-interval", _UINT, "100")
    table.supported("election-timeout", _UINT, "1000")
    table.supported("initial-election-tick-advance", _BOOL, "true")
    table.supported(
        "listen-peer-urls",
        FlagType.PEER_URLS,
        "http://localhost:2380",
        note="members communicate over ZeroMQ, using TLS for https URLs; every member of the cluster must "
        "run zetcd",
    )
    table.supported("listen-client-urls", _URLS, "http://localhost:2379")
    table.supported("listen-client-http-urls", _URLS)
    table.supported("listen-metrics-urls", _URLS)
    table.supported("max-txn-ops", _UINT, "128")
    table.supported("max-request-bytes", _UINT, "1572864", note="must be at most 32 MiB")
    table.supported("max-concurrent-streams", FlagType.UINT32, "4294967295")
    table.supported("grpc-keepalive-min-time", _DURATION, "5s")
    table.supported("grpc-keepalive-interval", _DURATION, "2h0m0s")
    table.supported("grpc-keepalive-timeout", _DURATION, "20s")
    table.ignored("socket-reuse-port", _BOOL, "false", "members cannot share a port")
    table.ignored("socket-reuse-address", _BOOL, "false", "listeners always use SO_REUSEADDR")
    table.ignored(
        "raft-read-timeout",
        _DURATION,
        "5s",
        "dead connections are detected by heartbeats within 3 s",
    )
    table.ignored(
        "raft-write-timeout",
        _DURATION,
        "5s",
        "dead connections are detected by heartbeats within 3 s",
    )
    table.supported("quota-backend-bytes", _INT, "0")
    table.ignored("backend-bbolt-freelist-type", _STRING, "map", _NO_BBOLT)
    table.ignored("backend-batch-interval", _DURATION, "0s", _NO_BBOLT)
    table.ignored("backend-batch-limit", _INT, "0", _NO_BBOLT)
    table.ignored(
        "memory-mlock", _BOOL, "false", "memory is not locked, so pages may be swapped out"
    )
    table.supported("max-learners", _INT, "1")


def _clustering(table: _Table) -> None:
    table.section = "Clustering"
    table.supported("initial-advertise-peer-urls", FlagType.PEER_URLS, "http://localhost:2380")
    table.supported("initial-cluster", _STRING, "default=http://localhost:2380")
    table.supported("initial-cluster-state", _STRING, "new", choices=("new", "existing"))
    table.supported("initial-cluster-token", _STRING, "etcd-cluster")
    table.supported("advertise-client-urls", _URLS, "http://localhost:2379")
    for name in (
        "discovery-token",
        "discovery-srv",
        "discovery-srv-name",
        "discovery",
        "discovery-proxy",
    ):
        table.refused(name, _STRING, "", _NO_DISCOVERY)
    table.refused("discovery-endpoints", _STRINGS, "", _NO_DISCOVERY)
    for name, default in (
        ("discovery-dial-timeout", "2s"),
        ("discovery-request-timeout", "5s"),
        ("discovery-keepalive-time", "2s"),
        ("discovery-keepalive-timeout", "6s"),
    ):
        table.ignored(name, _DURATION, default, "zetcd does not support discovery")
    table.ignored("discovery-insecure-transport", _BOOL, "true", "zetcd does not support discovery")
    table.ignored(
        "discovery-insecure-skip-tls-verify", _BOOL, "false", "zetcd does not support discovery"
    )
    for name in ("cert", "key", "cacert", "user", "password"):
        table.ignored(f"discovery-{name}", _STRING, "", "zetcd does not support discovery")
    table.refused(
        "discovery-fallback",
        _STRING,
        "exit",
        "zetcd does not have a v2 proxy; in a configuration file, this key is ignored with a warning",
        choices=("exit", "proxy"),
    )
    table.supported("strict-reconfig-check", _BOOL, "true")
    table.supported("pre-vote", _BOOL, "true")
    table.supported("auto-compaction-retention", _STRING, "0")
    table.supported("auto-compaction-mode", _STRING, "periodic")
    table.ignored(
        "v2-deprecation",
        _STRING,
        "write-only",
        "zetcd does not have a v2 store",
        choices=("write-only", "write-only-drop-data", "gone"),
    )


def _security(table: _Table) -> None:
    table.section = "Security"
    for name in ("cert-file", "key-file"):
        table.supported(
            name, _STRING, key=_CLIENT + name, note="the file is reloaded when it changes"
        )
    for name in ("client-cert-file", "client-key-file"):
        table.ignored(name, _STRING, "", "zetcd never connects to its own client port")
    table.supported(
        "trusted-ca-file",
        _STRING,
        key=_CLIENT + "trusted-ca-file",
        note="if set, clients must present a certificate",
    )
    table.supported("client-crl-file", _STRING, key=_CLIENT + "client-crl-file")
    table.supported("client-cert-auth", _BOOL, "false", key=_CLIENT + "client-cert-auth")
    table.supported("client-cert-allowed-hostname", _STRINGS, key=_CLIENT + "allowed-hostname")
    table.supported("auto-tls", _BOOL, "false", key=_CLIENT + "auto-tls")
    for name in ("cert-file", "key-file", "client-cert-file", "client-key-file"):
        table.supported(
            f"peer-{name}", _STRING, key=_PEER + name, note="the file is reloaded when it changes"
        )
    table.supported(
        "peer-trusted-ca-file",
        _STRING,
        key=_PEER + "trusted-ca-file",
        note="if set, peers must present a certificate",
    )
    table.supported("peer-crl-file", _STRING, key=_PEER + "client-crl-file")
    for name in ("client-cert-auth", "auto-tls", "skip-client-san-verification"):
        table.supported(f"peer-{name}", _BOOL, "false", key=_PEER + name)
    for name in ("cn", "hostname"):
        table.supported(f"peer-cert-allowed-{name}", _STRINGS, key=f"{_PEER}allowed-{name}")
    table.supported("self-signed-cert-validity", _UINT, "1", note="years")
    table.supported(
        "cipher-suites",
        _STRINGS,
        note="accepts Go's cipher suite names and applies to TLS versions up to 1.2. RC4 and 3DES suites "
        "are ignored with a warning",
    )
    table.supported("tls-min-version", _STRING, "TLS1.2")
    table.supported("tls-max-version", _STRING)
    table.supported(
        "cors", _STRINGS, note="allows no other origin by default, whereas etcd allows all"
    )
    table.supported("host-whitelist", _STRINGS, "*")
    table.section = "Auth"
    table.supported(
        "auth-token",
        _STRING,
        "simple",
        note="key files are reloaded automatically; the pub-key file can contain multiple keys",
    )
    table.supported("bcrypt-cost", _UINT, "10")
    table.supported("auth-token-ttl", _UINT, "300", note="0 = 300")


def _observation(table: _Table) -> None:
    table.section = "Profiling and monitoring"
    table.supported(
        "enable-pprof",
        _BOOL,
        "false",
        note="/debug/pprof serves instructions for profiling a process",
    )
    table.supported("metrics", _STRING, "basic", note="must be basic or extensive")
    table.ignored("enable-distributed-tracing", _BOOL, "false", _NO_TRACING)
    table.ignored("distributed-tracing-address", _STRING, "localhost:4317", _NO_TRACING)
    table.ignored("distributed-tracing-service-name", _STRING, "etcd", _NO_TRACING)
    table.ignored("distributed-tracing-instance-id", _STRING, "", _NO_TRACING)
    table.ignored("distributed-tracing-sampling-rate", _INT, "0", _NO_TRACING)
    table.section = "Logging"
    table.supported("logger", _STRING, "zap", note="only zap is supported")
    table.supported(
        "log-outputs",
        _STRINGS,
        "default",
        note="accepts default, stderr, stdout or file paths; systemd/journal is treated as stderr, which "
        "systemd captures",
    )
    table.supported("log-level", _STRING, "info")
    table.supported("log-format", _STRING, "json")
    table.ignored(
        "enable-log-rotation",
        _BOOL,
        "false",
        "log files are not rotated; use logrotate or a similar tool",
    )
    table.ignored(
        "log-rotation-config-json",
        _STRING,
        '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
        "log files are not rotated; use logrotate or a similar tool",
    )
    table.supported("warning-apply-duration", _DURATION, "100ms")
    table.supported("warning-unary-request-duration", _DURATION, "300ms")


def _other_flags(table: _Table) -> None:
    table.section = "Gateway"
    table.supported("enable-grpc-gateway", _BOOL, "true")
    table.section = "Integrity, compaction and other settings"
    table.supported("corrupt-check-time", _DURATION, "0s", note="defaults to one minute in zetcd")
    table.ignored(
        "compact-hash-check-time",
        _DURATION,
        "1m0s",
        "use corrupt-check-time instead; the corruption check compares the same hashes",
    )
    table.supported("compaction-batch-limit", _INT, "0", note="0 = 1000")
    table.supported("compaction-sleep-interval", _DURATION, "0s", note="0 = 10ms")
    table.supported("watch-progress-notify-interval", _DURATION, "0s", note="0 = 10m")
    table.ignored(
        "downgrade-check-time",
        _DURATION,
        "5s",
        "a rollback needs no preparation, so there is nothing to check",
    )
    table.ignored(
        "bootstrap-defrag-threshold-megabytes",
        _UINT,
        "0",
        "zetcd never defragments the store at startup",
    )
    table.supported("feature-gates", _STRING, key="", note="see below")
    table.section = "Unsafe"
    table.supported(
        "force-new-cluster",
        _BOOL,
        "false",
        key="",
        note="takes effect only once, so leaving the flag set does not remove members that you add later",
    )
    table.supported("unsafe-no-fsync", _BOOL, "false")
    table.section = "Other"
    table.supported(
        "config-file",
        _STRING,
        key="",
        note="path to a YAML configuration file; if set, other flags and environment variables are ignored. "
        "The start is refused if only an ignored or misspelled setting requires certificates or names the directory "
        "with the member's data",
    )
    table.supported("version", _BOOL, "false", key="")
    table.supported(
        "zetcd-console",
        _STRING,
        "off",
        key="console",
        note="enables the console at /console/ (zetcd only)",
        choices=("off", "read", "edit"),
    )
    table.supported(
        OWN_SETTINGS,
        FlagType.STRINGS,
        key="",
        note="sets options in any section of zetcd's configuration (see configuration.md), and limits that have no "
        "flag, for example `gateway.streams-max=5000,password-length-min=12` (zetcd only)",
    )


#: Obsolete flags that etcd still accepts but ignores.
LEGACY_FLAGS: Final = (
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
)

#: Deprecated ``experimental-`` flags that have been renamed to drop the prefix.
EXPERIMENTAL_FLAGS: Final = (
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "enable-distributed-tracing",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "warning-apply-duration",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
)

#: Deprecated ``experimental-`` flags that have been replaced by feature gates.
EXPERIMENTAL_GATES: Final = {
    "compact-hash-check-enabled": "CompactHashCheck",
    "enable-lease-checkpoint": "LeaseCheckpoint",
    "enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
    "initial-corrupt-check": "InitialCorruptCheck",
    "stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
    "txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
}

EXPERIMENTAL_PREFIX: Final = "experimental-"

#: Flags that etcd warns about regardless of their value, mapped to etcd's warning messages.
DEPRECATED: Final = {
    "max-snapshots": "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
    "v2-deprecation": "--v2-deprecation is deprecated and scheduled for removal in v3.8. "
    "The default value is enforced, ignoring user input.",
}


def _build() -> dict[str, Flag]:
    table = _Table()
    for add in (_member, _clustering, _security, _observation, _other_flags):
        add(table)
    found = {flag.name: flag for flag in table.flags}
    assert len(found) == len(table.flags), "a flag is listed twice"
    return found


#: All flags, keyed by name and ordered by section.
FLAGS: Final = _build()


def _with_aliases() -> dict[str, Flag]:
    flags = dict(FLAGS)
    for name in EXPERIMENTAL_FLAGS:
        flags[EXPERIMENTAL_PREFIX + name] = FLAGS[name]
    for name in EXPERIMENTAL_GATES:
        alias = EXPERIMENTAL_PREFIX + name
        flags[alias] = Flag(
            name=alias,
            kind=FlagType.BOOL,
            default="false",
            section="",
            treatment=Treatment.ACTED_ON,
            key="",
            note="a feature gate",
        )
    for name in LEGACY_FLAGS:
        flags[name] = Flag(
            name=name,
            kind=FlagType.STRING,
            default="",
            section="",
            treatment=Treatment.IGNORED,
            key="",
            note="has no effect",
        )
    return flags


#: All flag names that etcd accepts, including aliases.
ACCEPTED: Final = _with_aliases()


#: A flag that etcd 3.6 removed, and the explanation for those who still set it.
ENABLE_V2: Final = "enable-v2"
NO_V2: Final = (
    "zetcd does not serve the v2 API or import its keys; switch v2 clients to v3 (in Patroni, change etcd to "
    "etcd3), and remove this setting"
)
