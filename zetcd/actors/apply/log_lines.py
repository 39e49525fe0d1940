"""Logs changes to alarms, users, roles and limits on every member, using the same messages as etcd."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.core.apply.output import AuthChangeEvent
from zetcd.core.mvcc.backend import Backend
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    RoleAddRequest,
    RoleDeleteRequest,
    RoleGrantPermissionRequest,
    RoleRevokePermissionRequest,
    UserAddRequest,
    UserChangePasswordRequest,
    UserDeleteRequest,
    UserGrantRoleRequest,
    UserRevokeRoleRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest
from zetcd.messages.request_text import request_text

_EVENT_NAMES: Final[dict[type[Message], str]] = {
    AuthEnableRequest: "enabled authentication",
    AuthDisableRequest: "disabled authentication",
    UserAddRequest: "added a user",
    UserDeleteRequest: "deleted a user",
    UserChangePasswordRequest: "changed a password of a user",
    UserGrantRoleRequest: "granted a role to a user",
    UserRevokeRoleRequest: "revoked a role from a user",
    RoleAddRequest: "created a role",
    RoleDeleteRequest: "deleted a role",
    RoleGrantPermissionRequest: "granted/updated a permission to a user",
    RoleRevokePermissionRequest: "revoked a permission on range",
    LimitSetRequest: "changed a limit",
    ExtendedLimitSetRequest: "changed a limit",
    BudgetLimitSetRequest: "changed a limit",
}


class AlarmLog:
    """Logs on every member when an alarm is raised or disarmed, and names any resource that is out of space."""

    def __init__(self, config: Config, backend: Backend, alarms: tuple[AlarmMember, ...]) -> None:
        """Record the ``alarms`` that are already active, without logging them."""
        self._quota_bytes = config.quota_bytes() or 0
        self._backend = backend
        self._alarms = alarms

    def log_changes(self, alarms: tuple[AlarmMember, ...]) -> None:
        """Log any alarms that were raised or disarmed, using the same messages as etcd."""
        if alarms == self._alarms:
            return
        log = structlog.get_logger()
        before, self._alarms = self._alarms, alarms
        for each in alarms:
            if each not in before:
                log.warning("alarm raised", **_fields(each), **self._space_fields(each))
        for each in before:
            if each not in alarms:
                log.info("alarm disarmed", **_fields(each))

    def _space_fields(self, alarm: AlarmMember) -> dict[str, int]:
        """Return the store's quota and usage for a NOSPACE alarm, or an empty dict for any other alarm."""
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


def log_auth_changes(changes: Sequence[AuthChangeEvent]) -> None:
    """Log each change to users, roles and limits, omitting any secrets."""
    log = structlog.get_logger()
    for each in changes:
        log.info(_EVENT_NAMES[type(each.request)], request=request_text(each.request), by=each.by)
