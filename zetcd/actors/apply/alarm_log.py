"""Logs on every member that an alarm was raised or disarmed, and what was full."""

from __future__ import annotations

import structlog

from zetcd.config import Config
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.mvcc.backend import Backend


class AlarmLog:
    """Compares the alarms that are on with those that were."""

    def __init__(self, config: Config, backend: Backend, alarms: tuple[AlarmMember, ...]) -> None:
        """Start with the ``alarms`` that are on, without a word."""
        self._quota_bytes = config.quota_bytes() or 0
        self._backend = backend
        self._alarms = alarms

    def note(self, alarms: tuple[AlarmMember, ...]) -> None:
        """Log what has changed, in etcd's words."""
        if alarms == self._alarms:
            return
        log = structlog.get_logger()
        before, self._alarms = self._alarms, alarms
        for each in alarms:
            if each not in before:
                log.warning("alarm raised", **_fields(each), **self._room(each))
        for each in before:
            if each not in alarms:
                log.info("alarm disarmed", **_fields(each))

    def _room(self, alarm: AlarmMember) -> dict[str, int]:
        """Return quota and use of this member's store, if the alarm is about them."""
        if alarm.alarm is not AlarmType.NOSPACE:
            return {}
        size = self._backend.size()
        return {
            "quota_bytes": self._quota_bytes,
            "used_bytes": size.used_bytes,
            "file_bytes": size.file_bytes,
        }


def _fields(alarm: AlarmMember) -> dict[str, str]:
    return {"alarm": alarm.alarm.name, "from": f"{alarm.member_id:x}"}
