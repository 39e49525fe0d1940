"""Reads a member's progress from its supervisor, or from its store after a clean shutdown."""

from __future__ import annotations

from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.member_files import state_at_clean_stop
from zetcd.config import Config
from zetcd.core.archive.committed import ReportedCommit
from zetcd.core.archive.timestamps import AppliedPosition
from zetcd.health import MemberState, Verdict, Writes
from zetcd.messages.state import EncryptionProgress
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import query_status

#: The maximum time it takes for the health verdict to show that a member is lagging.
_REPORT_SECONDS_MAX: Final = 10.0


class MemberObservation(NamedTuple):
    """The observed state of a member. A field is None if its value is unknown."""

    reported: ReportedCommit | None = None
    applied: AppliedPosition | None = None
    has_leader: bool = False
    #: The id of the disk key that the whole store is encrypted with. It is empty if no key is required, and None if the
    #: key is unknown or being changed.
    disk_key: str | None = None
    #: The member's history id, or an empty string if unknown.
    history: str = ""
    #: The maximum time it takes for the member to learn of a commit. This is None unless the member is caught up with a
    #: leader that has a quorum.
    lag_seconds_max: float | None = None

    @property
    def is_running(self) -> bool:
        """Whether the member responded to the poll."""
        return self.reported is not None


def observation_of(status: NodeStatus | None) -> MemberObservation:
    """Extract the log position from a node's status. ``status`` is None if the node did not respond."""
    if status is None:
        return MemberObservation()
    raft = status.states.raft
    apply = status.states.apply
    encryption = None if apply is None else apply.encryption or EncryptionProgress()
    return MemberObservation(
        None if raft is None else ReportedCommit(raft.term, raft.committed),
        None if apply is None else AppliedPosition(apply.applied, apply.revision),
        has_leader=raft is not None and raft.leader != 0,
        disk_key=encryption.key if encryption and encryption.is_done else None,
        history=status.verdict.history if status.verdict else "",
    )


def _lag_seconds_max(verdict: Verdict | None, config: Config) -> float | None:
    if verdict is None or verdict.writes not in (Writes.WORK, Writes.REFUSED):
        return None
    if verdict.voters == 1 and verdict.leader == verdict.seen_by:
        return 0.0
    own = next((each for each in verdict.members if each.id == verdict.seen_by), None)
    if own is None or own.state is not MemberState.OK or own.lag is None:
        return None
    # A leader notices within two election timeouts that it has been deposed.
    return _REPORT_SECONDS_MAX + 2 * config.election_timeout / 1000


def poll(config: Config, every: float = 0.0) -> MemberObservation:
    """Query the member's progress.

    A continuous archiver also reports its archiving interval, ``every``, to the member.
    """
    status = query_status(config, archives_every=every).status
    if status is not None:
        return observation_of(status)._replace(
            lag_seconds_max=_lag_seconds_max(status.verdict, config)
        )
    stopped = state_at_clean_stop(Path(config.store_dir()))
    if stopped is None:
        return MemberObservation()
    last, revision = stopped
    return MemberObservation(applied=AppliedPosition(last.index, revision, last.term))
