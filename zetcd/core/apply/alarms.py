"""Tracks the active alarms and the requests that they block. Alarms are replicated.

As in etcd, an alarm on one member affects the whole cluster. Every member rejects the blocked requests, so all members
continue to execute the same requests with the same results.

    NOSPACE    blocks requests that consume space: puts, lease grants, transactions containing a put
    CORRUPT    blocks all changes (put, delete, transaction, compaction, lease grant and revoke)
               and range requests that go through the log; other reads are still served
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from typing import Final, NamedTuple

from zetcd.api.calls import AlarmPolicy, kinds_with
from zetcd.common.scalars import NodeID
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.errors import Corrupt, InvalidArgument, NoSpace
from zetcd.messages.cluster import AlarmMember, AlarmRequest, AlarmType
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import TxnRequest
from zetcd.messages.node import Proposal

_KEY: Final = struct.Struct(">IQ")
_DECODER: Final = decoder_of(AlarmMember)

_FORBIDDEN_BY_CORRUPT: Final = kinds_with(AlarmPolicy.IF_CORRUPT, AlarmPolicy.IF_CORRUPT_OR_FULL)
_SPACE_CONSUMING: Final = kinds_with(AlarmPolicy.IF_CORRUPT_OR_FULL)

#: Member ids are unsigned 64-bit integers.
_MEMBER_ID_MAX: Final = 2**64 - 1


def check_alarm(request: AlarmRequest) -> None:
    """Validate a request that activates or clears an alarm. Both the gateways and the applier call this.

    Raises:
        InvalidArgument: the member id is out of range.
    """
    if not 0 <= request.member_id <= _MEMBER_ID_MAX:
        raise InvalidArgument(
            field="member_id", value=request.member_id, limit="an unsigned 64-bit integer"
        )


class _Key(NamedTuple):
    """Identifies an alarm. Keys sort by alarm type, then by member id."""

    alarm: AlarmType
    member_id: NodeID


class Alarms:
    """The active alarms.

    Invariant: ``active`` matches the ALARM table, except for uncommitted changes in the open transaction.
    """

    __slots__ = ("active",)

    def __init__(self, alarms: Iterable[AlarmMember] = ()) -> None:
        #: The active alarms. This is normally empty, so most requests only need a quick emptiness check.
        self.active: dict[_Key, AlarmMember] = {
            _Key(each.alarm, each.member_id): each for each in alarms
        }

    @property
    def is_corrupt(self) -> bool:
        """Whether the CORRUPT alarm is active."""
        return bool(self.active) and self._is_active(AlarmType.CORRUPT)

    @property
    def forbids_revoking(self) -> bool:
        """Whether an active alarm blocks lease revocation."""
        return self.is_corrupt

    def check(self, request: Proposal) -> None:
        """Reject the request if an active alarm blocks it.

        Raises:
            Corrupt, NoSpace: the corresponding alarm blocks the request, as in etcd.
        """
        if type(request) in _FORBIDDEN_BY_CORRUPT and self._is_active(AlarmType.CORRUPT):
            raise Corrupt
        if _needs_space(request) and self._is_active(AlarmType.NOSPACE):
            raise NoSpace

    def list_alarms(self, alarm: AlarmType = AlarmType.NONE) -> tuple[AlarmMember, ...]:
        """Return the alarms of the given type (all alarms if it is NONE), sorted by type and then by member id."""
        if not self.active:
            return ()
        keys = sorted(key for key in self.active if alarm in (AlarmType.NONE, key.alarm))
        return tuple(self.active[key] for key in keys)

    def activate(
        self, transaction: WriteTransaction, member_id: NodeID, alarm: AlarmType
    ) -> tuple[AlarmMember, ...]:
        """Activate an alarm and return it, even if it was already active. Do nothing if the type is NONE."""
        if alarm is AlarmType.NONE:
            return ()
        key, member = _Key(alarm, member_id), AlarmMember(member_id, alarm)
        if key not in self.active:
            transaction.table(Table.ALARM).put(_KEY.pack(*key), encode(member))
            self.active[key] = member
        return (member,)

    def deactivate(
        self, transaction: WriteTransaction, member_id: NodeID, alarm: AlarmType
    ) -> tuple[AlarmMember, ...]:
        """Clear an alarm and return it, or return an empty tuple if it was not active."""
        key = _Key(alarm, member_id)
        member = self.active.pop(key, None)
        if member is None:
            return ()
        transaction.table(Table.ALARM).delete(_KEY.pack(*key))
        return (member,)

    def _is_active(self, alarm: AlarmType) -> bool:
        return any(key.alarm is alarm for key in self.active)


def _needs_space(request: Proposal) -> bool:
    """Return whether a request could increase the size of the store."""
    if isinstance(request, TxnRequest):
        return any(_needs_space(each) for each in request.success + request.failure)
    return type(request) in _SPACE_CONSUMING


def load_alarms(transaction: ReadTransaction | WriteTransaction) -> tuple[AlarmMember, ...]:
    """Load the active alarms, sorted by type and then by member id."""
    stored = transaction.table(Table.ALARM).scan(b"", None)
    return tuple(_DECODER.decode(packed) for _, packed in stored)


def alarm_text(alarm: AlarmMember) -> str:
    """Format an alarm the way etcd does in a member's status, including the trailing space."""
    member = f"memberID:{alarm.member_id} " if alarm.member_id else ""
    return f"{member}alarm:{alarm.alarm.name} "
