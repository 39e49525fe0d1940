"""Defines the structured state that actors report to the supervisor for use in automated decisions.

These structs are used by the repair logic, the health verdict, the archiver and the replicator. By contrast, the
details printed by `zetcd status` are for display only. A struct is defined for an actor only if other code depends on
that actor's state.

Unlike messages, these structs are encoded as maps because they also appear in the JSON output of `zetcd status`. Fields
are never renamed or removed, and every field has a default value.
"""

from __future__ import annotations

import msgspec

from zetcd.common.scalars import Index, NodeID, Revision, Term
from zetcd.messages.cluster import AlarmMember, ClusterVersion
from zetcd.messages.damage import LogDamage
from zetcd.messages.health import WriteFailure
from zetcd.messages.standby import Counterpart, Phase


class RaftActorState(msgspec.Struct, frozen=True, tag="raft"):
    """The state of the raft actor. It is reported only after the log has been loaded."""

    term: Term = 0
    #: The leader's id, or 0 if no leader is known.
    leader: NodeID = 0
    committed: Index = 0
    last_index: Index = 0
    #: Whether this member's log counts toward the quorum. A new log does not count until it has been admitted by the
    #: other members.
    log_counts: bool = False
    #: Whether a snapshot from the leader is required to rebuild the store.
    wants_snapshot: bool = False
    #: The member's history id, or 0 if one has not been assigned yet.
    history: int = 0


class ArchiveProgress(msgspec.Struct, frozen=True):
    """Describes how much of the member's log has been archived."""

    index: Index = 0
    #: How long the oldest unarchived entry has been waiting to be archived.
    lag_seconds: float = 0.0


class WalActorState(msgspec.Struct, frozen=True, tag="wal"):
    """The state of the wal actor."""

    first_index: Index = 0
    last_index: Index = 0
    #: The index of the latest checkpoint recorded in the log.
    marked_index: Index = 0
    #: Always 0.
    downgrade_index: Index = 0
    #: The archiving progress, or None if the member is not retaining its log for archiving.
    archive: ArchiveProgress | None = None
    #: The number of fdatasync calls since the actor started.
    fsync_count: int = 0
    #: The total time spent in fdatasync calls since the actor started.
    fsync_seconds: float = 0.0
    #: Details of any damage to the log, or None if no damage has been detected.
    damage: LogDamage | None = None


class EncryptionProgress(msgspec.Struct, frozen=True):
    """Identifies the current encryption key and how much of the member's data has been encrypted with it."""

    #: The name of the current encryption key, or empty if new values are stored unencrypted.
    key: str = ""
    percent: int = 100
    #: The names of the members that are missing the encryption key.
    waits_for: tuple[str, ...] = ()
    #: Whether the store is complete, and ``percent`` waits only for other files to be replaced.
    is_replacing_files: bool = False
    #: See `FilesReplaced.set_aside`.
    set_aside: tuple[str, ...] = ()

    @property
    def is_done(self) -> bool:
        """Whether the store no longer depends on any previous encryption key."""
        return self.percent == 100 or self.is_replacing_files


class ClusterRole(msgspec.Struct, frozen=True):
    """The role of a cluster that is a standby or has been part of a cutover."""

    is_standby: bool = False
    phase: Phase = Phase.OPEN
    #: The id of the other cluster in the standby pair.
    peer: int = 0


class ApplyActorState(msgspec.Struct, frozen=True, tag="apply"):
    """The state of the apply actor and its store."""

    applied: Index = 0
    applied_term: Term = 0
    revision: Revision = 0
    #: The number of voters in the store's member table, not counting this member.
    other_voters: int = 0
    #: The number of bytes in the store that count toward the quota.
    used_bytes: int = 0
    is_in_memory: bool = False
    memory_budget_bytes: int = 0
    #: How long the apply actor has been working on the same log entry.
    long_entry_seconds: float = 0.0
    alarms: tuple[AlarmMember, ...] = ()
    #: The cluster's version, which determines the data formats that members write.
    cluster_version: ClusterVersion = ClusterVersion()
    #: The encryption progress, or None if the member has no key file.
    encryption: EncryptionProgress | None = None
    #: The cluster's role, or None for a primary that has never been part of a cutover.
    role: ClusterRole | None = None
    #: Each `zetcd.messages.health.Shortage` that keeps the store on disk.
    shortages: tuple[str, ...] = ()

    @property
    def standby_phase(self) -> Phase | None:
        """The standby's cutover phase, or None if the cluster is a primary."""
        return self.role.phase if self.role is not None and self.role.is_standby else None


class StoreGrowth(msgspec.Struct, frozen=True):
    """The size of the store's live data and the rate at which the store is growing."""

    #: The number of bytes used by live keys, or None if it was not measured because the store has plenty of free space.
    live_bytes: int | None = None
    #: The estimated time until the store reaches its quota, or None if this is not expected in the next few hours.
    full_seconds: float | None = None
    live_bytes_per_second: float = 0.0
    history_bytes_per_second: float = 0.0


class SnapshotActorState(msgspec.Struct, frozen=True, tag="snapshot"):
    """The state of the snapshot actor. Timestamps are Unix times in seconds, with 0 meaning never."""

    #: The time at which the data on all members was last verified to be identical.
    compared_time: float = 0.0
    #: For each `zetcd.messages.damage.Part`, the start time of the most recent scrub that found no damage.
    scrubbed_times: dict[str, float] = {}
    growth: StoreGrowth = StoreGrowth()
    #: The progress of the current store scrub, from 0 to 1.
    store_scrub_progress: float = 0.0
    #: See `HashReply.is_copy`.
    is_copy: bool = False


class Chain(msgspec.Struct, frozen=True):
    """The certificate authorities (CAs) that a certificate chains to, identified by their digests."""

    #: The issuer of the last certificate in the chain.
    issuer: str = ""
    #: The CAs in ``trusted-ca-file`` that the certificate chains to.
    anchors: frozenset[str] = frozenset()
    #: All CAs in ``trusted-ca-file``.
    trusted: frozenset[str] = frozenset()


class CertificateFile(msgspec.Struct, frozen=True):
    """Describes a certificate file that a listener has loaded."""

    #: The listener that uses the file: ``client`` or ``peer``.
    listener: str = ""
    #: The name of the setting that specifies the file.
    setting: str = ""
    #: The earliest expiry time of the certificates in the file, as a Unix time in seconds. Certificates that already
    #: have a replacement are ignored.
    expires: float = 0.0
    #: The SHA-256 digests of the first few certificates in the file.
    digests: tuple[str, ...] = ()
    #: The chain for the member's own certificate, or None if this is a CA file.
    chain: Chain | None = None
    #: When the member's own certificate becomes valid, as a Unix time in seconds, or 0 if this is a CA file.
    begins: float = 0.0
    #: Whether the listener's ``client-crl-file`` is damaged.
    has_damaged_list: bool = False

    @property
    def use(self) -> str:
        """The label used for this file in the health verdict, such as ``client cert-file``."""
        return f"{self.listener} {self.setting}"


class GatewayActorState(msgspec.Struct, frozen=True, tag="gateway"):
    """The state of a native or etcd gateway."""

    #: The number of requests that are awaiting a response.
    pending: int = 0
    #: The reason why writes through this gateway are failing, or None if clients can write.
    write_failure: WriteFailure | None = None
    certificates: tuple[CertificateFile, ...] = ()
    #: The conflict recently reported by another cluster's replicator, if any.
    counterpart: Counterpart | None = None
    #: For about how long some key stays hidden after a recovery, or 0 if none is.
    hidden_seconds: int = 0


class PeerTlsActorState(msgspec.Struct, frozen=True, tag="peer-tls"):
    """The state of the peer-tls actor."""

    certificates: tuple[CertificateFile, ...] = ()


ActorState = (
    RaftActorState
    | WalActorState
    | ApplyActorState
    | SnapshotActorState
    | GatewayActorState
    | PeerTlsActorState
)


class ActorStates(msgspec.Struct, frozen=True):
    """The latest state reported by each of a member's actors.

    Each field is None until the actor's current process has sent a report.
    """

    raft: RaftActorState | None = None
    wal: WalActorState | None = None
    apply: ApplyActorState | None = None
    snapshot: SnapshotActorState | None = None
    peer_tls: PeerTlsActorState | None = None
    #: The state of each gateway that has sent a report, keyed by gateway name, such as ``etcd-gateway-0``.
    gateways: dict[str, GatewayActorState] = {}

    @property
    def certificates(self) -> list[CertificateFile]:
        """The certificate files loaded by all listeners."""
        listeners = (*self.gateways.values(), self.peer_tls)
        return [file for each in listeners if each is not None for file in each.certificates]
