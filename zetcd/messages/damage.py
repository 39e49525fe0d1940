"""Messages used to report and repair damaged files (`zetcd.core.repair.policy`)."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from zetcd.common.scalars import Index
from zetcd.messages.base import Message
from zetcd.messages.raft import SnapshotMetadata


class Part(StrEnum):
    """Identifies which part of a member's data is damaged."""

    STORE = "store"
    CHECKPOINT = "checkpoint"
    LOG = "log"


class DamageFound(Message, frozen=True, tag=169):
    """any actor → supervisor: reports a damaged file. The supervisor decides what action to take.

    If the damage is in the log, this message is sent to the wal actor instead, which then reports it as `LogDamage`.
    """

    part: Part
    #: A description of the damage, for logging. It never includes keys or values.
    reason: str
    #: The name of the damaged file, if it is a checkpoint or a log segment.
    file: str = ""
    #: When the store has diverged from the majority, checkpoints at or after this index may be affected as well. The
    #: value is None if the checkpoints were verified when they were created.
    suspect_from: Index | None = None


class LogDamage(msgspec.Struct, frozen=True):
    """Describes damage to a member's log, as part of the wal actor's state."""

    reason: str = ""
    #: Whether the member can still vote. This is true as long as it has not lost any vote that it cast or any entry
    #: that it acknowledged.
    is_usable: bool = True
    #: Whether reads are failing with disk errors, as opposed to returning corrupt data.
    is_unreadable: bool = False
    #: Whether the read errors began too recently to be treated as permanent damage.
    may_pass: bool = False
    #: The lowest index at which a checkpoint would make the damaged log usable again, or 0 if a checkpoint would not
    #: help.
    needed_index: Index = 0


class CheckpointVerified(Message, frozen=True, tag=350):
    """snapshot → wal, periodically: confirms that a checkpoint at or after `LogSize.repair_index` is intact."""

    snapshot: SnapshotMetadata


class PeerActive(Message, frozen=True, tag=351):
    """raft → supervisor: reports that a peer is still leading or campaigning.

    The peer continues to lead or campaign even though this member is not responding to it.

    This message is sent only while the raft actor is running without a log.
    """

    is_leader: bool


class Repairing(Message, frozen=True, tag=161):
    """supervisor → raft, gateways: indicates whether a repair requires this member to stop leading and serving."""

    #: The part of the member's data that is being repaired. None if no repair is in progress, or if no other member can
    #: take over from this one.
    part: Part | None


class CheckpointNeeded(Message, frozen=True, tag=162):
    """raft → snapshot, periodically: reports that a peer is waiting for a checkpoint at or after ``index``."""

    index: Index
    #: Whether the peer waits only because of a `CatchUpAdvice`. Such a request is dropped if the advice has changed.
    is_optional: bool = False


class RepairCondition(Message, frozen=True):
    """A member's repair status, as used in the health verdict.

    Damaged parts are identified by strings so that future versions can add new ones.
    """

    #: The part of the member's data that is being repaired, or empty if no repair is in progress.
    part: str = ""
    #: Whether the member needs a snapshot because it has no checkpoint to rebuild from.
    wants_snapshot: bool = False
    #: The parts of the member's data that were repaired in the past 24 hours, oldest first.
    repaired: tuple[str, ...] = ()
    #: Whether the member has reached its repair limit and will not attempt to repair any further damage.
    is_at_limit: bool = False
    #: Whether the log may hold a wrong entry. The member then accepts only a snapshot that a majority has confirmed.
    is_log_suspect: bool = False
    #: See `HashReply.is_copy`.
    is_copy: bool = False
