"""Validates, sets and removes per-user and per-prefix limits.

Users and prefixes support the same limits, except that lease limits, connection limits and budgets apply only to users.
Keys do not have owners, so a key counts toward a user's usage whenever that user's roles allow writing to it.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.core.auth.grants import Grants
from zetcd.core.auth.permissions import AuthRecords
from zetcd.core.auth.users import WritableAuthRecords, bump_auth_revision
from zetcd.errors import InvalidArgument, UserNotFound
from zetcd.messages.limits import (
    BudgetLimitSetRequest,
    ExtendedLimitSetRequest,
    Holder,
    Limit,
    LimitSetRequest,
)

#: Maximum number of limits that can be defined. Every member keeps all of them in memory.
LIMITS_MAX: Final = 1_000
#: Maximum length of a prefix. In the index, the part of a key beyond this length is replaced with a hash.
PREFIX_BYTES_MAX: Final = 470
#: Maximum value of a limit, chosen so that sums fit in 64 bits.
NUMBER_MAX: Final = 2**62

_USER_NUMBERS: Final = ("leases", "request_keys", "response_bytes", "connections")
_NUMBERS: Final = ("keys", "requests", "stored_bytes", "watches", "write_rate", *_USER_NUMBERS)


def has_budget(limit: Limit) -> bool:
    """Return whether a limit requires log version 3."""
    return bool(limit.request_keys or limit.response_bytes or limit.connections)


def is_extended(limit: Limit) -> bool:
    """Return whether a limit requires log version 2."""
    return bool(limit.write_rate or (limit.user and (limit.keys or limit.stored_bytes)))


def limit_of(request: LimitSetRequest) -> Limit:
    """Return the limit that a log entry sets.

    Fields that are newer than this request type are ignored, so that every release computes the same result.

    Raises:
        InvalidArgument: a member running an earlier release proposed a per-user limit on keys or bytes.
    """
    if type(request) is BudgetLimitSetRequest:
        return request.limit
    limit = replace(request.limit, request_keys=0, response_bytes=0, connections=0)
    if type(request) is ExtendedLimitSetRequest:
        return limit
    limit = replace(limit, write_rate=0)
    if is_extended(limit):
        raise InvalidArgument(
            "the member that received this request does not support per-user limits on keys or bytes"
        )
    return limit


def writable_ranges(records: AuthRecords, name: str) -> list[tuple[bytes, bytes | None]]:
    """Return the ranges that a user can write to. Keys in these ranges count toward the user's limits."""
    user = records.user(name)
    if user is None:
        return []
    roles = [role for role in map(records.role, user.roles) if role is not None]
    return Grants(user, roles).writable()


def set_limit(records: WritableAuthRecords, limit: Limit) -> Limit | None:
    """Set a limit, replacing any existing one. If all of its values are 0, remove the limit instead.

    Returns:
        The previous limit, or None if there was none.

    Raises:
        InvalidArgument: the limit is invalid. The error identifies the offending field.
        UserNotFound: there is no such user.
    """
    is_removal = check_limit(limit)
    before = next((each for each in records.limits() if holder_of(each) == holder_of(limit)), None)
    if is_removal:
        if before is not None:
            records.delete_limit(limit)
            bump_auth_revision(records)
        return before
    if limit.user and records.user(limit.user) is None:
        raise UserNotFound
    if before is None and sum(1 for _ in records.limits()) >= LIMITS_MAX:
        raise InvalidArgument(f"no more than {LIMITS_MAX} limits can be defined")
    if limit != before:
        records.save_limit(limit)
        bump_auth_revision(records)
    return before


def holder_of(limit: Limit) -> Holder:
    """Return the user and the prefix to which a limit applies."""
    return limit.user, limit.prefix


def check_limit(limit: Limit) -> bool:
    """Validate a limit and return whether all of its values are 0.

    Raises:
        InvalidArgument: the limit is invalid. The error identifies the offending field.
    """
    if bool(limit.user) is bool(limit.prefix):
        raise InvalidArgument("a limit must specify either a user or a prefix, but not both")
    if len(limit.prefix) > PREFIX_BYTES_MAX:
        raise InvalidArgument(
            field="prefix", value=f"{len(limit.prefix)} bytes", limit=f"at most {PREFIX_BYTES_MAX}"
        )
    numbers = {name: getattr(limit, name) for name in _NUMBERS}
    for name, number in numbers.items():
        if not 0 <= number <= NUMBER_MAX:
            raise InvalidArgument(field=name, value=number, limit=f"in 0..{NUMBER_MAX}")
        if number and limit.prefix and name in _USER_NUMBERS:
            raise InvalidArgument(
                field=name, value=number, limit="set for a user, not for a prefix"
            )
    return not any(numbers.values())
