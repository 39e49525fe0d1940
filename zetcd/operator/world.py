"""The state of a cluster as observed during one reconciliation.

Timestamps are in seconds since the Unix epoch, and 0 means never.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct, field

from zetcd.core.archive.choice import FolderReport
from zetcd.health import Verdict
from zetcd.messages.cluster import AlarmMember, Member
from zetcd.operator.names import Names
from zetcd.operator.spec import OLDEST_VERSION, Json, Spec, SpecPart, Template

#: The job id used for the archive check. It never collides with a restore id.
ARCHIVE_CHECK: Final = "Check"


class Timeouts(Struct, frozen=True):
    """The delays and timeouts used by the operator's rules, in seconds."""

    #: How long the other members must have been ready before a member is restarted or removed.
    settle: float = 30
    #: How long to wait for a member to start before replacing it or halting the update.
    patience: float = 600
    #: The delay between the steps of a CA rotation, which gives clients time to load the new files.
    overlap: float = 86_400
    #: The interval between reconciliations when nothing is changing.
    resync: float = 30


class Served(SpecPart, frozen=True):
    """The last time that the volumes in use were known to hold the latest history."""

    #: The length of `Record.restores` at that time. Another restore makes this record void.
    restores: int
    #: The cluster id and the history id, joined by a hyphen.
    history: str
    time: float
    #: The time at which the archive check began, if all members have stopped since.
    check_began: float = 0
    #: The other folders that the check found to be archived after ``time``, oldest first, or None until it ends.
    later: tuple[str, ...] | None = None


class Record(SpecPart, frozen=True):
    """State that must survive operator restarts.

    The record is stored in the resource's status, because user tooling does not modify the status.
    """

    #: The resource's uid. A record that was copied from another resource is ignored.
    uid: str
    #: The name of the set of volumes in use. Each restore from an archive or snapshot creates a new set.
    incarnation: str
    #: The most recently accepted spec.
    accepted: Spec
    #: The most recent template that was rolled out to all members.
    applied: Template
    #: Whether the cluster has been bootstrapped. Once this is set, no member is configured to bootstrap it again.
    founded: bool = False
    #: The lowest member number that has not been used yet.
    next_number: int = 0
    #: The id under which the cluster is archived.
    cluster_id: str = ""
    #: The ids of the restores that have already run.
    restores: tuple[str, ...] = ()
    #: The surviving member that is being used to force a new single-member cluster.
    survivor: str = ""
    #: The cluster's revision at the start of the most recent version change.
    upgrade_revision: int = 0
    #: The operation to show in the status until the cluster has reached its full size.
    activity: Literal["", "Creating", "Restoring", "Replacing"] = ""
    #: The id of a restore that was skipped because it was in the initial spec and may have run already.
    skipped: str = ""
    #: The uids of the copied claims that the most recent restore selected.
    copies: tuple[str, ...] = ()
    #: It is kept only for a cluster with an archive.
    served: Served | None = None
    #: If not 0, the volumes in use must not serve clients until a recovery has raised their revision above this one.
    outdated_by: int = 0


class Claim(Struct, frozen=True, kw_only=True):
    """A member's PersistentVolumeClaim. The fields from ``owner`` onward are stored as annotations."""

    name: str
    uid: str = ""
    member: str
    incarnation: str
    created: float = 0
    #: The size of the bound volume, or the requested size if the claim is not bound yet.
    size: int = 0
    #: The requested size if the volume is being expanded, and 0 otherwise.
    growing_to: int = 0
    class_name: str = ""
    #: Whether the claim is being deleted or its volume no longer exists.
    is_lost: bool = False
    #: Whether Kubernetes will delete the claim when the resource is deleted.
    is_dependent: bool = False
    #: The uid of the resource that owns the claim.
    owner: str = ""
    #: The member id in hexadecimal. It is empty until the member has been added to the cluster or restored.
    member_id: str = ""
    #: The digest of the pod template that the member should use.
    template: str = ""
    #: The Kubernetes node that the member last ran on.
    node: str = ""
    #: The time at which the claim was retired. A retired claim is never mounted again.
    retired: float = 0
    #: The time at which this claim's volume set was replaced by another set.
    superseded: float = 0
    #: The time of the most recent attempt to expand the volume, and the size that was requested.
    grown: float = 0
    grown_to: int = 0
    defragmented: float = 0
    #: The claim's original uid, recorded before any pod mounts the claim. A copied claim gets a new uid, so a mismatch
    #: indicates a copy.
    known_uid: str = ""
    #: The peer URL stored on the volume. It is empty for claims created by the 0.3.0 operator.
    peer_url: str = ""
    #: A marker that is set before this claim's incarnation starts serving clients.
    served: str = ""
    #: The value of `Record.restores` when the claim was last in use, as a comma-separated list.
    restores: str = ""
    #: The value of `Record.skipped` when the claim was last in use.
    skipped: str = ""
    #: A marker that is set while this claim is being used to force a new single-member cluster.
    survivor: str = ""
    #: The value of `Record.outdated_by` when the claim was last in use, or empty if it was 0.
    outdated_by: str = ""
    #: The most recent zetcd version that served clients in this claim's cluster.
    version: str = ""
    #: A newer zetcd version that may have written to the volume during an unfinished update.
    later_version: str = ""
    #: The value of `later_version` if that version has found the data damaged, so that returning to it would not help.
    rejected_by: str = ""

    @property
    def has_data(self) -> bool:
        """Whether a member can start from this volume."""
        return bool(self.member_id) and not (self.retired or self.is_lost)

    @property
    def is_copy(self) -> bool:
        """Whether this claim is a copy made by an external tool, in which case its data may be stale or missing."""
        return self.known_uid not in ("", self.uid)

    @property
    def restore_ids(self) -> list[str]:
        """The restore ids in ``restores``, as a list."""
        return self.restores.split(",") if self.restores else []

    def is_moved(self, names: Names) -> bool:
        """Return whether the volume's data belongs to a member with a different peer URL.

        A pod that started from such a volume would contact the wrong peers.
        """
        return self.peer_url not in ("", names.peer_url(self.member))


class Pod(Struct, frozen=True, kw_only=True):
    """A pod that runs a member, a restore job or the archive check."""

    name: str
    uid: str = ""
    claim: str
    incarnation: str
    #: The digest of the pod's template.
    template: str = ""
    version: str = ""
    #: If the pod is a job, either the id of the restore that it runs or `ARCHIVE_CHECK`.
    restore: str = ""
    #: The result of the archive check, if it has succeeded.
    archived: FolderReport | None = None
    #: Whether the pod is configured to bootstrap a cluster.
    founds: bool = False
    is_voter: bool = False
    #: Whether the member is closed to clients. It takes part in elections, and reports on its metrics port.
    is_closed: bool = False
    #: Whether the user has annotated the pod to request its replacement.
    is_to_replace: bool = False
    #: The value of `Bundle.changed` when the pod's certificates were last refreshed.
    certificates: float = 0
    node: str = ""
    address: str = ""
    #: Whether the pod's main container is running.
    is_running: bool = False
    #: The time at which the running main container started.
    started: float = 0
    is_ready: bool = False
    #: The time at which ``is_ready`` last changed.
    since: float = 0
    is_terminating: bool = False
    #: Whether the pod has terminated and will not be restarted.
    is_finished: bool = False
    #: The reason that the scheduler or the kubelet cannot start the pod.
    obstacle: str = ""
    restarts: int = 0
    #: The exit code from the main container's most recent run, and the last error that it logged.
    exit_code: int | None = None
    error: str = ""


class Node(Struct, frozen=True):
    """The Kubernetes node that a member is running on or last ran on."""

    exists: bool = True
    unreachable_since: float = 0
    zone: str = ""


class Archive(Struct, frozen=True):
    """The state of the archive, as reported by a member's metrics."""

    lag: float = 0
    gaps: int = 0
    failing_tasks: int = 0
    proved: float = 0
    window_start: float = 0


class MemberReport(Struct, frozen=True, kw_only=True):
    """The state that a running member reports about itself."""

    #: The member's health verdict, or None if the member did not respond on its client port. In that case, ``error``
    #: contains the reason.
    verdict: Verdict | None = None
    error: str = ""
    revision: int = 0
    raft_index: int = 0
    file_bytes: int = 0
    used_bytes: int = 0
    archive: Archive | None = None
    #: The earliest expiry time among the certificates that the member has loaded. `authority_expires` is the equivalent
    #: for its newest CAs.
    leaf_expires: float = 0
    authority_expires: float = 0
    #: Whether the member's metrics show a repair in progress.
    is_repairing: bool = False
    #: Whether the member requires authentication and the operator failed to log in.
    is_denied: bool = False


class Authority(Struct, frozen=True):
    """The newest pair of CAs, one for clients and one for members."""

    #: The time at which both CAs expire. It also serves as their id, because each new pair of CAs expires later than
    #: the previous pair.
    expires: float
    #: The highest value of ``tls.authority`` for which new CAs have been created.
    generation: int


class Bundle(Struct, frozen=True, kw_only=True):
    """A Secret containing certificates and trusted CAs. Each CA is identified by its expiry time."""

    trusted: tuple[float, ...]
    issuer: float
    expires: float
    names: tuple[str, ...] = ()
    changed: float = 0


class Orphan(Struct, frozen=True):
    """An operator-created object that has no owner, for example after a deletion with ``--cascade=orphan``."""

    kind: str
    name: str
    uid: str


class SpecRefusal(Struct, frozen=True):
    """The reason that a spec was rejected."""

    reason: str
    text: str


class ObservedState(Struct, frozen=True, kw_only=True):
    """The observed state of one EtcdCluster resource, its objects and its members."""

    now: float
    name: str
    namespace: str
    uid: str
    spec: Spec
    waits: Timeouts = Timeouts()
    #: The oldest version that may restore, even if an earlier operator has accepted the spec.
    oldest_restoring: str = OLDEST_VERSION
    is_deleted: bool = False
    #: The reason that zetcd's configuration check or the API server rejected the new spec, if any.
    refusal: SpecRefusal | None = None
    record: Record | None = None
    #: The record that the 0.3.0 operator stored in an annotation. User tooling may delete the annotation or revert it
    #: to a stale value.
    annotation: Record | None = None
    #: The digest of each existing Secret that contains disk encryption keys, indexed by Secret name.
    key_digests: dict[str, str] = field(default_factory=dict)
    pods: tuple[Pod, ...] = ()
    claims: tuple[Claim, ...] = ()
    #: The Kubernetes nodes, keyed by name. They are fetched only when a member is down or the cluster has too many
    #: members.
    nodes: dict[str, Node] = field(default_factory=dict)
    #: The specs of the Services and the PodDisruptionBudget, keyed by kind and name.
    objects: dict[tuple[str, str], Json] = field(default_factory=dict)
    authority: Authority | None = None
    member_bundle: Bundle | None = None
    client_bundle: Bundle | None = None
    #: Each member's response, keyed by member name.
    answers: dict[str, MemberReport] = field(default_factory=dict)
    #: The member list from a linearizable read, or None if there is no leader or the leader did not respond.
    members: tuple[Member, ...] | None = None
    alarms: tuple[AlarmMember, ...] = ()
    orphans: tuple[Orphan, ...] = ()
    #: Whether authentication is required by the spec but is disabled in the cluster.
    lacks_authentication: bool = False
