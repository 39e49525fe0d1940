"""Defines the ``overview`` response.

The JSON format is stable: fields may be added, but are never changed or removed. Times are Unix timestamps in seconds.
"""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.errors import BadFrame
from zetcd.health.verdict import Verdict


class ProcessInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state and resource usage of one of a member's processes."""

    #: The process name as shown by ``zetcd status``, such as ``raft-0``.
    name: str
    state: str
    restarts: int = 0
    cpu_percent: float = 0.0
    memory_bytes: int = 0
    #: The process's key metric, formatted as text. Empty if nothing was measured in the last minute.
    measure: str = ""
    #: A description of the problem if the process is slow or not ready.
    problem: str = ""


class ArchiveStatus(msgspec.Struct, frozen=True):
    """The status of the continuous backup that runs alongside a member."""

    #: How long changes have been waiting to be archived, or None if unknown.
    lag_seconds: int | None
    #: The start of the point-in-time restore window, or 0 if unknown. Any second from then on can be restored.
    window_start: int
    gaps: int
    #: A human-readable summary of the latest proof (trial restore).
    proof: str
    has_proof_failed: bool
    #: The tasks that failed on their most recent attempt.
    failing: tuple[str, ...]
    #: Id of the archive, shared by all members that write to it; empty if unknown.
    id: str = ""
    #: The archiver's retention flags, or None if unknown.
    retention: str | None = None


class CallLatency(msgspec.Struct, frozen=True, kw_only=True):
    """How long a member's calls took in the last minute, and their mean waits. None means that there was no sample."""

    read_median_ms: float | None = None
    read_p99_ms: float | None = None
    write_median_ms: float | None = None
    write_p99_ms: float | None = None
    #: A sync of this member's log.
    disk_ms: float | None = None
    #: A round trip to the leader, or from the leader to a quorum.
    network_ms: float | None = None
    #: The wait of a write's turns in this member's processes for a core, including pauses by a CPU quota.
    core_ms: float | None = None
    #: The wait of a write in its gateway before it is proposed.
    queue_ms: float | None = None


class MemberDetails(msgspec.Struct, frozen=True, kw_only=True):
    """Additional details that a member reports about itself while clients are requesting an overview."""

    id: str
    uptime_seconds: int
    memory_bytes: int
    connections: int
    #: Mean fdatasync duration over the last minute; None if there was no fdatasync.
    fsync_ms: float | None
    #: The member's processes; those with a problem come first.
    processes: tuple[ProcessInfo, ...]
    archive: ArchiveStatus | None = None
    #: None if the member does not measure its calls.
    latency: CallLatency | None = None


class TimelinePoint(msgspec.Struct, frozen=True, array_like=True):
    """The responding member's measurements for a ten-second interval. Unknown values are None."""

    time: int
    revision: int
    #: New revisions per second, and range reads per second on this member.
    writes: float | None
    reads: float | None
    fsync_ms: float | None
    store_bytes: int


class Event(msgspec.Struct, frozen=True):
    """An event observed by the member that serves the overview."""

    time: int
    text: str


class StoreMoment(msgspec.Struct, frozen=True):
    """The revision of the responding member's store at a given time.

    This is the equivalent of `zetcd.gateway.reads.turn.RevisionBounds` with named fields.
    """

    revision: int
    revision_max: int
    known_since: int


class Overview(msgspec.Struct, frozen=True, kw_only=True):
    """An overview of the cluster from one member's point of view."""

    time: int
    verdict: Verdict
    #: Whether the overview contains only the verdict, because authentication is enabled and the caller has not logged
    #: in.
    needs_user: bool = False
    revision: int = 0
    compact_revision: int = 0
    #: Number of keys; None if they have not been counted yet.
    keys: int | None = None
    #: The member details received so far. Other members start sending their details within a second or two of the first
    #: request.
    details: tuple[MemberDetails, ...] = ()
    #: Chart points for the last hour, oldest first.
    points: tuple[TimelinePoint, ...] = ()
    #: Recent events, newest first.
    events: tuple[Event, ...] = ()
    #: The store's revision at the request's ``since`` time. None if the request does not specify a time, or if no times
    #: have been recorded yet.
    moment: StoreMoment | None = None
    #: The responding member's changed settings. The value is in TOML, or empty if it is specific to the machine.
    settings: dict[str, str] = {}


_DECODER: Final = msgspec.json.Decoder(Overview)


def from_json(text: str) -> Overview:
    """Decode an overview received from a member.

    Raises:
        BadFrame: the JSON is not a valid overview.
    """
    try:
        return _DECODER.decode(text)
    except msgspec.DecodeError as error:
        raise BadFrame(f"cannot decode the member's overview: {error}") from None
