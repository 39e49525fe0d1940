"""Tracks whether the cluster is being archived, so that every member can detect a missing archiver.

Members exchange an `ArchiveRecord` in their health reports, and each member keeps the newest record. Only a member that
retains its log for an archive can start an archiving period. Only an administrator can end the period.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec

from zetcd.common.scalars import Index
from zetcd.messages.health import ArchiveRecord

#: Name of the state file. It is stored in the log directory, so that it is always preserved or lost together with the
#: ``archived`` file.
MEMORY_NAME: Final = "archived-cluster.json"


class PersistedArchiveState(msgspec.Struct, frozen=True):
    """The archiving state that a member persists across restarts."""

    cluster: ArchiveRecord = ArchiveRecord()
    #: Index of the last entry archived by this member's archiver, or None if the member has no archiver.
    own_index: Index | None = None
    #: The time at which the oldest unarchived entry became pending, in seconds since 1970, or 0 if no entries are
    #: pending.
    waits_since: int = 0


MEMORY_DECODER: Final = msgspec.json.Decoder(PersistedArchiveState)


class OwnArchive(NamedTuple):
    """The progress of a member's own archiver."""

    archived: Index
    lag_seconds: float


def next_state(
    memory: PersistedArchiveState,
    own: OwnArchive | None,
    heard: Iterable[ArchiveRecord],
    wall_seconds: float,
    *,
    is_ended: bool = False,
) -> PersistedArchiveState:
    """Return the member's updated `PersistedArchiveState`.

    Args:
        memory: the previous state.
        own: the progress of the member's own archiver, or None if it has none.
        heard: the records received from the other members.
        wall_seconds: the current time, in seconds since 1970.
        is_ended: whether an administrator has just turned off archiving. Removing the ``archived`` file has the same
            effect.
    """
    record = max((memory.cluster, *heard), key=lambda each: (each.changes, each.index, -each.time))
    if own is None:
        if record.is_archived and (is_ended or memory.own_index is not None):
            record = ArchiveRecord(record.changes + 1)
        return PersistedArchiveState(record)
    since = int(wall_seconds - own.lag_seconds)
    if not record.is_archived:
        record = ArchiveRecord(record.changes + 1, own.archived, since)
    elif own.archived > record.index:
        record = ArchiveRecord(record.changes, own.archived, since)
    if own.archived == memory.own_index and memory.waits_since:
        since = memory.waits_since
    return PersistedArchiveState(record, own.archived, since if own.lag_seconds else 0)
