"""Defines the reports that members exchange so that each can assess cluster health (`zetcd.health`)."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmMember, Member
from zetcd.messages.damage import RepairCondition
from zetcd.messages.recovery import Recoverable
from zetcd.messages.standby import Counterpart


class WriteFailure(Message, frozen=True):
    """Describes why writes through a particular gateway are failing."""

    #: The gateway's name, such as ``etcd-gateway-0``.
    gateway: str
    #: A `zetcd.health.verdict.evidence.Cause` value. It is sent as a string so that future versions can add new causes.
    cause: str
    #: A human-readable explanation. It never includes keys, user names or paths, because the verdict is public.
    detail: str = ""


class ArchiveCondition(Message, frozen=True):
    """The status of a member's continuous backup. All fields are 0 while the backup is up to date."""

    #: How long a change has been waiting to be archived, or 0 if the delay is within the acceptable range.
    behind_seconds: int = 0
    #: The time since the archiver last polled the member, or 0 if it has polled recently.
    silent_seconds: int = 0
    #: Whether the most recent trial restore (proof) recorded in the archive was a failure.
    has_failed_proof: bool = False
    #: The archiver's most recent error, reported if the archiver has fallen behind or exited. It never includes paths
    #: or URLs.
    error: str = ""
    #: This member's folder, but only while two clusters dispute the archive (`zetcd.core.archive.ranks`).
    disputed_folder: str = ""
    #: Why the recovery file of ``zetcd init`` cannot restore from the archive. It never includes paths or URLs.
    unrestorable: str = ""
    #: The folder of a replaced cluster that still accepts writes (`zetcd.core.archive.growth.Rivalry`), and the folder
    #: of its replacement. Both are empty if there is no such cluster.
    replaced_folder: str = ""
    latest_folder: str = ""
    #: This member's folder, or empty if it is unknown.
    own_folder: str = ""
    #: Whether this member may have archived a wrong entry in ``own_folder``.
    is_suspect: bool = False
    #: Whether a restore would not default to ``own_folder``.
    needs_choice: bool = False


class ArchiveRecord(Message, frozen=True):
    """The last known state of the cluster's archive, as recorded by a member (`zetcd.core.archive.memory`)."""

    #: The number of times that archiving has been started or stopped.
    changes: int = 0
    #: The index of the last entry that is known to be archived.
    index: Index = 0
    #: Approximately when the entry at ``index`` was archived, as a Unix time in seconds.
    time: int = 0

    @property
    def is_archived(self) -> bool:
        """Whether archiving has been started and has not since been stopped by an administrator."""
        return self.changes % 2 == 1


class ReplicatorReport(Message, frozen=True):
    """The status report that a replicator sends to the member that it runs alongside."""

    #: An upper bound on the replication lag between the source and this member.
    lag_ms: int = 0
    #: The reason why replication from the source is blocked (a `zetcd.health.verdict.standby.ReplicationObstacle`), or
    #: empty if it is not blocked.
    obstacle: str = ""
    #: A human-readable explanation. It never includes keys, user names or paths, because the verdict is public.
    detail: str = ""
    #: Whether the source has stopped responding to the replicator's read requests.
    is_source_lost: bool = False
    #: The state of the other cluster in the standby pair, or None if that cluster has not been queried yet or does not
    #: report its role.
    counterpart: Counterpart | None = None


class StandbyCondition(Message, frozen=True):
    """The status of a member in a standby cluster."""

    #: The cutover phase. It is ``open`` in normal operation, and either ``held`` or ``abandoned`` during a cutover.
    phase: str
    replicator: ReplicatorReport = ReplicatorReport()


class Service(Message, frozen=True):
    """Identifies the service that runs a member. If the service is unknown, the unit and directory are empty."""

    #: The member's systemd unit.
    unit: str = "zetcd"
    #: The cluster's directory, if the member is managed by `zetcd local`.
    directory: str = ""
    #: Whether the members write their logs to files in ``directory``.
    has_log_files: bool = False
    #: Whether ``zetcd init`` or ``zetcd join`` set the member up.
    is_set_up: bool = False


class Shortage(StrEnum):
    """A resource that is too small for a store to be kept in memory."""

    #: A tmpfs that has the default size of a container's /dev/shm.
    CONTAINER_TMPFS = "container-tmpfs"
    TMPFS = "tmpfs"
    #: The memory limit of a cgroup.
    LIMIT = "limit"
    #: The machine's free memory.
    MACHINE = "machine"


class StoreSpace(Message, frozen=True):
    """A member's store usage and growth rate. No key names are included, because the verdict is public."""

    #: The space used by live keys, or None if it was not measured because the store has plenty of free space.
    live_bytes: int | None = None
    #: The estimated time until the store reaches its quota, or None if this is not expected in the next few hours.
    full_seconds: int | None = None
    #: The rate at which the space used by live keys is growing.
    live_bytes_per_hour: int = 0
    #: The rate at which the space used by key history is growing.
    history_bytes_per_hour: int = 0
    #: Whether ``auto-compaction-retention`` is set.
    compacts: bool = False
    #: Whether ``auto-disarm-nospace`` is set.
    disarms: bool = False
    #: The memory budget if the store is kept on disk because it does not fit in memory, and None otherwise.
    memory_budget_bytes: int | None = None
    #: Each `Shortage` that keeps the store on disk. These are strings so that a later release can add values.
    shortages: tuple[str, ...] = ()


class SlowCalls(Message, frozen=True):
    """How slow a member's calls have been in its latest periods of ten seconds (`zetcd.health.latency`)."""

    #: The number of slow periods in a row, not counting those without calls.
    periods: int
    #: The number of slow calls in them.
    count: int
    #: The typical duration of each kind of call, or 0 if that kind is not slow.
    read_ms: int = 0
    write_ms: int = 0
    large_read_ms: int = 0


class Load(Message, frozen=True):
    """What a member's processes have recently done and waited for."""

    #: The typical duration of a sync.
    disk_ms: float = 0.0
    #: For how long a write's turns in the processes wait for a core.
    core_ms: float = 0.0
    #: The typical lateness of Raft's timer.
    late_ms: float = 0.0
    #: The seconds per second for which the processes that serve a call ran, waited for a core, or were throttled.
    running: float = 0.0
    waiting: float = 0.0
    throttled: float = 0.0
    #: The mean number of calls in progress.
    open_reads: float = 0.0
    open_large_reads: float = 0.0
    open_writes: float = 0.0
    #: Rates per second.
    reads: float = 0.0
    large_reads: float = 0.0
    writes: float = 0.0
    logged_bytes: float = 0.0


class LinkWaits(Message, frozen=True):
    """The round trips to a peer."""

    id: NodeID
    #: The shortest since the member started, and the shortest within a few recent seconds.
    best_ms: int = 0
    floor_ms: int = 0
    typical_ms: float = 0.0


class Waits(Message, frozen=True):
    """A member's measurements that can explain slow calls."""

    load: Load = Load()
    links: tuple[LinkWaits, ...] = ()


class Setting(Message, frozen=True):
    """A setting on which all members should agree. It is never a secret or a path."""

    name: str
    value: str
    default: str


class NodeCondition(Message, frozen=True, tag=253):
    """supervisor → raft, on each change: summarizes the node's status as reported by the other actors."""

    #: The alarms that are active as of this member's applied index.
    alarms: tuple[AlarmMember, ...] = ()
    #: The number of bytes in the store that count toward the quota.
    store_bytes: int = 0
    #: The store's quota, or 0 if there is none.
    quota_bytes: int = 0
    #: The mean latency of recent fdatasync calls on the write-ahead log, or 0 if there are too few samples.
    fsync_ms: int = 0
    #: The purpose and expiry time of each certificate. Expiry times are Unix times in seconds.
    certificates: tuple[tuple[str, int], ...] = ()
    #: The name and restart count of each actor that has restarted in the last 15 minutes.
    restarts: tuple[tuple[str, int], ...] = ()
    #: The number of members that are missing the encryption key. The log cannot be encrypted until they have it.
    members_without_key: int = 0
    #: Whether this member rejects writes while any member is missing the encryption key.
    requires_encryption: bool = False
    #: How long the apply actor has been working on the same log entry.
    long_entry_seconds: int = 0
    #: Whether the member has received an overview request in the last few seconds.
    wants_details: bool = False
    #: A JSON-encoded `zetcd.health.overview.MemberDetails`. It is included only while another member is requesting it.
    details: bytes = b""
    write_failures: tuple[WriteFailure, ...] = ()
    #: The status of the continuous backup, or None if the member is not retaining its log for archiving.
    archive: ArchiveCondition | None = None
    service: Service = Service()
    space: StoreSpace = StoreSpace()
    #: Whether the member has received a ``top`` request in the last few seconds.
    wants_traffic: bool = False
    #: An encoded `zetcd.messages.top.MemberTraffic`. It is included only while another member is requesting it.
    traffic: bytes = b""
    #: When the data on all members was last verified to be identical, as a Unix time in seconds, or 0 if unknown.
    compared_time: int = 0
    #: The member's standby status, or None if it does not belong to a standby cluster.
    standby: StandbyCondition | None = None
    repair: RepairCondition = RepairCondition()
    archive_record: ArchiveRecord = ArchiveRecord()
    #: How long the cluster's archive has been without a running archiver, or 0 if that time is too short to report.
    unarchived_seconds: int = 0
    #: The certificates that no longer chain to their previous certificate authority. Each certificate is identified by
    #: its purpose.
    changed_authorities: tuple[str, ...] = ()
    #: The data that could be recovered from this member, or None if the cluster has a leader or the member's files have
    #: not been read yet.
    recoverable: Recoverable | None = None
    #: The state of the other cluster in a standby pair. It comes either from this member's replicator or from a
    #: conflict that the other cluster reported.
    counterpart: Counterpart | None = None
    #: When the newest of the member's own certificates becomes valid, as a Unix time in seconds.
    certificates_begin: int = 0

    #: An IP address that the member advertises but its machine does not have. It is checked only without a leader.
    lost_address: str = ""
    #: The listeners, ``client`` or ``peer``, whose ``client-crl-file`` is damaged.
    damaged_revocation_lists: tuple[str, ...] = ()
    #: For about how long some key stays hidden after a recovery, or 0 if none is.
    hidden_seconds: int = 0
    slow_calls: SlowCalls | None = None
    #: It is included only while some member reports slow calls.
    waits: Waits | None = None
    #: The cluster-wide settings that differ from their defaults, or None if they are unknown.
    settings: tuple[Setting, ...] | None = None
    #: Whether the configuration file has changed since the member started.
    has_changed_file: bool = False


class Follower(Message, frozen=True):
    """The leader's view of a follower."""

    id: NodeID
    is_learner: bool = False
    #: Whether the leader has received a message from the follower within the last election timeout.
    is_active: bool = True
    #: Whether the follower has started with a new log and is not yet allowed to vote.
    is_recovering: bool = False
    #: Whether the follower's disk and apply actor are keeping up with the load.
    is_fit: bool = True
    #: The number of committed entries that the follower has not acknowledged.
    lag: int = 0
    #: Whether the follower is still missing entries that were committed several seconds ago.
    is_behind: bool = False


#: A time in milliseconds, bounded so that sums of these values still fit in a MessagePack integer.
_Milliseconds = Annotated[int, Meta(ge=-(2**60), le=2**60)]


class ReportTimes(Message, frozen=True):
    """Timestamps that record when a report was sent. See `zetcd.health.distances`."""

    monotonic_ms: _Milliseconds
    #: The sender's wall-clock time, in milliseconds since the Unix epoch.
    wall_ms: _Milliseconds
    #: For each peer, the ``monotonic_ms`` from its latest report plus the time elapsed since that report was received.
    echoes: tuple[tuple[NodeID, _Milliseconds], ...] = ()


class Distance(Message, frozen=True):
    """The measured round-trip time and clock offset from one member to another."""

    id: NodeID
    #: The shortest round-trip time in the last few seconds, or 0 until there are enough samples.
    round_trip_ms: int = 0
    #: A lower bound on how far the peer's clock is ahead of this member's clock. The value is negative if the peer's
    #: clock is behind.
    clock_ahead_ms: int = 0


class OtherCluster(Message, frozen=True):
    """The member list of a node that has a different cluster id."""

    cluster_id: int
    #: The node's id in its own cluster.
    sender: NodeID
    members: tuple[Member, ...] = ()

    def node(self) -> Member:
        """Return the node's own entry in its list."""
        return next((each for each in self.members if each.id == self.sender), Member(self.sender))


class MemberReport(Message, frozen=True):
    """The status report that each member sends to all other members twice per second."""

    id: NodeID
    name: str
    #: The zetcd version that the member is running.
    version: str
    term: Term = 0
    #: The leader's id, or 0 if no leader is known.
    leader: NodeID = 0
    applied: Index = 0
    #: Whether the member has started with a new log and is not yet allowed to vote.
    is_recovering: bool = False
    #: Whether the member's disk and apply actor are keeping up with the load.
    is_fit: bool = True
    condition: NodeCondition = NodeCondition()
    #: The number of successful leader elections that the member has observed in the last 15 minutes.
    elections: int = 0
    #: The state of each follower. Only the leader sets this field.
    followers: tuple[Follower, ...] = ()
    #: How long entries have been pending without the commit index advancing. Only the leader sets this field.
    stalled_seconds: int = 0
    #: The member's history id, or 0 if one has not been assigned yet.
    history: int = 0
    #: The members that have recently sent a message but belong to a different cluster history. Each is paired with a
    #: description of its history.
    foreign: tuple[tuple[NodeID, str], ...] = ()
    #: ``serves_from`` and ``contradiction`` have the same meaning as in `LeaderInfo`.
    serves_from: Index | None = 0
    contradiction: str = ""
    #: Unused. The previous release reports a stored downgrade in this position.
    downgrade: tuple[int, Index, str] | None = None
    #: Whether the member's store is too far behind the cluster to serve clients (`zetcd.health.aside`).
    is_lagging: bool = False
    #: The time at which the report was sent, or None if the member is still starting.
    times: ReportTimes | None = None
    distances: tuple[Distance, ...] = ()
    #: The member's ``election-timeout`` setting.
    election_ms: int = 0
    #: Whether the member's log lacks entries that the member has acknowledged (`zetcd.core.raft.old_logs`).
    is_outdated: bool = False
    #: The peers that this member reaches at other URLs than those in the member table, with the URLs in use.
    moved: tuple[tuple[NodeID, tuple[str, ...]], ...] = ()
    #: The peer URLs in this member's configuration, if the member table has none of them.
    configured_urls: tuple[str, ...] = ()
    #: The nodes of other clusters that contact this member, or that run at the URL of a member that it waits for.
    other_clusters: tuple[OtherCluster, ...] = ()
    #: Whether the member's log lacks even the initial member list, so that it must be sent a log by a leader.
    has_empty_log: bool = False
    #: The peers whose messages arrive, but to which this member cannot connect.
    one_way: tuple[NodeID, ...] = ()
    #: The peers whose messages are dropped, because their release is too old.
    too_old: tuple[NodeID, ...] = ()


class ClusterView(Message, frozen=True, tag=254):
    """A member's view of the cluster, used to compute the health verdict.

    The raft actor sends this message to the supervisor twice per second and also includes it in `RaftStatus`.

    If none arrives for 3 s, the verdict becomes unknown.
    """

    cluster_id: int
    own: MemberReport
    #: The cluster membership as of this member's applied index. It is empty while the member is starting.
    members: tuple[Member, ...] = ()
    #: The reports recently received from other members.
    reports: tuple[MemberReport, ...] = ()
    #: The peers that are reachable, including those whose reports have not arrived yet.
    reached: tuple[NodeID, ...] = ()
    #: The last known version of each member.
    versions: tuple[tuple[NodeID, str], ...] = ()
    #: The members whose latest report shows that they will not attempt to repair any further damage.
    at_damage_limit: tuple[NodeID, ...] = ()
