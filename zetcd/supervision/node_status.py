"""Defines the status messages exchanged over the supervisor's control socket.

Requests and responses are sent as JSON over a REQ/REP pair on ``ipc://<runtime-dir>/control``.
``{"command": "status"}`` returns a `NodeStatus`, and an unrecognized request returns ``{"error": "..."}``. Future
versions may add fields but will never change or remove existing ones.
"""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.core.archive.summary import ArchiveSummary
from zetcd.health import Verdict
from zetcd.messages.damage import RepairCondition
from zetcd.messages.health import ReplicatorReport
from zetcd.messages.state import ActorStates

#: Name of the control socket in the runtime directory.
CONTROL_NAME: Final = "control"
#: The name of the supervisor's second socket. Its presence distinguishes a zetcd member from other programs that have a
#: socket named ``control``.
SUPERVISOR_NAME: Final = "supervisor-0"


class ControlRequest(msgspec.Struct, frozen=True):
    """A request to a supervisor."""

    command: str
    #: The ``--every`` interval if the caller is an archiver, otherwise 0. This lets the supervisor know that an
    #: archiver is running.
    archives_every: float = 0.0
    #: A status report, if the caller is a standby's replicator.
    replicator: ReplicatorReport | None = None
    #: Set by ``zetcd backup end``.
    ends_archiving: bool = False


class ControlError(msgspec.Struct, frozen=True):
    """The response to a request that the supervisor does not understand."""

    error: str


class ActorStatus(msgspec.Struct, frozen=True):
    """The status of one of a node's processes. All metrics are 0 if the process is not running."""

    #: The actor's name, such as ``raft-0``. The supervisor and spawner appear as ``supervisor-0`` and ``spawner-0``.
    actor: str
    pid: int = 0
    #: The actor's incarnation number. Always 0 for the spawner, which does not exchange messages.
    incarnation: int = 0
    #: One of ``waiting`` (to be restarted), ``starting``, ``running``, ``ready`` or ``killed``.
    state: str = ""
    #: The number of times the actor has been restarted.
    restarts: int = 0
    uptime_seconds: float = 0.0
    #: CPU usage over the last few seconds, as a percentage of one core.
    cpu_percent: float = 0.0
    cpu_seconds: float = 0.0
    rss_bytes: int = 0
    fds: int = 0
    threads: int = 0
    #: Human-readable status details. Programs should use `NodeStatus.states` instead.
    facts: dict[str, str] = {}
    #: This process's share of the node's memory usage. Summing it over all processes counts shared pages only once.
    memory_bytes: int = 0


class NodeStatus(msgspec.Struct, frozen=True):
    """The status of a node and all of its processes."""

    name: str
    #: The member id. All ids in this structure are hexadecimal.
    member_id: str
    cluster_id: str
    version: str
    pid: int
    #: ``starting``, ``ready``, ``not ready`` (after having been ready) or ``stopping``.
    state: str
    #: The time since the node read its configuration. A cutover compares this time with the file's age.
    uptime_seconds: float
    #: ``leader``, ``follower``, ``candidate``, ``pre-candidate``, ``learner``, or empty if unknown.
    role: str
    #: The leader's id, or an empty string if there is no known leader.
    leader: str
    term: int
    data_dir: str
    native_urls: tuple[str, ...] = ()
    peer_urls: tuple[str, ...] = ()
    actors: tuple[ActorStatus, ...] = ()
    #: The archive status, or None if continuous backup is not in use.
    archive: ArchiveSummary | None = None
    #: The cluster's health verdict, or None if there is none.
    verdict: Verdict | None = None
    #: Structured state for each actor.
    states: ActorStates = ActorStates()
    #: The member's repair status.
    repair: RepairCondition = RepairCondition()

    def fact(self, role: str, key: str) -> str:
        """Return the value of ``key`` reported by the first actor with the given ``role``, such as ``apply``."""
        for each in self.actors:
            if each.actor.rpartition("-")[0] == role and key in each.facts:
                return each.facts[key]
        return ""

    def fact_sum(self, role: str, key: str) -> int:
        """Sum the numeric values of ``key`` across all actors with the given ``role``."""
        found = (e.facts.get(key, "") for e in self.actors if e.actor.rpartition("-")[0] == role)
        return sum(int(each) for each in found if each.isdecimal())
