"""Logs on every member who changed what of users, roles and limits, in etcd's words."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import structlog

from zetcd.apply.output import AuthChanging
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
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest
from zetcd.messages.request_text import request_text

_WORDS: Final[dict[type[Message], str]] = {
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


def say_auth_changes(changes: Sequence[AuthChanging]) -> None:
    """Log each change; what is secret in it is left out."""
    log = structlog.get_logger()
    for each in changes:
        log.info(_WORDS[type(each.request)], request=request_text(each.request), by=each.by)
