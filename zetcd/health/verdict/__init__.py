"""Defines the machine-readable verdict.

The JSON format is stable: fields and finding codes may be added, but are never changed or removed.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from zetcd.errors import BadFrame
from zetcd.messages.recovery import Recoverable


class Status(StrEnum):
    """The overall health status of a cluster."""

    HEALTHY = "healthy"
    #: Writes are working, but a problem requires attention.
    WARNING = "warning"
    #: Writes are working, but a voter is unhealthy and the cluster cannot tolerate another failure.
    AT_RISK = "at-risk"
    #: Writes are being rejected or have stopped.
    UNAVAILABLE = "unavailable"
    UNKNOWN = "unknown"


#: Exit codes for ``--check``. The nonzero codes are reserved for this purpose in both zetcd and zetcdctl.
EXIT_CODES: Final = {
    Status.HEALTHY: 0,
    Status.WARNING: 20,
    Status.AT_RISK: 21,
    Status.UNAVAILABLE: 22,
    Status.UNKNOWN: 23,
}


class Writes(StrEnum):
    """Whether the cluster accepts writes."""

    WORK = "work"
    #: Writes are failing even though the cluster has a quorum. Either an alarm is active, the assessing member has
    #: observed write failures, or the cluster is a standby.
    REFUSED = "refused"
    #: There is no leader, the leader cannot commit, or no voter is serving clients.
    STOPPED = "stopped"
    UNKNOWN = "unknown"


class MemberState(StrEnum):
    """The state of a member. If several states apply, the first one is used."""

    #: Either the process using this member's id comes from a different bootstrap, restore or import, or its log
    #: conflicts with the cluster's log.
    FOREIGN = "foreign"
    #: The member has been added but has never started.
    UNSTARTED = "unstarted"
    #: The member is unreachable from the leader or, if there is no leader, from the assessing member.
    MISSING = "missing"
    #: The member has a new log and cannot vote yet.
    RECOVERING = "recovering"
    #: The member is missing entries that were committed several seconds ago, it does not hear from the leader, or
    #: it is replaying its log and cannot serve data yet.
    BEHIND = "behind"
    #: The member's disk or apply actor cannot keep up.
    SLOW = "slow"
    OK = "ok"


class Severity(StrEnum):
    """The severity of a finding. Notes do not affect the overall status."""

    CRITICAL = "critical"
    WARNING = "warning"
    NOTE = "note"


class Certificate(msgspec.Struct, frozen=True):
    """A certificate that a member uses."""

    use: str
    #: Expiry time in RFC 3339 format, in UTC.
    expires: str


class MemberHealth(msgspec.Struct, frozen=True, kw_only=True):
    """The health of one member. None or an empty string means that a field is unknown."""

    #: The member id in hexadecimal, as printed by ``member list``.
    id: str
    name: str
    state: MemberState
    is_leader: bool = False
    is_learner: bool = False
    #: The member's zetcd version, or its last known version if the member is missing.
    version: str = ""
    #: The number of committed entries that the member has not acknowledged to the leader.
    lag: int | None = None
    store_bytes: int | None = None
    quota_bytes: int | None = None
    certificates: tuple[Certificate, ...] = ()
    #: The data that could be recovered from this member. Reported only while the member has no leader.
    recoverable: Recoverable | None = None
    #: The member's peer URLs in the member list.
    peer_urls: tuple[str, ...] = ()
    #: Whether ``version`` is only the earliest release that has the missing member's data formats.
    is_version_assumed: bool = False
    #: The peer URLs in the member's configuration, if the member list has none of them.
    configured_urls: tuple[str, ...] = ()

    @property
    def answers(self) -> bool:
        """Whether the member is running and reachable."""
        return self.state not in (MemberState.FOREIGN, MemberState.UNSTARTED, MemberState.MISSING)

    @property
    def votes(self) -> bool:
        """Whether the member currently counts toward the quorum."""
        return self.answers and not self.is_learner and self.state is not MemberState.RECOVERING

    @property
    def counts(self) -> bool:
        """Whether the member is ready to help maintain the quorum if another member fails right now."""
        return self.state is MemberState.OK and not self.is_learner


class Step(msgspec.Struct, frozen=True):
    """A recommended action."""

    text: str
    #: A POSIX shell command, or an empty string if the step has no command.
    command: str = ""


class Finding(msgspec.Struct, frozen=True):
    """A problem or noteworthy condition in the cluster."""

    #: A machine-readable code from `zetcd.health.verdict.codes`, such as ``member-missing``.
    code: str
    severity: Severity
    text: str
    #: Suggested remedies, in the order in which they should be tried.
    steps: tuple[Step, ...] = ()
    #: Ids of the affected members.
    members: tuple[str, ...] = ()


class Standby(msgspec.Struct, frozen=True):
    """The status of a standby, which is a cluster that replicates a source cluster."""

    #: The cutover phase: normally ``open``, but ``held`` or ``abandoned`` during a cutover.
    phase: str
    #: Whether at least one replicator is running without problems.
    is_following: bool
    #: An upper bound on how long a change on the source has been waiting to be replicated.
    lag_seconds: float
    #: Whether replicators are running but none of them is getting a response from the source.
    is_source_lost: bool = False


class Replicator(msgspec.Struct, frozen=True):
    """The result of a replicator's attempt to reach the other cluster."""

    #: The member's name.
    member: str
    #: The id of the cluster that responded, or an empty string if there was no response.
    reaches: str = ""
    #: The reason why the probe failed: ``standby-source-unreachable`` or ``standby-denied``.
    obstacle: str = ""


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """One member's assessment of the cluster's health."""

    status: Status
    writes: Writes
    #: A summary of the verdict in two or three sentences.
    summary: str
    #: The number of additional voting members that can fail without stopping writes, regardless of which ones fail.
    failures_tolerated: int = 0
    voters: int = 0
    quorum: int = 0
    cluster_id: str = ""
    #: The history id, or empty if there is none yet. It distinguishes a cluster from a restored copy with the same id.
    history: str = ""
    #: The id of the member that made the assessment, or an empty string if no member responded.
    seen_by: str = ""
    #: Id of the leader; empty if none is known.
    leader: str = ""
    term: int = 0
    #: The members, sorted by name.
    members: tuple[MemberHealth, ...] = ()
    #: The findings, most severe first.
    findings: tuple[Finding, ...] = ()
    #: The time at which all members were last verified to be consistent (RFC 3339, UTC), or an empty string if unknown.
    compared_at: str = ""
    #: The standby status, or None for a primary. A standby rejects writes even when it is healthy.
    standby: Standby | None = None
    #: The replicators running alongside the members of a standby or primary. Empty if the other cluster runs etcd.
    replicators: tuple[Replicator, ...] = ()
    #: The folder that the archivers write to, or an empty string if it is unknown or they use different ones.
    archive_folder: str = ""


#: The decoder is created at import time because msgspec crashes if multiple threads decode a type for the first time
#: concurrently, as they would in ``status``.
_DECODER: Final = msgspec.json.Decoder(Verdict)


def from_json(text: str) -> Verdict:
    """Decode a verdict received from a member.

    Raises:
        BadFrame: the JSON is not a valid verdict.
    """
    try:
        return _DECODER.decode(text)
    except msgspec.DecodeError as error:
        raise BadFrame(f"cannot decode the health assessment sent by the member: {error}") from None


def quorum_of(voters: int) -> int:
    """Return the quorum size for the given number of voting members."""
    return voters // 2 + 1
