"""The search scenarios, each with small bounds for CI and larger bounds for ``make suite NAME=search``."""

from __future__ import annotations

from tests.search.member import empty_disk, restored_disk
from tests.search.search import NewDisk, Story
from zetcd.messages.codec import encode
from zetcd.messages.raft import ConfChange, ConfChangeType, EntryType

PUT = (EntryType.NORMAL, b"put")
BEAT = (1, ("heartbeat",))
ELECT = ((1, ("timeout",)), BEAT)


def _change(kind: ConfChangeType, member: int) -> tuple[EntryType, bytes]:
    return EntryType.CONF_CHANGE, encode(ConfChange(kind, member))


def _founders(count: int) -> tuple:
    return tuple(empty_disk(10 + each, count) for each in range(1, count + 1))


def _grown(founders: int, kind: ConfChangeType = ConfChangeType.ADD_NODE) -> Story:
    """Return a scenario in which one member has been added to the cluster and admitted."""
    added = (1, ("propose", _change(kind, founders + 1)))
    return Story((*_founders(founders), empty_disk(19)), (*ELECT, added, *[BEAT] * 5))


def _lost(*members: int, founders: int = 0) -> tuple[NewDisk, ...]:
    return tuple(NewDisk(each, empty_disk(20 + each, founders)) for each in members)


def _restored(member: int, backup: str) -> NewDisk:
    return NewDisk(member, restored_disk(30 + member, 2, backup.encode()), backup)


_THREE = Story(_founders(3), ELECT)
_REMOVAL = _THREE._replace(
    proposals=(_change(ConfChangeType.REMOVE_NODE, 3), PUT), new_disks=_lost(1, 2), lost_disks=1
)
_ELECTIONS = _REMOVAL._replace(proposals=_REMOVAL.proposals[:1], new_disks=_lost(2))
_PROMOTION = _grown(1, ConfChangeType.ADD_LEARNER)._replace(
    proposals=(_change(ConfChangeType.ADD_NODE, 2), PUT), new_disks=_lost(1, 2), lost_disks=1
)
_LOST_DISKS = _THREE._replace(proposals=(PUT,), new_disks=_lost(1, 2, founders=3), lost_disks=2)
_FOUNDING = Story(_founders(3), new_disks=_lost(1, 2, founders=3), lost_disks=1)
_FOUNDING_AGAIN = _grown(2)._replace(
    proposals=(PUT,), new_disks=_lost(1, 2, founders=2), lost_disks=2
)
_RESTORE = _grown(2)._replace(
    new_disks=(_restored(1, "backup"), _restored(2, "backup"), _restored(2, "other backup")),
    lost_disks=2,
)
_REMOUNT = _THREE._replace(proposals=(PUT,), new_disks=_lost(3), lost_disks=1, remounts=1)
_REMOUNT_OF_TWO = _REMOUNT._replace(disks=_founders(2), new_disks=_lost(2))
#: Member 3 has already been admitted with a new log.
_SUPERSEDED = Story(
    _founders(3), (*ELECT, (3, ("aside", *_lost(3))), *[BEAT] * 4), proposals=(PUT,), remounts=1
)
_FIVE = _SUPERSEDED._replace(disks=_founders(5), stalls_of=(1,))
_COPY = (3, ("aside",))
#: The leader has informed the other members that member 3 acknowledged entries that its disk copy does not contain.
_KNOWN_COPY = _THREE._replace(
    prologue=(*ELECT, _COPY, (1, ("propose", (EntryType.NORMAL, b"a"))), (1, ("period",)), BEAT),
    proposals=(PUT,),
    remounts=1,
)
_UNKNOWN_COPY = _THREE._replace(
    prologue=(*ELECT, BEAT, _COPY), proposals=(PUT,), remounts=1, reads=1, may_lose_writes=True
)

#: Maps each scenario name to its short and long variants.
STORIES = {
    "removal": (
        _REMOVAL._replace(
            new_disks=_lost(1), stalls=2, timeouts=1, stalls_of=(1,), timeouts_of=(2,)
        ),
        _REMOVAL._replace(stalls=2, timeouts=1),
    ),
    "removal-and-elections": (
        _ELECTIONS._replace(stalls=1, timeouts=2),
        _ELECTIONS._replace(stalls=2, timeouts=3, stalls_of=(1, 2), timeouts_of=(1, 2)),
    ),
    "promotion": (
        _PROMOTION._replace(stalls=1, timeouts=1, power_losses=1),
        _PROMOTION._replace(stalls=2, timeouts=2, power_losses=1),
    ),
    "lost-disks": (
        _LOST_DISKS._replace(timeouts=1, heartbeats=4),
        _LOST_DISKS._replace(stalls=1, timeouts=1, heartbeats=2),
    ),
    "founding": (
        _FOUNDING._replace(stalls=1, timeouts=1),
        _FOUNDING._replace(stalls=1, timeouts=2, heartbeats=1),
    ),
    "founding-again": (
        _FOUNDING_AGAIN._replace(stalls=1, timeouts=1),
        _FOUNDING_AGAIN._replace(stalls=1, timeouts=3),
    ),
    "restore": (
        _RESTORE._replace(timeouts=3),
        _RESTORE._replace(stalls=1, timeouts=3),
    ),
    "remount": (
        _REMOUNT._replace(timeouts=1, heartbeats=3, remounts=2),
        _REMOUNT._replace(stalls=1, timeouts=1, heartbeats=3, stalls_of=(1,), timeouts_of=(2,)),
    ),
    "remount-of-two": (
        _REMOUNT_OF_TWO._replace(timeouts=1, heartbeats=3, remounts=2),
        _REMOUNT_OF_TWO._replace(stalls=1, timeouts=1, heartbeats=3, remounts=2),
    ),
    "superseded": (
        _SUPERSEDED._replace(stalls=1, timeouts=1),
        _SUPERSEDED._replace(stalls=2, timeouts=1, heartbeats=1),
    ),
    "superseded-of-five": (
        _FIVE._replace(stalls=2, timeouts=1, timeouts_of=(4,)),
        _FIVE._replace(stalls=2, timeouts=2, timeouts_of=(3, 4)),
    ),
    "known-copy": (
        _KNOWN_COPY._replace(stalls=1, timeouts=1),
        _KNOWN_COPY._replace(stalls=2, timeouts=1, heartbeats=1),
    ),
    "unknown-copy": (
        _UNKNOWN_COPY._replace(stalls=1, timeouts=1, stalls_of=(1,)),
        _UNKNOWN_COPY._replace(stalls=1, timeouts=1, heartbeats=1),
    ),
}
